"""Incident history for the shift report. It contains no patient data."""

from collections.abc import Collection
from math import inf

import msgspec

from medmost.domain.record import Side
from medmost.domain.routes import RouteName
from medmost.store import settings
from medmost.store.history import monthly_counts
from medmost.store.rows import insert, select_rows
from medmost.store.transaction import Transaction

ONGOING_EVENTS = frozenset(
    (
        "unreachable",
        "token",
        "brake",
        "page",
        "drift",
        "stale",
        "audit",
        "still",
        "booking",
        "registry",
        *(route.value for route in RouteName),
    )
)
"""Events that open an incident until another event closes it. All other events are instantaneous."""
CLOSING_EVENTS = {"reachable": "unreachable"} | {f"{event}-ok": event for event in ONGOING_EVENTS}
RETENTION_DAYS = 31
MERGE_WINDOW_SECONDS = 3600.0
"""The maximum number of seconds between identical instantaneous events that count as one incident."""


class StoredIncident(msgspec.Struct, frozen=True):
    """An incident.

    Attributes:
        until: The end time, or None if the incident is ongoing.
        count: The number of events that were merged into the incident.
    """

    event: str
    system: str
    kind: str
    code: str
    since: float
    until: float | None
    count: int


def record_event(tx: Transaction, at: float, event: str, *, system: str, kind: str, code: str) -> None:
    """Record an event, which opens an incident, is added to an existing incident, or closes one."""
    scope = (system, kind)
    if event in CLOSING_EVENTS:  # a closing event without a code closes the incidents of all codes
        query = "UPDATE trouble SET until = ? WHERE event = ? AND system = ? AND kind = ? AND until IS NULL"
        code_filter = " AND code = ?" if code else ""
        parameters = (at, CLOSING_EVENTS[event], *scope, *([code] if code else []))
        ended = tx.execute(f"{query}{code_filter} RETURNING since", parameters).fetchall()
        # Workers can report one outage with different codes.
        if ended and (name := {"reachable": system, f"{RouteName.REMD}-ok": RouteName.REMD}.get(event)):
            monthly_counts.add_outage(tx, name, min(row[0] for row in ended), at)
        return
    is_lasting = event in ONGOING_EVENTS
    update = (
        "UPDATE trouble SET count = count + 1, until = ? WHERE event = ? AND system = ? AND kind "
        "= ? AND code = ?"
    )
    ongoing = "until IS NULL" if is_lasting else "until > ?"
    values = (
        None if is_lasting else at,
        event,
        *scope,
        code,
        *(() if is_lasting else (at - MERGE_WINDOW_SECONDS,)),
    )
    if tx.execute(f"{update} AND {ongoing}", values).rowcount:
        return
    until = None if is_lasting else at
    insert(tx, "trouble", event=event, system=system, kind=kind, code=code, since=at, until=until, count=1)


def since(tx: Transaction, moment: float, limit: int, before: float = inf) -> list[StoredIncident]:
    """Return the incidents that were ongoing at or after `moment` and started `before`, newest first."""
    clauses = "WHERE (until IS NULL OR until >= ?) AND since < ? ORDER BY since DESC LIMIT ?"
    return select_rows(tx, StoredIncident, "trouble", clauses, (moment, before, limit))


def ongoing(tx: Transaction, events: Collection[str]) -> list[StoredIncident]:
    """Return the open incidents that one of `events` has started, oldest first."""
    rows = select_rows(tx, StoredIncident, "trouble", "WHERE until IS NULL ORDER BY since", ())
    return [incident for incident in rows if incident.event in events]


def unavailable_systems(tx: Transaction) -> set[str]:
    """Return the systems that have an outage or deny access."""
    return {incident.system for incident in ongoing(tx, ("unreachable", "token"))}


def confirm_unavailable(tx: Transaction, system: str, now: float) -> None:
    """Record that a process still finds a system unavailable."""
    settings.set_setting(tx, f"unavailable.{system}", str(now))


def last_confirmed_at(tx: Transaction, incident: StoredIncident) -> float:
    """Return the latest time at which any process has reported an outage or denied access."""
    return max(incident.since, float(settings.setting(tx, f"unavailable.{incident.system}") or 0))


def outage_start(tx: Transaction, system: str) -> float | None:
    """Return the time at which the current outage of a system or of РЭМД started, or None."""
    query = "SELECT MIN(since) FROM trouble WHERE until IS NULL AND event = ? AND system = ?"
    scope = (system, Side.GOSUSLUGI.value) if system == RouteName.REMD else ("unreachable", system)
    start: float | None = tx.execute(query, scope).fetchone()[0]
    return start


def outages(tx: Transaction, moment: float, limit: int) -> list[StoredIncident]:
    """Return the outages that were ongoing at or after `moment`, newest first."""
    clauses = "WHERE (until IS NULL OR until >= ?) AND event = 'unreachable' ORDER BY since DESC LIMIT ?"
    return select_rows(tx, StoredIncident, "trouble", clauses, (moment, limit))
