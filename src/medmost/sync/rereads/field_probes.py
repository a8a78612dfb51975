"""Read sample records to check whether a system still returns a field."""

from __future__ import annotations

from medmost.domain.record import Side
from medmost.domain.states import PairState
from medmost.mapping.drift.classify import MIN_RUN, SchemaChange
from medmost.mapping.drift.lost_values import value_at
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.drift import missing_fields
from medmost.sync.drift.held_fields import record_finding
from medmost.sync.inbound.poll import Poller
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.unit_of_work import UnitOfWork

PROBE_COUNT = 3
"""The number of records read per probe. Some of them may have been updated or deleted since the last read."""
PROBE_SCAN_BATCH_SIZE = 200
MAX_PROBE_SCAN_PAIRS = 10_000
"""The batch size and the maximum number of pairs to scan for records that have a field."""

FieldProbe = tuple[Side, str, str]


async def read_probe_records(context: Context, database: Database, poller: Poller) -> int:
    """Read probe records to check whether a system still returns a field, and return their number.

    If a field disappears from a record, either a user cleared it or the system no longer returns it. Reading
    other records that had the field distinguishes the two cases. The responses are checked like any other
    page (`sync.drift.schema_drift`).
    """
    side = poller.side
    watch = context.schema_watch
    _request_next_samples(context, side)
    questions = {probe: refs for probe, refs in watch.sample_requests.items() if probe[0] is side}
    if not questions:
        return 0
    probe_refs = {
        probe: refs or await database.read(lambda tx, probe=probe: find_refs_with_field(tx, context, probe))  # type: ignore[misc]  # lambda defaults are untyped
        for probe, refs in questions.items()
    }
    to_read = sorted({(probe[1], ref) for probe, refs in probe_refs.items() for ref in refs})
    await poller.read_records(to_read)
    for probe, refs in probe_refs.items():
        watch.sample_requests.pop(probe, None)
        if not refs:
            await database.write(lambda tx, probe=probe: _decide_without_sample(tx, context, probe))  # type: ignore[misc]  # as above
        elif not questions[probe]:
            watch.sampled_refs.setdefault(probe, set()).update(refs)
    return len(to_read)


def _request_next_samples(context: Context, side: Side) -> None:
    """Sample other records if the previous ones decided nothing, for example because they were deleted."""
    watch = context.schema_watch
    for probe in [probe for probe in watch.sampled_refs if probe[0] is side]:
        _, kind, field = probe
        is_undecided = watch.suspect_refs.get(probe) and field not in watch.held.get((side, kind), ())
        if is_undecided:
            watch.request_sample((side, kind), field, frozenset(), context.clock.now())
        else:
            del watch.sampled_refs[probe]


def find_refs_with_field(tx: Transaction, context: Context, probe: FieldProbe) -> frozenset[str]:
    """Return the IDs of a few records that had the field and are neither suspect nor already sampled."""
    side, kind, field = probe
    watch = context.schema_watch
    excluded = watch.suspect_refs.get(probe, set()) | watch.sampled_refs.get(probe, set())
    member = watch.lost_row_member(probe)
    refs = set[str]()
    after = 0
    for _ in range(MAX_PROBE_SCAN_PAIRS // PROBE_SCAN_BATCH_SIZE):
        ids = pairs.ids_in_states(tx, [kind], [PairState.IN_SYNC], PROBE_SCAN_BATCH_SIZE, after=after)
        for row in pairs.by_ids(tx, context.cipher, ids).values():
            state = row.pair.side(side)
            value = value_at(state.doc, member) if member else (state.current or {}).get(field)
            if state.ref and state.ref not in excluded and value is not None:
                refs.add(state.ref)
        if len(refs) >= PROBE_COUNT or len(ids) < PROBE_SCAN_BATCH_SIZE:
            break
        after = ids[-1]
    return frozenset(sorted(refs)[:PROBE_COUNT])


def _decide_without_sample(tx: Transaction, context: Context, probe: FieldProbe) -> None:
    """Decide on a field that no other record has. Unless several lost it unedited, a user cleared it."""
    side, kind, field = probe
    watch = context.schema_watch
    work = UnitOfWork(tx, context, "drift.believed")
    path = watch.unedited_paths.get(probe)
    if path and len(watch.suspect_refs.get(probe, ())) >= MIN_RUN:
        record_finding(work, (side, kind), SchemaChange(what="lost", risk="breaking", field=field, at=path))
    else:
        watch.missing_refs.pop(probe, None)
        missing_fields.accept_missing(work, (side, kind), field)
    finish(work)
