"""Prometheus metrics.

Each label has a fixed set of values, and any other value is reported as `other`. This keeps personal data out
of labels and bounds their cardinality. There is no global registry: each process creates one `Metrics` and
passes it to the components that need it.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Final

from prometheus_client import (
    CONTENT_TYPE_LATEST,
    CollectorRegistry,
    Counter,
    Gauge,
    Histogram,
    generate_latest,
)

from medmost.domain.routes import RouteName
from medmost.domain.states import DeliveryState, PairState, SendResult
from medmost.i18n.safety_stops import REASONS

if TYPE_CHECKING:
    from medmost.features.daily_work.status.schemas import Status, SystemStatus

OTHER: Final = "other"
CONTENT_TYPE: Final = CONTENT_TYPE_LATEST
LABELS: Final[dict[str, frozenset[str]]] = {
    "system": frozenset(("gosuslugi", "emias")),
    "observation": frozenset(("detected", "unchanged", *PairState)),
    "write": frozenset(SendResult),
    "webhook": frozenset(("accepted", "duplicate", "bad_signature", "malformed", "later", "too_large")),
    "poll": frozenset(("done", "transient", "fatal", "page_error")),
    "quick_read": frozenset(("done", "failed", "no_capacity", "skipped", "coarse_filter")),
    "state": frozenset(PairState) - {PairState.CLOSED},
    "delivery": frozenset(DeliveryState),
    "brake": frozenset(REASONS),
    "stall": frozenset(("MM-STATE-STANDBY", "MM-STATE-CONTENDED", "MM-STATE-SERVER", "MM-STATE-STALLED")),
    "route": frozenset((*RouteName, "access")),
    "group": frozenset(("upcoming", "recent", "all")),
    "breaker": frozenset(("closed", "half-open", "open")),
}
_ERROR_CODE: Final = re.compile(r"MM(-[A-Z]+)+|ESIA-\d{6}")
_SECONDS: Final = (0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2, 5, 10, 30, 60, 300, 900)


def label(set_name: str, value: object) -> str:
    return str(value) if str(value) in LABELS[set_name] else OTHER


class Metrics:
    """The metrics of one process.

    Counters are updated as events occur. Gauges are set from `medmost status` before each scrape. `kinds`
    contains the kinds of this installation, which are the allowed values of the `kind` label.
    """

    def __init__(self, kinds: Iterable[str]) -> None:
        self._kinds = frozenset(kinds)
        self.registry = CollectorRegistry()
        system = ["system"]
        system_kind = ["system", "kind"]
        self._observations = self._counter(
            "observations", "Records received, by outcome", [*system_kind, "outcome"]
        )
        self._writes = self._counter("writes", "Writes sent, by outcome", [*system_kind, "outcome"])
        self._webhooks = self._counter("webhooks", "Webhooks received, by outcome", [*system, "outcome"])
        self._rejected_sessions = self._counter(
            "fer_overload_rejections", "New FER sessions that were rejected because of an overload", []
        )
        self._polls = self._histogram(
            "poll_seconds", "Duration of a poll of one data type", [*system_kind, "outcome"]
        )
        self._quick_reads = self._counter(
            "quick_reads", "Quick reads that were due, by outcome", ["kind", "outcome"]
        )
        self._delivered = self._histogram(
            "delivery_seconds", "Time from detecting a change to confirming its write", system_kind
        )
        self._pairs = self._gauge("pairs", "Pairs by state", ["kind", "state"])
        self._freshness = self._gauge(
            "freshness_seconds", "Seconds since both sides were last read", ["kind"]
        )
        self._deliveries = self._gauge("deliveries", "Deliveries by state", ["state"])
        self._oldest_due = self._gauge(
            "oldest_due_delivery_seconds",
            "Age of the oldest delivery that is ready to be sent; for history, at most the time since the "
            "last write",
            system,
        )
        self._unverified = self._gauge(
            "unverified_seconds", "Age of the oldest record that has not been read again", ["kind", "group"]
        )
        self._unverified_limit = self._gauge(
            "unverified_limit_seconds", "The stated limit for that age", ["kind", "group"]
        )
        self._roles = self._gauge("role", "1 for each role of this process", ["role"])
        self._reachable = self._gauge("system_reachable", "1 if the system responds", system)
        self._maintenance = self._gauge("system_maintenance", "1 during a maintenance window", system)
        self._stalled = self._gauge("commits_stalled", "1 for the cause if commits have stopped", ["code"])
        self._routes = self._gauge(
            "route_stalled", "1 for each route whose work keeps failing", ["route", "system", "code"]
        )
        self._broker = self._gauge("broker_failing", "1 if this process cannot publish to the broker", [])
        self._breaker = self._gauge("breaker", "1 for the current circuit breaker state", [*system, "state"])
        self._token = self._gauge("token_seconds", "Seconds until the access token expires", system)
        self._certificate = self._gauge("certificate_days", "Days until the certificate expires", system)
        self._calls = self._gauge("calls_per_minute", "Requests in the last minute", system)
        self._safety_stops = self._gauge("brakes", "Active safety stops, by code", ["code"])
        self._state = self._gauge(
            "state_bytes", "Size of the state database, by table; `all` on SQLite", ["table"]
        )
        self._outdated = self._gauge(
            "outdated_copies", "Wrong or outdated copies that Gosuslugi still displays", []
        )
        self._visible = self._gauge(
            "visible_records_ratio", "Share of linked citizens' records that they can see", ["system"]
        )
        self._linked = self._gauge("linked_citizens", "Citizens whose consent is in force", ["system"])
        self._decided = self._gauge("decided_conflicts", "Conflicts decided by the owner of a field", [])

    def _kind(self, kind: str) -> str:
        return kind if kind in self._kinds else OTHER

    def observed(self, system: str, kind: str, outcome: str, count: int = 1) -> None:
        labels = label("system", system), self._kind(kind), label("observation", outcome)
        self._observations.labels(*labels).inc(count)

    def written(self, system: str, kind: str, outcome: str) -> None:
        self._writes.labels(label("system", system), self._kind(kind), label("write", outcome)).inc()

    def webhook(self, system: str, outcome: str) -> None:
        self._webhooks.labels(label("system", system), label("webhook", outcome)).inc()

    def fer_session_rejected(self) -> None:
        self._rejected_sessions.inc()

    def polled(self, system: str, kind: str, outcome: str, seconds: float) -> None:
        labels = label("system", system), self._kind(kind), label("poll", outcome)
        self._polls.labels(*labels).observe(seconds)

    def quick_read(self, kind: str, outcome: str) -> None:
        self._quick_reads.labels(self._kind(kind), label("quick_read", outcome)).inc()

    def delivered(self, system: str, kind: str, seconds: float) -> None:
        self._delivered.labels(label("system", system), self._kind(kind)).observe(seconds)

    def set_status(self, status: Status) -> None:
        """Update the gauges from a status report. A value of None is unknown, and its series is removed."""
        for name, system in status.systems.items():
            self._set_system(label("system", name), system)
        for name, values in status.kinds.items():
            kind = self._kind(name)
            for state in sorted(LABELS["state"].intersection(values.__struct_fields__)):
                self._pairs.labels(kind, state).set(getattr(values, state))
            _set(self._freshness, (kind,), values.freshness_seconds)
        for state in sorted(LABELS["delivery"].intersection(status.deliveries.__struct_fields__)):
            self._deliveries.labels(state).set(getattr(status.deliveries, state))
        self._safety_stops.clear()
        for safety_stop in status.brakes:
            self._safety_stops.labels(label("brake", safety_stop.code)).inc()
        self._set_routes(status)
        self._outdated.set(status.tasks.outdated_copies)
        _set(self._linked, ("gosuslugi",), status.linked_citizens)
        self._decided.set(status.decided_conflicts)

    def _set_routes(self, status: Status) -> None:
        stalled = [(entry.route, entry.system, entry.code) for entry in status.stalled_routes]
        stalled += [
            ("access", name, system.denied) for name, system in status.systems.items() if system.denied
        ]
        self._routes.clear()
        for route, system, code in stalled:
            known_code = code if _ERROR_CODE.fullmatch(code) else OTHER
            self._routes.labels(label("route", route), system and label("system", system), known_code).set(1)

    def set_coverage(self, visible: int, total: int) -> None:
        _set(self._visible, ("gosuslugi",), visible / total if total else None)

    def set_roles(self, roles: Iterable[str]) -> None:
        """Set the roles of this process. They are validated at startup, so they are a fixed set."""
        for role in sorted(roles):
            self._roles.labels(role).set(1)

    def set_stalled(self, cause: str | None) -> None:
        for code in sorted(LABELS["stall"]):
            self._stalled.labels(code).set(code == cause)

    def watch_broker(self, is_usable: Callable[[], bool]) -> None:
        self._broker.set_function(lambda: not is_usable())

    def set_oldest_due(self, seconds_by_system: Mapping[str, float]) -> None:
        for system, seconds in seconds_by_system.items():
            self._oldest_due.labels(label("system", system)).set(round(seconds))

    def set_unverified(self, kind: str, group: str, seconds: float, limit_seconds: float | None) -> None:
        labels = kind if kind in self._kinds else OTHER, label("group", group)
        self._unverified.labels(*labels).set(round(seconds))
        if limit_seconds is not None:
            self._unverified_limit.labels(*labels).set(limit_seconds)

    def set_sizes(self, sizes: Mapping[str, int]) -> None:
        """Set the size of each table in bytes. The table names are a fixed set from the schema."""
        for table, size in sizes.items():
            self._state.labels(table).set(size)

    def _set_system(self, system: str, values: SystemStatus) -> None:
        self._reachable.labels(system).set(values.reachable)
        self._maintenance.labels(system).set(values.maintenance)
        breaker = label("breaker", values.breaker)
        for state in sorted(LABELS["breaker"]):
            self._breaker.labels(system, state).set(state == breaker)
        _set(self._token, (system,), values.token_seconds)
        _set(self._certificate, (system,), values.certificate_days)
        _set(self._calls, (system,), values.calls_per_minute)

    def render(self) -> bytes:
        return generate_latest(self.registry)

    def _counter(self, name: str, description: str, labels: list[str]) -> Counter:
        return Counter(f"medmost_{name}", description, labels, registry=self.registry)

    def _gauge(self, name: str, description: str, labels: list[str]) -> Gauge:
        return Gauge(f"medmost_{name}", description, labels, registry=self.registry)

    def _histogram(self, name: str, description: str, labels: list[str]) -> Histogram:
        return Histogram(f"medmost_{name}", description, labels, registry=self.registry, buckets=_SECONDS)


def _set(gauge: Gauge, labels: tuple[str, ...], value: float | None) -> None:
    if value is not None:
        gauge.labels(*labels).set(value)
    else:
        gauge.remove(*labels)
