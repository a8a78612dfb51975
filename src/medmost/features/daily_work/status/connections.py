"""The state of each system and federal channel, for the overview and the `status` command."""

import msgspec

from medmost.domain.routes import SERVICES, RouteName
from medmost.features.daily_work.status.schemas import ChannelActivity, Status
from medmost.i18n.formatting import format_number, short_time
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang, parse, system_name
from medmost.i18n.routes import SERVICE_NAMES


class Connection(msgspec.Struct, frozen=True):
    key: str
    name: str
    state: str
    works: bool
    has_succeeded: bool = True
    facts: list[tuple[str, str]] = []  # label, value

    @property
    def tone(self) -> str:
        """The color of the state. A channel is not green until something has shown that it works."""
        if not self.works:
            return "bad"
        return "good" if self.has_succeeded else ""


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
    normal = Label("Connected") if system.in_use else Label("Federal route")
    return Connection(side, system_name(side, lang), (failure or normal).text(lang), failure is None)


def channel_connections(status: Status, lang: Lang) -> list[Connection]:
    """Return the channels in use. They have no health check, so only their own work shows a failure."""
    return [_channel_connection(status, service, lang) for service in status.channels]


def _channel_connection(status: Status, service: str, lang: Lang) -> Connection:
    activity = status.channel_activity.get(service, ChannelActivity())
    last_ok = parse(activity.last_ok)
    failing_since = parse(activity.failing_since)
    failure = None
    if service in status.channels_without_address:
        failure = Label("Address not configured")
    elif any(entry.route in SERVICES[service] for entry in status.stalled_routes):
        failure = Label("Failing")
    elif failing_since:
        failure = Label("Calls are failing")
    elif service == RouteName.REMD and status.rejected_organizations:
        failure = Label("Rejects a clinic")
    normal = Label("No incidents") if last_ok or activity.queued else Label("Not used yet")
    last_success = short_time(last_ok, lang) if last_ok else Label("none yet").text(lang)
    facts = [(Label("Last success").text(lang), last_success)]
    if failing_since:
        facts.append((Label("Failing since").text(lang), short_time(failing_since, lang)))
    if activity.queued is not None:
        facts.append((Label("Queued").text(lang), format_number(activity.queued, lang)))
    return Connection(
        service,
        SERVICE_NAMES[service].text(lang),
        (failure or normal).text(lang),
        works=failure is None,
        has_succeeded=last_ok is not None,
        facts=facts,
    )
