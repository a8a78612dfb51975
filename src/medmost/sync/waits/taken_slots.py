"""Stop offering a time that the clinic has rejected, although medmost has it as free."""

from typing import Final

from medmost.domain.appointments.bookable import SCHEDULE, SLOT
from medmost.domain.record import Fields, Side
from medmost.store.channels import availability
from medmost.store.records import pair_queries, pairs
from medmost.store.records.reads import rechecks
from medmost.sync.pairs.appointments.availability import offer_of
from medmost.sync.pairs.unit_of_work import UnitOfWork

WITHHELD_SECONDS: Final = 300.0
"""The time after which a slot that the clinic still lists as free is offered again."""


def withhold_slot(work: UnitOfWork, visit: Fields) -> None:
    """Read the slot of a rejected visit again, and remove it from the offers meanwhile."""
    context = work.context
    if SLOT not in context.mappings or (key := context.key_index(context.kind(SLOT), visit)) is None:
        return
    ids = pairs.ids_by_keys(work.tx, SLOT, [key]).get(key, ())
    for row in filter(offer_of, pairs.without_locks(work.tx, context.cipher, ids)):
        work.request_read(SLOT, Side.EMIAS, row.pair.emias.ref or "")
        if context.booking_enabled:
            availability.save(work.tx, [], [row.pair.id])
            rechecks.add(work.tx, row.pair.id, work.now + WITHHELD_SECONDS)


def reread_schedule(work: UnitOfWork, visit: Fields) -> None:
    """Read the schedule of a visit whose reservation has found a closure that is not stored yet."""
    context = work.context
    withhold_slot(work, visit)
    if SCHEDULE in context.mappings and (key := context.key_index(context.kind(SCHEDULE), visit)):
        ids = pairs.ids_by_keys(work.tx, SCHEDULE, [key]).get(key, [])
        for ref in pair_queries.emias_refs(work.tx, ids):
            work.request_read(SCHEDULE, Side.EMIAS, ref)
