"""Find the stored records that can show whether a system still returns a field."""

from collections.abc import Iterator
from random import Random

from medmost.domain.reads.pair_part import FieldKey
from medmost.store.filters import RecordFilter
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.drift.lost_values import shows_field
from medmost.sync.drift.missing_values import MAX_TRACKED_RECORDS
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.indexes.clinics import STATES_WITH_VALUES, is_index_complete
from medmost.sync.pairs.organizations.owning_clinics import owning_clinic

PROBE_SCAN_BATCH_SIZE = 200
MAX_PROBE_SCAN_PAIRS = 10_000
"""The batch size and the maximum number of pairs to scan for records that have a field."""


def pairs_with_field(
    tx: Transaction, context: Context, key: FieldKey, path: str, clinic: str = ""
) -> Iterator[list[PairRow]]:
    """Yield batches of the pairs whose stored documents have a field, the oldest first.

    With `clinic`, only its pairs are read, once the pairs from before an upgrade have been indexed.
    """
    is_indexed = bool(clinic) and is_index_complete(tx)
    scope = RecordFilter(clinic=clinic if is_indexed else "")
    size = PROBE_SCAN_BATCH_SIZE
    after = 0
    for _ in range(MAX_PROBE_SCAN_PAIRS // size):
        ids = pairs.ids_in_states(tx, [key.kind], STATES_WITH_VALUES, size, after=after, record_filter=scope)
        rows = pairs.by_ids(tx, context.cipher, ids).values()
        own = (row for row in rows if clinic in ("", owning_clinic(row.pair)))
        yield [row for row in own if has_field(context, key, path, row)]
        if len(ids) < size:
            return
        after = ids[-1]


def random_sample(context: Context, refs: list[str]) -> list[str]:
    """Choose the records that decide whether a field is back. A table may be restored in any order."""
    if len(refs) <= MAX_TRACKED_RECORDS:
        return refs
    return Random(context.clock.now()).sample(refs, MAX_TRACKED_RECORDS)  # noqa: S311  # not for security


def has_field(context: Context, key: FieldKey, path: str, row: PairRow) -> bool:
    state = row.pair.side(key.side)
    value = (state.current or {}).get(key.field)
    is_own = value is not None and key.field not in row.pair.drift.retained_fields(key.side)
    return bool(state.ref) and is_own and shows_field(context, key, path, state.doc)
