"""Mark the upcoming bookings from Gosuslugi whose doctor is on leave or has left, so that they get a task."""

from collections.abc import Sequence
from typing import Final

from medmost.domain.appointments.bookable import CLOSED_PERIODS, SCHEDULE, absences_of, local_time
from medmost.domain.horizon import parse_time
from medmost.domain.reads.rereads import latest_start
from medmost.domain.states import Presence
from medmost.store.records.appointments import upcoming
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.appointments.booking_terms import last_fields, last_known
from medmost.sync.pairs.working_set import WorkingSet

VISIT: Final = "visit"


def track_absences(work: WorkingSet, rows: Sequence[PairRow]) -> None:
    """Check the bookings among these pairs, and those in the schedules whose absences have changed."""
    context = work.context
    if not {VISIT, SCHEDULE} <= context.mappings.keys():
        return
    schedule_kind = context.declared_kind(SCHEDULE)
    if not any(field.name == CLOSED_PERIODS for field in schedule_kind.fields):
        return
    changed = {
        row.key_index
        for row in rows
        if row.pair.kind == SCHEDULE and row.key_index
        if absences_of(work.terms_at_load.get(row.pair.id, {})) != absences_of(last_fields(row.pair))
    }
    affected = work.open_pairs(upcoming.in_schedules(work.tx, changed)) if changed else []
    bookings = {
        pair.id: (pair, start)
        for pair in (row.pair for row in (*rows, *affected))
        if pair.kind == VISIT and Presence.NEVER not in (pair.emias.presence, pair.gosuslugi.presence)
        if pair.requested or last_fields(pair).get("booked_by") == "patient"
        if (start := latest_start(context.declared_kind(VISIT), pair)) > work.now
    }
    if not bookings:
        return
    names = {str((pair.emias.current or {}).get("schedule_id") or "") for pair, _ in bookings.values()}
    schedules = last_known(work.tx, context, SCHEDULE, names)
    entries = []
    for id_, (pair, start) in sorted(bookings.items()):
        visit = pair.emias.current or {}
        schedule = schedules.get(str(visit.get("schedule_id")), {})
        is_booked = visit.get("status") == "booked" and not pair.closed
        moment = local_time(parse_time(visit.get("starts_at")) or start).isoformat()
        has_substitute = visit.get("doctor_snils") not in (None, schedule.get("doctor_snils"))
        is_absent = (
            is_booked and not has_substitute and any(item.holds(moment) for item in absences_of(schedule))
        )
        key = context.key_index(schedule_kind, visit) if is_booked else None
        entries.append((id_, start, key, work.now if is_absent else None))
    upcoming.save_bookings(work.tx, VISIT, entries)
