"""The one background pass over stored results, which needs no request.

To apply a new rule to stored results, add a `Check` to `CHECKS`, and restart the pass in the release's
migration by setting `results.review` to `{}`. Every check runs again, so it must be idempotent. The pass does
not delay the start. Meanwhile, a first copy or a document waits for a new read (rule: read-after-upgrade).
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from medmost.domain.pair import Pair
from medmost.domain.reads.read_purposes import READ
from medmost.domain.record import Side
from medmost.domain.results.marks import RESULT
from medmost.domain.states import Presence
from medmost.domain.summaries import is_cancelled, shows_cancellation
from medmost.domain.visibility import is_on_display
from medmost.store.controls import result_review
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.results.disclosures import has_released_notes, lacks_order_names, restrict_by_name
from medmost.sync.pairs.results.reviews import has_released_restriction
from medmost.sync.pairs.results.specimen_notes import needs_new_file
from medmost.sync.pairs.unit_of_work import UnitOfWork

ACTION: Final = READ.action
"""An action of its own would tell the journal's readers which results are withheld by name."""


@dataclass(frozen=True, slots=True)
class Check:
    """The work for one stored result."""

    applies: Callable[[Context], bool]
    """Whether the installation needs the check. If it needs none, the pass ends without reading a pair."""
    run: Callable[[UnitOfWork, PairRow], bool]
    """Update the pair, and return whether its record must be read again from the clinic's system."""


def scan_page(tx: Transaction, context: Context) -> None:
    """Run the checks on the next page of results, and store the position in the same transaction."""
    position = result_review.position(tx)
    checks = [check for check in CHECKS if check.applies(context)]
    if position is None or not checks:
        result_review.end_scan(tx)
        return
    work = UnitOfWork(tx, context, ACTION)
    rows = work.open_pairs(result_review.take_page(tx, position))
    to_read = {row.pair.id for row in rows for check in checks if check.run(work, row)}
    result_review.add_rereads(tx, to_read, position)
    finish(work)


def has_copy_without_values(pair: Pair) -> bool:
    """Return whether a copy is displayed although its consent has ended or its record is invalid."""
    source = pair.emias
    is_unread = source.presence == Presence.HERE and source.current is None
    return is_unread and is_on_display(pair) and not source.restricted


def _check_names(work: UnitOfWork, row: PairRow) -> bool:
    """Apply the names in a stored result. Only a read tells an order's code from its result's own."""
    is_released_restriction = has_released_restriction(row.pair)
    if restrict_by_name(work.context, row.pair) or is_released_restriction:
        replan(work, row)
    is_composed = RESULT in work.context.normalized_kinds
    return (is_released_restriction and is_composed) or lacks_order_names(work.context, row.pair)


def _needs_read(work: UnitOfWork, row: PairRow) -> bool:
    return has_released_notes(work.context, row.pair) or has_copy_without_values(row.pair)


def _check_file(work: UnitOfWork, row: PairRow) -> bool:
    """Replace a document that release 0.11.0 has stopped serving. A read restores its specimen's defects."""
    if is_unserved := needs_new_file(work, row):
        replan(work, row)
    return is_unserved


def _has_encounter(work: UnitOfWork, row: PairRow) -> bool:
    """Return whether a FHIR result is displayed whose Encounter a release up to 0.11.0 has not read."""
    doc = row.pair.emias.doc or {}
    is_candidate = RESULT in work.context.normalized_kinds and is_on_display(row.pair)
    return is_candidate and any("encounter" in part for part in (doc, *doc.get("contained", ())))


def _has_exchange_copies(context: Context) -> bool:
    return context.declared_kind(RESULT).is_remote(Side.GOSUSLUGI)


def _clear_canceled(work: UnitOfWork, row: PairRow) -> bool:
    """Plan the removal of the values that a release up to 0.11.0 has left in a canceled copy."""
    pair = row.pair
    kind = work.context.declared_kind(RESULT)
    is_canceled = is_cancelled(kind, pair.emias) and is_on_display(pair)
    if is_canceled and not shows_cancellation(kind, pair.gosuslugi):
        replan(work, row)
    return False


CHECKS: Final = (
    Check(lambda _: True, _check_names),
    Check(lambda _: True, _needs_read),
    Check(lambda _: True, _has_encounter),
    Check(_has_exchange_copies, _clear_canceled),
    Check(lambda context: RESULT in context.normalized_kinds, _check_file),
)
"""The checks, in the order in which they run on each result."""
