"""From settings to the two systems."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING

from medmost.domain.record import Side
from medmost.systems.adapter.auth import (
    Obtain,
    constant_header,
    is_placed,
    obtain_for,
    places_session,
    token_header,
)
from medmost.systems.adapter.body_errors import envelope_of
from medmost.systems.adapter.custom_class import connect_by_class
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.adapter.system import DescribedSystem
from medmost.systems.adapter.templates import filled_all
from medmost.systems.adapter.url_overrides import with_set_paths
from medmost.systems.clock import Clock, MachineClock
from medmost.systems.contract import KnownRecords, System, no_records
from medmost.systems.gosuslugi.esia import ExtAppToken
from medmost.systems.gosuslugi.system import Gosuslugi
from medmost.systems.http.client import FORM, SESSION, Http
from medmost.systems.http.limits import CallLimits
from medmost.systems.http.stdlib_transport import QuickTransport
from medmost.systems.http.tokens import TokenKeeper, TokenVault
from medmost.systems.http.transport import Transport
from medmost.systems.settings import EmiasSettings, GosuslugiSettings, SystemSettings
from medmost.systems.signing.signer import signer_of

if TYPE_CHECKING:  # slow to load, and only some need it
    from medmost.systems.gosuslugi.events import StatusEvents
    from medmost.systems.gosuslugi.login import EsiaLogin
    from medmost.systems.http.aiohttp_transport import AiohttpTransport

KEPT_FOR_CITIZENS = 2
"""Calls at once that wait for nobody but citizens who book, where they book through medmost."""
LOGINS_PER_MINUTE, LOGINS_AT_ONCE = 1200, 8
Among = Callable[[], int]
"""How many processes share a system's limit of calls a minute."""

Renewal = Callable[[GosuslugiSettings, EmiasSettings], None]
"""Takes settings whose secrets have changed."""


def alone() -> int:
    return 1


async def connect(
    gosuslugi: GosuslugiSettings,
    emias: EmiasSettings,
    vault: TokenVault,
    clock: Clock | None = None,
    transports: dict[Side, Transport] | None = None,
    among: Among = alone,
    files: Mapping[Side, SystemFile] | None = None,
    known: KnownRecords = no_records,
    events: StatusEvents | None = None,
    renewals: list[Renewal] | None = None,
) -> dict[Side, System]:
    """Both systems, ready to be called; no connection is made yet.

    Raises Fatal MM-SYS-SIGNER for an unusable key. `files` describe what stands at each side, the systems of
    its name where nothing is said. `among`: as `Among`. `known`: what the state holds already.
    `events`: by which new statuses of requests leave, where not by the exchange. `renewals`: gets what has
    to be called when secrets change; a system of an own class has none.
    """
    kept = KEPT_FOR_CITIZENS if gosuslugi.channels.get("visit") == "fer" else 0
    clock = clock or MachineClock()
    given = transports or {}
    described = files or {}
    g, e = Side.GOSUSLUGI, Side.EMIAS
    own = {side: file.python for side, file in described.items() if file.python}
    return {
        g: connect_by_class(own[g], gosuslugi, clock)
        if g in own
        else connect_gosuslugi(
            gosuslugi, vault, clock, given.get(g), among, described.get(g), known, events, renewals
        ),
        e: connect_by_class(own[e], emias, clock)
        if e in own
        else connect_emias(emias, vault, clock, given.get(e), among, described.get(e), kept, renewals),
    }


def connect_gosuslugi(
    settings: GosuslugiSettings,
    vault: TokenVault,
    clock: Clock,
    transport: Transport | None = None,
    among: Among = alone,
    system: SystemFile | None = None,
    known: KnownRecords = no_records,
    events: StatusEvents | None = None,
    renewals: list[Renewal] | None = None,
) -> System:
    """`system`: the file of its exchange, the shipped one where nothing is said."""
    side = Side.GOSUSLUGI
    system = with_set_paths(system or shipped("gosuslugi"), settings)
    gate = CallLimits(
        side,
        clock,
        per_minute=settings.per_minute,
        in_flight=settings.in_flight,
        per_operation={"orders": settings.orders_per_minute},
        among=among,
    )
    http = _http(side, system, settings, transport, gate, clock, _headers(system, settings, settings.client))
    signer = signer_of(settings)
    tokens = None
    if system.login.by == "esia":
        way = system.login.at or settings.token_path
        tokens = _keeper(side, ExtAppToken(http, settings, signer, way).obtain, vault, clock)
        http.authorise(tokens, system.login.header)

    def renew(fresh: GosuslugiSettings, _: EmiasSettings) -> None:
        http.set_headers(_headers(system, fresh, fresh.client))
        if tokens is not None:
            tokens.renew_secrets(ExtAppToken(http, fresh, signer, way).obtain)

    if renewals is not None:
        renewals.append(renew)
    exchange = DescribedSystem(http, system, settings, tokens, signer)
    return Gosuslugi(http, settings, exchange, known, events) if system.wrapped else exchange


