"""The shift report: recent incidents and user actions."""

from __future__ import annotations

import orjson
from msgspec import structs

from medmost.app import App
from medmost.domain.states import View
from medmost.features.common import disconnected_clinics
from medmost.features.common.service import kind_title
from medmost.features.daily_work.status.schemas import PersonsActs, ShiftReport, ShiftTrouble, ShowShift
from medmost.store.history import incidents, journal
from medmost.store.history.incidents import StoredIncident
from medmost.store.transaction import Transaction

HOUR = 3600.0
MAX_INCIDENTS = 200
MAX_ACTIONS = 10_000
IGNORED_ACTIONS = ("sign-in", "sign-in.refused", "sign-out", View.RECORD, View.LIST)


async def show_shift(app: App, request: ShowShift) -> ShiftReport:
    """Return the incidents of the last `request.hours` hours, and how often each user took each action."""
    now = app.context.clock.now()
    since = now - request.hours * HOUR

    def query(tx: Transaction) -> ShiftReport:
        recent_incidents = incidents.since(tx, since, MAX_INCIDENTS + 1)
        entries = journal.with_actor(tx, since, MAX_ACTIONS + 1)
        return ShiftReport(
            since=since,
            until=now,
            troubles=[_report_incident(app, incident) for incident in recent_incidents[:MAX_INCIDENTS]],
            acts=_count_actions(entries[:MAX_ACTIONS]),
            more=len(recent_incidents) > MAX_INCIDENTS or len(entries) > MAX_ACTIONS,
            disconnected=disconnected_clinics.summarize(tx, app),
        )

    return await app.database.read(query)


def _report_incident(app: App, incident: StoredIncident) -> ShiftTrouble:
    title = kind_title(app, incident.kind) if incident.kind in app.context.mappings else {}
    return ShiftTrouble(**structs.asdict(incident), kind_title=title)


def _count_actions(entries: list[str]) -> list[PersonsActs]:
    """Count the journal entries by user and action, most recent first. Sign-ins and views are ignored."""
    actions: dict[tuple[str, str], PersonsActs] = {}
    for entry in map(orjson.loads, entries):
        if entry["act"] in IGNORED_ACTIONS:
            continue
        action = actions.get((entry["actor"], entry["act"]))
        if action is None:
            action = PersonsActs(actor=entry["actor"], act=entry["act"], count=0, last=entry["at"])
            actions[action.actor, action.act] = action
        action.count += len(entry.get("links") or ()) or 1  # an import records many links in one entry
    return list(actions.values())
