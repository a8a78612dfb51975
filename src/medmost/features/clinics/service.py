"""Combine each clinic's counters with its tasks and safety stops. Pairs are read only by key, for names."""

from __future__ import annotations

import re
from collections import Counter
from typing import Final

from medmost.app import App
from medmost.features.clinics.connection_service import clinic_kinds
from medmost.features.clinics.schemas import ActivityState, ClinicActivity, ListClinicActivity
from medmost.features.pairs.clinics_service import MAX_CLINICS, clinic_names
from medmost.features.tasks import snapshot
from medmost.store.controls import clinic_connections, safety_stops
from medmost.store.history import clinic_activity
from medmost.store.records import clinics
from medmost.store.transaction import Transaction

QUIET_AFTER_SECONDS: Final = 3 * 86_400
"""Longer than a weekend."""
INACTIVE_AFTER_SECONDS: Final = 30 * 86_400
"""A clinic that has closed, or that appears only in old records, must not stay at the top of the list."""


async def list_clinic_activity(app: App, request: ListClinicActivity) -> list[ClinicActivity]:
    """Return the matching clinics: first those with a safety stop, then quiet ones, then those with tasks."""
    rows = await app.database.read(lambda tx: _read(tx, app))
    search = _normalize(request.search or "")
    return sorted((row for row in rows if search == row.oid or search in _normalize(row.name)), key=_rank)


def _read(tx: Transaction, app: App) -> list[ClinicActivity]:
    now = app.context.clock.now()
    activity = clinic_activity.totals(tx, now)
    in_tasks = Counter[str]()
    for task in snapshot.recent(tx, app.engine).tasks:
        for group in task.groups:
            in_tasks[group.clinic] += group.size
    stops = {stop.id: set(stop.held_clinics) for stop in safety_stops.active(tx)}
    connections = clinic_connections.load(tx)
    tables = {kind: connections[kind] for kind in clinic_kinds(app)}
    oids = {*activity, *in_tasks, *clinics.organizations(tx, MAX_CLINICS)}.union(*stops.values())
    oids |= {oid for table in tables.values() for oid in (*table.entries, *table.proposals)}
    oids -= {"", clinic_connections.OTHERS}
    names = clinic_names(tx, app, oids)

    def describe(oid: str) -> ClinicActivity:
        totals = activity.get(oid, clinic_activity.Totals())
        return ClinicActivity(
            oid=oid,
            name=names.get(oid, oid),
            state=_state(totals.last_change_at, now),
            changes_today=totals.today,
            changes_in_7_days=totals.week,
            last_change_at=totals.last_change_at,
            last_result_at=totals.last_result_at,
            records_in_tasks=in_tasks[oid],
            safety_stops=[id_ for id_, held in stops.items() if not held or oid in held],
            disconnected_kinds=[kind for kind, table in tables.items() if not table.is_connected(oid)],
            proposed_kinds=[kind for kind, table in tables.items() if oid in table.proposals],
        )

    return [describe(oid) for oid in oids]


def _state(last_change_at: float | None, now: float) -> ActivityState:
    if last_change_at is None or now - last_change_at >= INACTIVE_AFTER_SECONDS:
        return "inactive"
    return "quiet" if now - last_change_at >= QUIET_AFTER_SECONDS else "sending"


def _normalize(name: str) -> str:
    return "".join(name.casefold().split())


def _rank(row: ClinicActivity) -> tuple[int, bool, int, bool, str, str]:
    name = re.sub(r"\d+", lambda number: number[0].zfill(10), _normalize(row.name))  # 2 sorts before 10
    is_quiet = row.state == "quiet"
    is_inactive = row.state == "inactive"
    return -len(row.safety_stops), not is_quiet, -row.records_in_tasks, is_inactive, name, row.oid