def connect_emias(
    settings: EmiasSettings,
    vault: TokenVault,
    clock: Clock,
    transport: Transport | None = None,
    among: Among = alone,
    system: SystemFile | None = None,
    kept: int = 0,
    renewals: list[Renewal] | None = None,
) -> DescribedSystem:
    """`system`: the file of what stands at this side, EMIAS where nothing is said.

    `kept`: as `CallLimits` has it.
    """
    side = Side.EMIAS
    system = with_set_paths(system or shipped("emias"), settings)
    gate = CallLimits(
        side, clock, per_minute=settings.per_minute, in_flight=settings.in_flight, among=among, kept=kept
    )
    headers = _headers(system, settings, settings.client_id) | _login_header(system, settings)
    http = _http(side, system, settings, transport, gate, clock, headers)
    if system.environment == "not shown" and settings.environment == "stand":
        http.environment = "stand"  # the configuration has seen to it that the address is on this machine
    obtain = obtain_for(system, http, settings)
    tokens = None if obtain is None else _keeper(side, obtain, vault, clock)
    if tokens is not None:
        http.authorise(tokens, token_header(system.login), placed=places_session(system))

    def renew(_: GosuslugiSettings, fresh: EmiasSettings) -> None:
        http.set_headers(_headers(system, fresh, fresh.client_id) | _login_header(system, fresh))
        again = obtain_for(system, http, fresh)
        if tokens is not None and again is not None:
            tokens.renew_secrets(again)

    if renewals is not None:
        renewals.append(renew)
    return DescribedSystem(http, system, settings, tokens)


def connect_login(settings: GosuslugiSettings, clock: Clock | None = None) -> EsiaLogin:
    """ЕСИА for citizens has calls and limits of its own: logins and the exchange never hold each other up."""
    from medmost.systems.gosuslugi.login import EsiaLogin, complain

    clock = clock or MachineClock()
    gate = CallLimits(Side.GOSUSLUGI, clock, per_minute=LOGINS_PER_MINUTE, in_flight=LOGINS_AT_ONCE)
    base = settings.esia_url or settings.base_url
    env, headers = settings.environment, {"User-Agent": settings.user_agent}
    http = Http(Side.GOSUSLUGI, base, sockets(settings), gate, clock, complain, headers, env)
    return EsiaLogin(http, settings, signer_of(settings))


def _http(
    side: Side,
    system: SystemFile,
    settings: SystemSettings,
    transport: Transport | None,
    gate: CallLimits,
    clock: Clock,
    headers: dict[str, str],
) -> Http:
    complaint, env, envelope = system.errors.complaint, settings.environment, envelope_of(system)
    way = transport or sockets(settings)
    return Http(side, settings.base_url, way, gate, clock, complaint, headers, env, envelope)


def _login_header(system: SystemFile, settings: EmiasSettings) -> dict[str, str]:
    return {} if is_placed(system) else constant_header(system.login, settings)


def _headers(system: SystemFile, settings: SystemSettings, client: str) -> dict[str, str]:
    """What every call to the system carries."""
    names = {"api_key": settings.api_key, "client": client, "session": SESSION}
    return {
        "Accept": "application/json" if system.accepts == FORM else system.accepts,
        "User-Agent": settings.user_agent,
        **filled_all(system.headers, names),
    }


def sockets(settings: SystemSettings) -> AiohttpTransport:
    """Returns connections to a system, through the proxy of its settings."""
    from medmost.systems.http.aiohttp_transport import AiohttpTransport, way_of

    way = way_of(settings.proxy, settings.proxy_password, settings.ca)
    return AiohttpTransport(connections=settings.in_flight, connect=settings.connect, way=way)


def quick_sockets(settings: SystemSettings) -> Transport:
    """Returns the same for a few looks and logins, which are over before aiohttp is loaded."""
    if settings.proxy or settings.ca:
        return sockets(settings)
    return QuickTransport(partial(sockets, settings), connect=settings.connect)


def _keeper(side: Side, obtain: Obtain, vault: TokenVault, clock: Clock) -> TokenKeeper:
    name = f"{side.value}.token"
    return TokenKeeper(obtain, partial(vault.load, name), partial(vault.save, name), clock, vault.turn(name))
