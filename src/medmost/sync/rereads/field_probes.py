"""Read sample records to check whether a system still returns a field."""

from __future__ import annotations

from functools import partial
from random import Random

import structlog

from medmost.domain.errors import MedmostError, Unusable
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
MIN_CANDIDATES = 12
"""The number of records from which a sample is chosen, if that many have the field."""
PROBE_SCAN_BATCH_SIZE = 200
MAX_PROBE_SCAN_PAIRS = 10_000
"""The batch size and the maximum number of pairs to scan for records that have a field."""
CANDIDATE_STATES = (PairState.IN_SYNC, PairState.BEHIND)
"""A record is behind while it is suspected to be missing, for example after a loss of permissions."""

FieldProbe = tuple[Side, str, str]
log = structlog.get_logger()


async def read_probe_records(context: Context, database: Database, poller: Poller) -> int:
    """Read probe records to check whether a system still returns a field, and return their number.

    If a field disappears from a record, either a user cleared it or the system no longer returns it. Reading
    other records that had the field distinguishes the two cases. The responses are checked like any other
    page (`sync.drift.schema_drift`).
    """
    watch = context.schema_watch
    count = 0
    for probe in [probe for probe in watch.sample_requests if probe[0] is poller.side]:
        if watch.needs_sample(probe) and watch.is_sample_due(probe, context.clock.now()):
            count += await _read_sample(context, database, poller, probe)
        if not watch.needs_sample(probe):
            watch.sample_requests.pop(probe, None)
    return count


async def _read_sample(context: Context, database: Database, poller: Poller, probe: FieldProbe) -> int:
    """Read the records for a request, or decide it if no other record has the field.

    A record that cannot be read decides nothing, so the request stays open.
    """
    watch = context.schema_watch
    watch.sampled_at[probe] = context.clock.now()
    named = watch.sample_requests[probe]
    refs = named or await database.read(partial(find_refs_with_field, context=context, probe=probe))
    if not refs:
        await database.write(partial(_decide_without_sample, context=context, probe=probe))
        return 0
    try:
        await poller.read_records([(probe[1], ref) for ref in sorted(refs)])
    except Unusable:
        raise
    except MedmostError as error:  # the other pending reads must continue
        log.warning("reading a sample failed, will retry", system=poller.side.value, code=error.code)
    else:
        if named:
            watch.sample_requests.pop(probe, None)
    if probe in watch.sampled_at:  # otherwise, the sample has lost the field too, and the next one is due
        watch.sampled_at[probe] = context.clock.now()
    return len(refs)


def find_refs_with_field(tx: Transaction, context: Context, probe: FieldProbe) -> frozenset[str]:
    """Return the IDs of a few records that had the field and are not suspect themselves.

    The choice varies with the time, so that unreadable records cannot make up every sample.
    """
    side, kind, field = probe
    suspect_refs = context.schema_watch.suspect_refs.get(probe, set())
    refs = set[str]()
    after = 0
    for _ in range(MAX_PROBE_SCAN_PAIRS // PROBE_SCAN_BATCH_SIZE):
        ids = pairs.ids_in_states(tx, [kind], CANDIDATE_STATES, PROBE_SCAN_BATCH_SIZE, after=after)
        for row in pairs.by_ids(tx, context.cipher, ids).values():
            state = row.pair.side(side)
            # Only a record that would decide the question if it is unchanged is a candidate.
            is_shown = state.doc is None or shows_field(context, probe, state.doc)
            had_field = is_shown and (state.current or {}).get(field) is not None
            if state.ref and state.ref not in suspect_refs and had_field:
                refs.add(state.ref)
        if len(refs) >= MIN_CANDIDATES or len(ids) < PROBE_SCAN_BATCH_SIZE:
            break
        after = ids[-1]
    chance = Random(context.clock.now())  # noqa: S311  # not for security
    return frozenset(chance.sample(sorted(refs), min(PROBE_COUNT, len(refs))))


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
