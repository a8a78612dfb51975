"""Stop offering a time that the clinic has rejected as taken, although medmost has it as free."""

from __future__ import annotations

from typing import Final

from medmost.domain.record import Fields, Side
from medmost.store.channels import availability
from medmost.store.records import pairs, rechecks
from medmost.sync.pairs.availability import offer_of
from medmost.sync.pairs.unit_of_work import UnitOfWork

SLOT: Final = "slot"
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
