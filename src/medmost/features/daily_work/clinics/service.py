"""Combine each clinic's counters with its tasks, safety stops and waiting records."""

import re
from collections import Counter
from typing import Final

from medmost.app import App
from medmost.features.common import disconnected_clinics
from medmost.features.common.clinic_names import all_clinic_names
from medmost.features.daily_work.clinics.schemas import (
    QUIET_AFTER_SECONDS,
    ActivityState,
    ClinicActivity,
    ListClinicActivity,
)
from medmost.features.daily_work.tasks import snapshot
from medmost.store.controls import safety_stops
from medmost.store.history import clinic_activity
from medmost.store.transaction import Transaction

INACTIVE_AFTER_SECONDS: Final = 30 * 86_400
"""A clinic that has closed, or that appears only in old records, must not stay at the top of the list."""


async def list_clinic_activity(app: App, request: ListClinicActivity) -> list[ClinicActivity]:
    """Return the matching clinics: first those with a safety stop, then quiet ones, then those with tasks."""
    search = _normalize(request.search or "")
    rows = await app.database.read(lambda tx: _read(tx, app, search))
    return sorted((row for row in rows if request.organization in ("", row.oid)), key=_rank)


def _read(tx: Transaction, app: App, search: str) -> list[ClinicActivity]:
    now = app.context.clock.now()
    activity = clinic_activity.totals(tx, now)
    in_tasks = Counter[str]()
    for task in snapshot.recent(tx, app.engine).tasks:
        for group in task.groups:
            in_tasks[group.clinic] += group.size
    stops = {stop.id: set(stop.held_clinics) for stop in safety_stops.active(tx)}
    tables = disconnected_clinics.connection_tables(tx, app)
    backlogs = disconnected_clinics.backlogs(tx, app).values()
    named_in_records = disconnected_clinics.clinics_in_records(tx, activity)
    oids = named_in_records.union(in_tasks, *stops.values(), disconnected_clinics.clinics_in_tables(tables))
    oids.discard("")
    names = {oid: [oid] for oid in oids} | all_clinic_names(tx, app, oids)
    counted_since = clinic_activity.counted_since(tx)

    def describe(oid: str) -> ClinicActivity:
        totals = activity.get(oid, clinic_activity.Totals())
        silent_since = totals.last_change_at or (counted_since if oid in named_in_records else None)
        disconnections = filter(None, (table.disconnection_of(oid) for table in tables.values()))
        oldest = min(disconnections, key=lambda disconnection: disconnection.at, default=None)
        return ClinicActivity(
            oid=oid,
            name=names[oid][0],
            state=_state(silent_since, now, has_changes=totals.last_change_at is not None),
            changes_today=totals.today,
            changes_in_7_days=totals.week,
            last_change_at=totals.last_change_at,
            last_result_at=totals.last_result_at,
            records_in_tasks=in_tasks[oid],
            safety_stops=[id_ for id_, held in stops.items() if not held or oid in held],
            disconnected_kinds=[kind for kind, table in tables.items() if not table.is_connected(oid)],
            proposed_kinds=[kind for kind, table in tables.items() if oid in table.proposals],
            waiting=disconnected_clinics.add_up([backlog.of_clinic(oid) for backlog in backlogs]),
            own_waiting=disconnected_clinics.add_up(
                [backlog.without_departments(oid) for backlog in backlogs]
            ),
            awaits_approval=any(table.awaits_approval(oid) for table in tables.values()),
            disconnected_by=oldest.by if oldest else None,
            disconnected_at=oldest.at if oldest else None,
        )

    return [
        describe(oid)
        for oid in oids
        if search == oid or any(search in _normalize(name) for name in names[oid])
    ]


def _state(silent_since: float | None, now: float, *, has_changes: bool) -> ActivityState:
    if silent_since is None or now - silent_since >= INACTIVE_AFTER_SECONDS:
        return "inactive"
    if now - silent_since >= QUIET_AFTER_SECONDS:
        return "quiet"
    return "sending" if has_changes else "inactive"


def _normalize(name: str) -> str:
    return "".join(name.casefold().split())


def _rank(row: ClinicActivity) -> tuple[int, bool, int, bool, str, str]:
    name = re.sub(r"\d+", lambda number: number[0].zfill(10), _normalize(row.name))  # 2 sorts before 10
    is_quiet = row.state == "quiet"
    is_inactive = row.state == "inactive"
    return -len(row.safety_stops), not is_quiet, -row.records_in_tasks, is_inactive, name, row.oid
