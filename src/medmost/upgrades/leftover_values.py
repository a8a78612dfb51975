"""Delete the medical values that releases up to 0.8.0 left after a consent ended or a record was re-filed."""

from typing import Final

from medmost.domain.states import PairState
from medmost.store.channels import documents
from medmost.store.controls import comparisons
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.pairs.consents.authorization import is_without_consent
from medmost.sync.pairs.consents.stored_values import has_values, was_refiled
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

BATCH_SIZE: Final = 200


def clean(tx: Transaction, context: Context, after: int) -> int | None:
    """Check the next pairs that are closed or have a comparison."""
    kinds = [name for name, mapping in context.mappings.items() if mapping.kind.personal]
    closed = pairs.ids_in_states(tx, kinds, [PairState.CLOSED], BATCH_SIZE, after=after)
    ids = sorted({*closed, *comparisons.pairs_after(tx, after, BATCH_SIZE)})[:BATCH_SIZE]
    if ids:
        work = UnitOfWork(tx, context, "values.clean")
        work.load(ids)
        for row in filter(None, map(work.rows.get, ids)):
            if row.pair.kind in kinds and _has_no_basis(work, row):
                _clean(work, row)
        _clean_comparisons(work, ids, kinds)
        finish(work)
    return ids[-1] if len(ids) == BATCH_SIZE else None


def _has_no_basis(work: UnitOfWork, row: PairRow) -> bool:
    if row.pair.closed and was_refiled(row.pair):
        return True
    return not row.pair.requested and is_without_consent(work, row.patient_index)


def _clean(work: UnitOfWork, row: PairRow) -> None:
    if row.pair.closed and has_values(row.pair):
        replan(work, row)
    documents.delete_unsent(work.tx, [row.pair.id])
    comparisons.delete_values_of_pair(work.tx, row.pair.id, work.now)


def _clean_comparisons(work: UnitOfWork, ids: list[int], personal_kinds: list[str]) -> None:
    """Clean the comparisons that have outlived their pair, and void those that have no values to review."""
    for comparison in comparisons.of_pairs(work.tx, [id_ for id_ in ids if id_ not in work.rows]):
        if comparison.kind in personal_kinds and is_without_consent(work, comparison.patient_index):
            comparisons.delete_values_of_pair(work.tx, comparison.pair, work.now)
    comparisons.void_emptied(work.tx, ids, work.now)
