"""The shift report: the incidents and user actions of recent hours, or of a month with its totals."""

from typing import Any

import orjson
from msgspec import structs

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.states import View
from medmost.features.common import disconnected_clinics
from medmost.features.common.service import kind_title
from medmost.features.daily_work.status.month_totals import read_totals
from medmost.features.daily_work.status.schemas import PersonsActs, ShiftReport, ShiftTrouble, ShowShift
from medmost.store.history import incidents, journal, monthly_counts
from medmost.store.history.incidents import StoredIncident
from medmost.store.retention import DAY
from medmost.store.transaction import Transaction
from medmost.translation import gettext as _

HOUR = 3600.0
MAX_INCIDENTS = 200
MAX_ACTIONS = 10_000
IGNORED_ACTIONS = ("sign-in", "sign-in.refused", "sign-out", View.RECORD, View.LIST)


async def show_shift(app: App, request: ShowShift) -> ShiftReport:
    """Return the incidents of a period, how often each user took each action, and a month's totals.

    Raises:
        Fatal: MM-CLI-DAY if the month is invalid or has not started.
    """
    now = app.context.clock.now()
    month = _parse_month(request.month, now) if request.month else None
    since = monthly_counts.start_of(month) if month else now - request.hours * HOUR
    before = monthly_counts.end_of(month) if month else journal.LATEST

    def query(tx: Transaction) -> ShiftReport:
        found = incidents.since(tx, since, MAX_INCIDENTS + 1, before)
        entries = journal.with_actor(tx, since, MAX_ACTIONS + 1, before)
        is_pruned = since < now - app.context.retention.journal * DAY
        return ShiftReport(
            since=since,
            until=min(now, before),
            troubles=[_report_incident(app, incident) for incident in found[:MAX_INCIDENTS]],
            acts=_count_actions(entries[:MAX_ACTIONS]),
            more=len(found) > MAX_INCIDENTS or len(entries) > MAX_ACTIONS or is_pruned,
            expired=since < now - incidents.RETENTION_DAYS * DAY,
            disconnected=None if month else disconnected_clinics.summarize(tx, app),
            totals=read_totals(tx, app, month, now) if month else None,
        )

    return await app.database.read(query)


def _parse_month(text: str, now: float) -> str:
    current = monthly_counts.month_of(now)
    try:
        if 0 <= (start := monthly_counts.start_of(text)) <= now:
            return monthly_counts.month_of(start)
    except ValueError, OverflowError:
        pass
    raise Fatal("MM-CLI-DAY", _(t"expected the current or an earlier month, such as {current}"))


def _report_incident(app: App, incident: StoredIncident) -> ShiftTrouble:
    title = kind_title(app, incident.kind) if incident.kind in app.context.mappings else {}
    # A lasting incident is reported again by each worker, and a safety stop whenever it holds more clinics.
    count = 1 if incident.event in incidents.ONGOING_EVENTS else incident.count
    fields: dict[str, Any] = structs.asdict(incident) | {"count": count}
    return ShiftTrouble(**fields, kind_title=title)


def _count_actions(entries: list[str]) -> list[PersonsActs]:
    """Count the journal entries by user and action, most recent first. Sign-ins and views are ignored."""
    actions: dict[tuple[str, str], PersonsActs] = {}
    kinds_by_change: dict[tuple[Any, ...], set[str]] = {}
    for entry in map(orjson.loads, entries):
        if entry["act"] in IGNORED_ACTIONS:
            continue
        action = actions.get((entry["actor"], entry["act"]))
        if action is None:
            action = PersonsActs(actor=entry["actor"], act=entry["act"], count=0, last=entry["at"])
            actions[action.actor, action.act] = action
        if entry["act"].startswith("clinics."):  # one change has an entry for each kind, with the same time
            kinds = kinds_by_change.setdefault((action.actor, action.act, entry["at"]), set())
            if entry["kind"] in kinds:
                kinds.clear()
            action.count += not kinds
            kinds.add(entry["kind"])
        else:
            action.count += len(entry.get("links") or ()) or 1  # an import records many links in one entry
    return list(actions.values())
