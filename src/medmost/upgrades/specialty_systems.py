"""Add the code systems to the specialties of the schedules that releases up to 0.11.0 have stored."""

from functools import partial
from typing import Final

from medmost.domain.appointments.specialties import CODINGS
from medmost.domain.reads.read_purposes import READ
from medmost.domain.record import Reading, Side
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.pairs.appointments.availability import index_offers
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.remap import remap_pair
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.systems.fhir.normalize.directory import set_codings, specialty_codings

BATCH_SIZE: Final = 200
_SCHEDULE: Final = "schedule"


def convert(tx: Transaction, context: Context, after: int) -> int | None:
    """Index the schedules again, by their stored codings. Verification adds the doctors' positions."""
    if not context.booking_enabled or (mapping := context.mappings.get(_SCHEDULE)) is None:
        return None

    def apply_holds(row: PairRow, side: Side, reading: Reading) -> Reading:
        return context.schema_watch.with_held_values((side, _SCHEDULE), reading, row)

    ids = pairs.open_ids(tx, _SCHEDULE, after, BATCH_SIZE)
    work = UnitOfWork(tx, context, READ.action)
    rows = list(work.open_pairs(ids))
    for row in rows:
        source = row.pair.emias
        doc = source.doc or {}
        if doc.get("resourceType") != "Schedule" or source.current is None or source.current.get(CODINGS):
            continue
        set_codings(doc, specialty_codings(doc))
        source.doc = doc
        if remap_pair(row.pair, mapping, partial(apply_holds, row)):
            replan(work, row)
    finish(work)
    index_offers(tx, rows)
    return ids[-1] if len(ids) == BATCH_SIZE else None
