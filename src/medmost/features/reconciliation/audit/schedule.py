"""Queue the scheduled audits, and repeat those that fail for a temporary reason."""

import msgspec

from medmost.config.settings import AuditSettings
from medmost.domain import routes
from medmost.domain.values.maintenance_windows import parse
from medmost.features.reconciliation.runs import store as runs
from medmost.features.reconciliation.runs.slices import store as slices
from medmost.store import settings as stored_settings
from medmost.store.history import journal, streaks
from medmost.store.transaction import Transaction, lock_exclusive

MIN_AUDIT_INTERVAL_SECONDS = 12 * 3600.0
"""The minimum time between scheduled audits, and before an installation's first one, in seconds."""
REPEAT_DELAYS_SECONDS = (600.0, 1200.0, 1800.0, 2700.0)
"""The delay before each repeat of a night's audit. Together, they almost fill the default window."""
SCHEDULE = runs.SCHEDULE
_REPEAT = "audit.repeat"


class _Repeat(msgspec.Struct, frozen=True):
    """A planned repeat, and the error that counts if it does not start."""

    at: float
    code: str


def schedule_audit(tx: Transaction, settings: AuditSettings, now: float) -> int | None:
    """Queue an audit if one is due in the configured window. Return its ID, or None if none is due."""
    if not _is_in_window(settings, now):
        if missed := _planned_repeat(tx):  # the service was stopped for the rest of the window
            count_result(tx, settings, now, missed.code)
        return None
    lock_exclusive(tx)  # prevent two processes from each queuing an audit
    repeat = _planned_repeat(tx)
    is_due = _is_due(tx, now) if repeat is None else now >= repeat.at
    if not is_due:
        return None
    stored_settings.delete(tx, _REPEAT)
    options: dict[str, object] = {"repair": True} if settings.repair else {}
    if settings.rotation_days > 1:
        options["scope"] = "nightly"
    return runs.enqueue(tx, "audit", SCHEDULE, options, now)


def count_result(
    tx: Transaction, settings: AuditSettings, now: float, code: str | None, *, is_temporary: bool = False
) -> None:
    """Record a success if `code` is None. A failure counts only if the audit cannot be repeated."""
    if code is not None and is_temporary and (repeat_at := _next_repeat_at(tx, settings, now)):
        stored_settings.set_setting(tx, _REPEAT, msgspec.json.encode(_Repeat(repeat_at, code)).decode())
        return
    stored_settings.delete(tx, _REPEAT)
    streaks.add_result(tx, routes.AUDIT, now, code)


def _next_repeat_at(tx: Transaction, settings: AuditSettings, now: float) -> float | None:
    repeats = len(_recent_runs(tx, now)[1:])
    if repeats >= len(REPEAT_DELAYS_SECONDS):
        return None
    repeat_at = now + REPEAT_DELAYS_SECONDS[repeats]
    return repeat_at if _is_in_window(settings, repeat_at) else None


def _planned_repeat(tx: Transaction) -> _Repeat | None:
    value = stored_settings.setting(tx, _REPEAT)
    return msgspec.json.decode(value, type=_Repeat) if value else None


def _is_in_window(settings: AuditSettings, at: float) -> bool:
    window = parse(settings.at)
    return window is not None and window.holds(at)


def _recent_runs(tx: Transaction, now: float) -> list[runs.RunRow]:
    """Return this night's scheduled audits, newest first."""
    scheduled = (run for run in runs.newest(tx, "audit", limit=200) if run.actor == SCHEDULE)
    return [run for run in scheduled if now - run.asked_at < MIN_AUDIT_INTERVAL_SECONDS]


def _is_due(tx: Transaction, now: float) -> bool:
    first_entry_at = journal.first_entry_at(tx)
    if first_entry_at is None or now - first_entry_at < MIN_AUDIT_INTERVAL_SECONDS:
        return False
    recent = _recent_runs(tx, now)
    if not recent:
        return True
    # An audit whose process ended is queued again if some of its slices remain to be resumed.
    last = recent[0]
    return last.state == "lost" and bool(slices.count_by_state(tx, slices.of_run(last.id)).get("done"))
