"""Queue the scheduled audits."""

from __future__ import annotations

from medmost.config.settings import AuditSettings
from medmost.domain.values.maintenance_windows import parse
from medmost.features.runs import store as runs
from medmost.features.runs.slices import store as slices
from medmost.store.history import journal
from medmost.store.transaction import Transaction, lock_exclusive

MIN_AUDIT_INTERVAL_SECONDS = 12 * 3600.0
"""The minimum time between scheduled audits, and before an installation's first one, in seconds."""
SCHEDULE = "schedule"


def schedule_audit(tx: Transaction, settings: AuditSettings, now: float) -> int | None:
    """Queue an audit if one is due in the configured window. Return its ID, or None if none is due."""
    window = parse(settings.at)
    if window is None or not window.holds(now):
        return None
    lock_exclusive(tx)  # prevent two processes from each queuing an audit
    first_entry_at = journal.first_entry_at(tx)
    if first_entry_at is None or now - first_entry_at < MIN_AUDIT_INTERVAL_SECONDS:
        return None
    last_scheduled = next((run for run in runs.newest(tx, "audit", limit=200) if run.actor == SCHEDULE), None)
    if last_scheduled is not None and now - last_scheduled.asked_at < MIN_AUDIT_INTERVAL_SECONDS:
        # An audit whose process ended is queued again if some of its slices remain to be resumed.
        unfinished = slices.count_by_state(tx, slices.of_run(last_scheduled.id))
        if last_scheduled.state != "lost" or not unfinished.get("done"):
            return None
    options: dict[str, object] = {"repair": True} if settings.repair else {}
    if settings.rotation_days > 1:
        options["scope"] = "nightly"
    return runs.enqueue(tx, "audit", SCHEDULE, options, now)
