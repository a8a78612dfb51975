"""List the visits whose bookings through FER were lost with a part of medmost's database.

The hub cannot be queried, and it knows a booking by an ID that only medmost has stored. After a restore, the
citizen therefore sees the booking unchanged, whatever the clinic does with the visit.
"""

from medmost.domain.horizon import DAY_SECONDS, starts_at
from medmost.domain.pair import Pair
from medmost.store.records.reads import rechecks
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.working_set import WorkingSet


def note_if_lost(work: WorkingSet, pair: Pair, record: MappedObservation) -> None:
    """Flag a pair whose new record is an upcoming visit that a lost pair has booked.

    A canceled visit counts too, because the clinic may have canceled it while medmost was down. Only the day
    of the visit is stored, because the patient may have no link.
    """
    kind = work.context.kind(pair.kind)
    origin = work.context.cipher.parse_origin_id(record.observation.origin)
    if kind.channel != "fer" or not kind.is_appointment or origin is None or origin[0] in work.rows:
        return
    fields = record.reading.fields if record.reading else None
    # An erasure has deleted the pair of a visit whose cancellation Gosuslugi already shows.
    if (
        kind.key_released(fields)
        and record.patient_index
        and work.context.cipher.was_erased(record.patient_index)
    ):
        return
    start = starts_at(kind, fields) if fields else None
    if start is not None and start > work.now:
        extend(pair, (start // DAY_SECONDS + 1) * DAY_SECONDS)


def extend(pair: Pair, until: float) -> None:
    pair.booking.lost_booking_until = max(pair.booking.lost_booking_until, until)


def track(work: WorkingSet, pair: Pair) -> None:
    """End the flag if the visit has a booking again or its day has passed. Otherwise, schedule its end."""
    if pair.booking.lost_booking_until > work.now and pair.gosuslugi.ref is None:
        rechecks.add(work.tx, pair.id, pair.booking.lost_booking_until)
    else:
        pair.booking.lost_booking_until = 0.0
