"""Close the free slots that releases up to 0.11.0 have offered although citizens cannot book them.

These releases indexed schedules and slots only for the booking hub.
Visits are left to verification, whose safety stop lets a clinic in Moscow's zone confirm that zone first.
"""

from functools import partial
from typing import Final

from medmost.domain.appointments.bookable import SCHEDULE
from medmost.domain.reads.read_purposes import READ
from medmost.domain.record import Reading, Side
from medmost.mapping.time_zones import is_other_zone
from medmost.store.records import pairs
from medmost.store.records.appointments import upcoming
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.pairs.appointments.absent_doctors import track_absences
from medmost.sync.pairs.appointments.availability import index_batch, index_offers
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.planning import plan_pair
from medmost.sync.pairs.remap import remap_pair
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet
from medmost.systems.fhir.normalize.directory import is_set_aside

BATCH_SIZE: Final = 200
_SLOT: Final = "slot"


def index_schedules(tx: Transaction, context: Context, after: int) -> int | None:
    return index_batch(tx, context.cipher, SCHEDULE, after)


def index_bookings(tx: Transaction, context: Context, after: int) -> int | None:
    """Index the upcoming bookings by schedule, which releases up to 0.12.0 did not do."""
    ids = upcoming.page(tx, after, BATCH_SIZE)
    work = WorkingSet(tx, context)
    track_absences(work, work.open_pairs(ids))
    return ids[-1] if len(ids) == BATCH_SIZE else None


def hold_other_zones(tx: Transaction, context: Context, after: int) -> int | None:
    """Hold the stored schedules whose clinic is in another time zone by its OID."""
    if (mapping := context.mappings.get(SCHEDULE)) is None:
        return None
    ids = pairs.open_ids(tx, SCHEDULE, after, BATCH_SIZE)
    work = UnitOfWork(tx, context, READ.action)
    for row in work.open_pairs(ids):
        if (doc := row.pair.emias.doc) and is_other_zone(mapping.read(Side.EMIAS, doc).problems):
            remap_pair(row.pair, mapping, lambda _, reading: reading)
            replan(work, row)
    finish(work)
    return ids[-1] if len(ids) == BATCH_SIZE else None


def close(tx: Transaction, context: Context, after: int) -> int | None:
    if (mapping := context.mappings.get(_SLOT)) is None:
        return None

    def apply_holds(row: PairRow, side: Side, reading: Reading) -> Reading:
        return context.schema_watch.with_held_values((side, _SLOT), reading, row)

    ids = pairs.open_ids(tx, _SLOT, after, BATCH_SIZE)
    work = UnitOfWork(tx, context, READ.action)
    rows = work.open_pairs(ids)
    for row in rows:
        source = row.pair.emias
        if (source.current or {}).get("status") != "free" or (doc := source.doc) is None:
            continue
        if doc.get("resourceType") == "Slot" and is_set_aside(doc):
            source.doc = doc | {"status": "busy-unavailable"}
        elif not is_other_zone(mapping.read(Side.EMIAS, doc).problems):
            if plan_pair(work, row).merged.writes:
                replan(work, row)
            continue
        remap_pair(row.pair, mapping, partial(apply_holds, row))
        replan(work, row)
    finish(work)
    if not context.booking_enabled:
        index_offers(tx, rows)
    return ids[-1] if len(ids) == BATCH_SIZE else None
