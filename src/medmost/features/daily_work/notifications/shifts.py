"""On-call hours: when a contact can next be notified, and what has accumulated for that moment."""

from collections import defaultdict
from collections.abc import Iterable
from datetime import UTC, datetime

import msgspec

from medmost.config import Recipient
from medmost.domain.values.maintenance_windows import Window, next_start, parse, seconds_within
from medmost.features.daily_work.notifications.state import NotifierState, QueuedNotification
from medmost.features.daily_work.notifications.texts import render_summary
from medmost.i18n.names import Lang

WEEK_SECONDS = 7 * 86_400


def next_duty(person: Recipient, at: datetime) -> datetime | None:
    """Return the first moment from `at` on at which a contact is on duty, or None if there is none."""
    if person.on_duty(at.timestamp()):
        return at
    start = next_start(_windows([person]), at.timestamp())
    return None if start is None else datetime.fromtimestamp(start, UTC)


def uncovered_hours(people: Iterable[Recipient], now: float) -> float:
    """Return the number of hours in the next seven days in which all contacts are off duty, if any exist."""
    people = list(people)
    if not people or not all(person.duty for person in people):
        return 0.0
    return (WEEK_SECONDS - seconds_within(_windows(people), now, now + WEEK_SECONDS)) / 3600


def _windows(people: Iterable[Recipient]) -> list[Window]:
    return [window for person in people for window in map(parse, person.duty) if window is not None]


def is_suspended(state: NotifierState, pending: QueuedNotification) -> bool:
    """Return whether a delayed notification must wait, because its incident seems to be over."""
    ongoing = state.incidents.get(pending.notification.incident)
    return pending.waits and ongoing is not None and ongoing.recovered_at is not None


def summarize_delayed(state: NotifierState, now: datetime, lang: Lang) -> NotifierState:
    """Replace the delayed notifications that become due together, as at the start of a shift, with one."""
    due = defaultdict[tuple[int, int], list[QueuedNotification]](list)
    for entry in state.outbox:
        is_untried = not (entry.attempts or entry.taken_by)
        if entry.waits and is_untried and entry.not_before <= now and not is_suspended(state, entry):
            due[entry.to].append(entry)
    for address, entries in due.items():
        if len(entries) == 1:
            continue
        latest = {entry.notification.incident: entry.notification for entry in entries}
        summary = render_summary(list(latest.values()), now, lang)
        others = (entry for entry in state.outbox if entry not in entries)
        notified = {key: tuple({*state.notified[key], address[0]}) for key in latest.keys() & state.notified}
        state = msgspec.structs.replace(
            state,
            outbox=(QueuedNotification(notification=summary, to=address, not_before=now), *others),
            notified=state.notified | notified,
        )
    return state
