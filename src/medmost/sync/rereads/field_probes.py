"""Read sample records to check whether a system still returns a field."""

from __future__ import annotations

from functools import partial

from medmost.domain.record import Side
from medmost.domain.states import PairState
from medmost.mapping.drift.classify import MIN_RUN, SchemaChange
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.drift import missing_fields
from medmost.sync.drift.held_fields import record_finding
from medmost.sync.drift.lost_values import shows_field
from medmost.sync.inbound.poll import Poller
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.unit_of_work import UnitOfWork

PROBE_COUNT = 3
"""The number of records read per probe. Some of them may have been updated or deleted since the last read."""
PROBE_SCAN_BATCH_SIZE = 200
MAX_PROBE_SCAN_PAIRS = 10_000
"""The batch size and the maximum number of pairs to scan for records that have a field."""
CANDIDATE_STATES = (PairState.IN_SYNC, PairState.BEHIND)
"""A record is behind while it is suspected to be missing, for example after a loss of permissions."""

FieldProbe = tuple[Side, str, str]


async def read_probe_records(context: Context, database: Database, poller: Poller) -> int:
    """Read probe records to check whether a system still returns a field, and return their number.

    If a field disappears from a record, either a user cleared it or the system no longer returns it. Reading
    other records that had the field distinguishes the two cases. The responses are checked like any other
    page (`sync.drift.schema_drift`).
    """
    watch = context.schema_watch
    to_read: set[tuple[str, str]] = set()
    probes = [probe for probe in watch.sample_requests if probe[0] is poller.side]
    named = set()
    for probe in probes:
        now = context.clock.now()
        if watch.needs_sample(probe) and watch.is_sample_due(probe, now):
            watch.sampled_at[probe] = now
            if watch.sample_requests[probe]:
                named.add(probe)
            to_read.update((probe[1], ref) for ref in await _next_sample(context, database, probe))
    await poller.read_records(sorted(to_read))
    for probe in probes:
        if probe in named or not watch.needs_sample(probe):
            watch.end_sampling(probe)
    return len(to_read)


async def _next_sample(context: Context, database: Database, probe: FieldProbe) -> frozenset[str]:
    """Return the records to read for a request, or decide it if no other record has the field.

    A record that cannot be read decides nothing. The candidates therefore take turns while any exist.
    """
    watch = context.schema_watch
    if named := watch.sample_requests[probe]:
        return named
    find = partial(find_refs_with_field, context=context, probe=probe)
    refs = await database.read(find)
    if not refs and watch.sampled_refs.get(probe):
        del watch.sampled_refs[probe]
        refs = await database.read(find)
    watch.sampled_refs.setdefault(probe, set()).update(refs)
    if not refs:
        await database.write(partial(_decide_without_sample, context=context, probe=probe))
    return refs


def find_refs_with_field(tx: Transaction, context: Context, probe: FieldProbe) -> frozenset[str]:
    """Return the IDs of a few records that had the field and are neither suspect nor already sampled."""
    side, kind, field = probe
    watch = context.schema_watch
    excluded = watch.suspect_refs.get(probe, set()) | watch.sampled_refs.get(probe, set())
    refs = set[str]()
    after = 0
    for _ in range(MAX_PROBE_SCAN_PAIRS // PROBE_SCAN_BATCH_SIZE):
        ids = pairs.ids_in_states(tx, [kind], CANDIDATE_STATES, PROBE_SCAN_BATCH_SIZE, after=after)
        for row in pairs.by_ids(tx, context.cipher, ids).values():
            state = row.pair.side(side)
            # Only a record that would decide the question if it is unchanged is a candidate.
            is_shown = state.doc is None or shows_field(context, probe, state.doc)
            had_field = is_shown and (state.current or {}).get(field) is not None
            if state.ref and state.ref not in excluded and had_field:
                refs.add(state.ref)
        if len(refs) >= PROBE_COUNT or len(ids) < PROBE_SCAN_BATCH_SIZE:
            break
        after = ids[-1]
    return frozenset(sorted(refs)[:PROBE_COUNT])


def _decide_without_sample(tx: Transaction, context: Context, probe: FieldProbe) -> None:
    """Decide on a field that no other record has. Unless several lost it unedited, a user cleared it."""
    side, kind, field = probe
    watch = context.schema_watch
    if not watch.needs_sample(probe):  # a page has decided it meanwhile
        return
    work = UnitOfWork(tx, context, "drift.believed")
    path = watch.unedited_paths.get(probe)
    if path and len(watch.suspect_refs.get(probe, ())) >= MIN_RUN:
        record_finding(work, (side, kind), SchemaChange(what="lost", risk="breaking", field=field, at=path))
    else:
        watch.missing_refs.pop(probe, None)
        missing_fields.accept_missing(work, (side, kind), field)
    finish(work)
