"""The one-word state of each system and federal channel, for the overview and the `status` command."""

from __future__ import annotations

import msgspec

from medmost.domain.routes import SERVICES, RouteName
from medmost.features.status.schemas import Status
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang, system_name
from medmost.i18n.routes import SERVICE_NAMES


class Connection(msgspec.Struct, frozen=True):
    key: str
    name: str
    state: str
    works: bool


def system_connection(status: Status, side: str, lang: Lang) -> Connection:
    system = status.systems[side]
    write_routes = (RouteName.WRITES, RouteName.BOOKINGS)
    fails_writes = any(
        entry.route in write_routes and entry.system == side for entry in status.stalled_routes
    )
    failure = None
    if not system.reachable:
        failure = Label("Unreachable")
    elif system.denied:
        failure = Label("Access denied", context="connection")
    elif fails_writes:
        failure = Label("Writes are failing")
    normal = Label("Connected") if system.in_use else Label("Federal channels only")
    return Connection(side, system_name(side, lang), (failure or normal).text(lang), failure is None)


def channel_connections(status: Status, lang: Lang) -> list[Connection]:
    """Return the channels in use. They have no health check, so only their own work shows a failure."""
    connections = []
    for service in status.channels:
        failure = None
        if service in status.channels_without_address:
            failure = Label("Address not configured")
        elif any(entry.route in SERVICES[service] for entry in status.stalled_routes):
            failure = Label("Failing")
        state = (failure or Label("No incidents")).text(lang)
        connections.append(Connection(service, SERVICE_NAMES[service].text(lang), state, failure is None))
    return connections
