"""Alert operators to portal bookings and moves that have not reached EMIAS (rule: booking-is-true).

During an outage, a pause or a safety stop, the citizen sees an appointment that the clinic does not have.
The same applies while either record is invalid.
"""

from typing import Final

from medmost.domain.horizon import DAY_SECONDS
from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.domain.record import Side
from medmost.domain.states import PairState
from medmost.domain.summaries import summary_of
from medmost.store import settings
from medmost.store.controls import stages
from medmost.store.database import Database
from medmost.store.history import events
from medmost.store.records import pairs
from medmost.store.records.outbox import deliveries
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

CODE: Final = "MM-BOOKING-WAITING"
MAX_WAIT_SECONDS: Final = 3600.0
URGENT_WITHIN_SECONDS: Final = 3 * DAY_SECONDS
MAX_URGENT_WAIT_SECONDS: Final = 120.0
"""The limit for an appointment that starts within `URGENT_WITHIN_SECONDS`."""
MAX_CHECKED: Final = 2000
"""The number of deliveries that one check loads. A migration can leave many more, for past visits."""


async def check_waiting_bookings(context: Context, database: Database) -> bool:
    """Start or end the alert of each kind of appointment, and return whether any has changed."""

    def find_changes(tx: Transaction) -> dict[str, bool]:
        kinds = [mapping.kind for mapping in context.mappings.values() if mapping.kind.is_appointment]
        return {
            kind.name: overdue
            for kind in kinds
            if (overdue := _any_overdue(tx, context, kind)) != bool(settings.setting(tx, _flag(kind.name)))
        }

    def report(tx: Transaction) -> None:
        for kind, overdue in changes.items():
            event = "booking" if overdue else "booking-ok"
            events.add_event(tx, context.clock.now(), event, system=Side.EMIAS.value, kind=kind, code=CODE)
            settings.set_setting(tx, _flag(kind), "1" if overdue else "")

    if changes := await database.read(find_changes):
        await database.write(report)
    return bool(changes)


def _flag(kind: str) -> str:
    return f"waiting bookings {kind}"


def _any_overdue(tx: Transaction, context: Context, kind: Kind) -> bool:
    """Return whether a booking has waited too long. Users enter those that the rollout stage excludes."""
    now = context.clock.now()
    stage = stages.stages(tx)[kind.name].stage
    if not stage.share:
        return False
    queued = deliveries.queued_before(
        tx, Side.EMIAS.value, kind.name, now - MAX_URGENT_WAIT_SECONDS, MAX_CHECKED
    )
    invalid = pairs.ids_in_states(tx, [kind.name], [PairState.INVALID], MAX_CHECKED)
    for id_, row in pairs.by_ids(tx, context.cipher, [*queued, *invalid]).items():
        since = queued.get(id_) or row.observed_at.get(Side.GOSUSLUGI.value, now)
        start = _unconfirmed_start(row.pair, kind) if stage.writes(row.bucket) else None
        # A past booking that stays invalid would keep the alert on, and so hide every later outage.
        if start and start > (since if id_ in queued else now):
            is_urgent = start - now < URGENT_WITHIN_SECONDS
            if now - since > (MAX_URGENT_WAIT_SECONDS if is_urgent else MAX_WAIT_SECONDS):
                return True
    return False


def _unconfirmed_start(pair: Pair, kind: Kind) -> float | None:
    """Return the time of the portal's booking if EMIAS does not have that slot for it."""
    booking = summary_of(kind, pair.gosuslugi)
    visit = summary_of(kind, pair.emias)
    if booking is None or (pair.emias.is_unread if visit is None else visit.digest == booking.digest):
        return None
    return booking.booked_until
