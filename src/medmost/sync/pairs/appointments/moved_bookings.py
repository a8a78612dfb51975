"""Ask the clinic to call a patient whose booking it has moved (rule: moved-booking-needs-a-call).

КУ ФЭР cannot show a new time or address, so the citizen sees the booking as canceled.
"""

from msgspec.structs import replace

from medmost.domain.appointments.pair_part import Move
from medmost.domain.appointments.values import is_reported_move
from medmost.domain.kinds import Kind
from medmost.domain.rollout.double_entry import organization
from medmost.domain.states import Presence
from medmost.domain.summaries import UNKNOWN_START, summary_of
from medmost.store.records.pairs import PairRow
from medmost.store.records.reads import rechecks
from medmost.sync.pairs.appointments.forwarded_bookings import is_reported_elsewhere
from medmost.sync.pairs.working_set import WorkingSet


def track_move(work: WorkingSet, row: PairRow, kind: Kind) -> None:
    """Note a move, decide whether its call is due, and forget it if the booking is true again."""
    pair = row.pair
    copy = pair.gosuslugi
    move = pair.booking.move
    if not (kind.is_appointment and (move or copy.ref)):
        return
    if pair.emias.is_unread and summary_of(kind, pair.emias) is None:
        return  # the visit is being read again
    visit, booking = (summary_of(kind, state) for state in (pair.emias, copy))
    start = (visit and visit.booked_until) or 0.0
    shown = (booking and booking.booked_until) or 0.0
    # The move is not reported yet during an outage of the hub, and never for a restricted visit.
    is_elsewhere = bool(shown) and start not in (shown, UNKNOWN_START)
    # The booking of an erased patient is deleted when its move is reported.
    is_moved = is_elsewhere or is_reported_move(copy) or copy.presence != Presence.HERE
    if not (start > work.now and is_moved) or (move is None and is_reported_elsewhere(work, row)):
        pair.booking.move = None
        return
    if move is None and not shown:
        return
    clinic = organization(pair.emias.current) or (move.clinic if move else "")
    if move is None or move.start != start or move.clinic not in ("", clinic):
        move = Move(move.booked_for if move else shown, start, clinic)
    pair.booking.move = replace(move, clinic=clinic)
    rechecks.add(work.tx, pair.id, start)
