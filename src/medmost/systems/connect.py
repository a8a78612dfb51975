"""Build the clients for both systems from their settings."""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from medmost.domain.record import Side
from medmost.systems.adapter.auth import (
    Obtain,
    constant_header,
    is_placed,
    obtain_for,
    token_header,
    uses_session,
)
from medmost.systems.adapter.body_errors import envelope_of
from medmost.systems.adapter.custom_class import connect_by_class
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.adapter.kind_router import client_class
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.adapter.templates import filled_all
from medmost.systems.adapter.url_overrides import with_set_paths
from medmost.systems.clock import Clock, MachineClock
from medmost.systems.contract import KnownRecords, System, no_records
from medmost.systems.gosuslugi.esia import ExtAppToken
from medmost.systems.gosuslugi.system import Gosuslugi
from medmost.systems.http.client import FORM_CONTENT_TYPE, TOKEN_PLACEHOLDER, HttpClient
from medmost.systems.http.limits import CallLimits
from medmost.systems.http.tokens import TokenManager, TokenVault
from medmost.systems.http.transport import Transport
from medmost.systems.settings import EmiasSettings, GosuslugiSettings, SystemSettings
from medmost.systems.signing.signer import signer_from_settings
from medmost.systems.signing.turns import Urgency

if TYPE_CHECKING:  # these modules are slow to import and not always needed
    from medmost.systems.gosuslugi.events import StatusEvents
    from medmost.systems.gosuslugi.login import EsiaLogin
    from medmost.systems.http.aiohttp_transport import AiohttpTransport

RESERVED_BOOKING_SLOTS = 2
"""The number of concurrent request slots reserved for citizens, if they book visits through medmost."""
LOGINS_PER_MINUTE = 1200
MAX_CONCURRENT_LOGINS = 8
ProcessCount = Callable[[], int]
"""A callback that returns the number of processes sharing a system's rate limit."""

SecretsCallback = Callable[[GosuslugiSettings, EmiasSettings], None]
"""A callback that receives the new settings after a secret has changed."""


def single_process() -> int:
    """Return 1, the process count if no other process shares the rate limit."""
    return 1


async def connect(
    gosuslugi: GosuslugiSettings,
    emias: EmiasSettings,
    vault: TokenVault,
    *,
    clock: Clock | None = None,
    transports: dict[Side, Transport] | None = None,
    process_count: ProcessCount = single_process,
    files: Mapping[Side, SystemFile] | None = None,
    known: KnownRecords = no_records,
    events: StatusEvents | None = None,
    renewals: list[SecretsCallback] | None = None,
) -> dict[Side, System]:
    """Create the clients for both systems. No network connection is opened yet.

    Args:
        process_count: Returns the number of processes that share the rate limits.
        files: The system definition for each side. The default is the built-in definition of that side.
        known: Looks up the record versions that are already stored.
        events: Sends the status updates of requests, if they do not use the exchange API.
        renewals: A list that receives the callbacks to invoke when secrets change. A system implemented by a
            custom class does not add one.

    Raises:
        Fatal: MM-SYS-SIGNER if the signing key is unusable.
    """
    reserved_slots = RESERVED_BOOKING_SLOTS if gosuslugi.channels.get("visit") == "fer" else 0
    clock = clock or MachineClock()
    transport_overrides = transports or {}
    definitions = files or {}
    g = Side.GOSUSLUGI
    e = Side.EMIAS
    custom_classes = {side: file.python for side, file in definitions.items() if file.python}
    return {
        g: connect_by_class(custom_classes[g], gosuslugi, clock)
        if g in custom_classes
        else connect_gosuslugi(
            gosuslugi,
            vault,
            clock,
            transport=transport_overrides.get(g),
            process_count=process_count,
            system=definitions.get(g),
            known=known,
            events=events,
            renewals=renewals,
        ),
        e: connect_by_class(custom_classes[e], emias, clock)
        if e in custom_classes
        else connect_emias(
            emias,
            vault,
            clock,
            transport=transport_overrides.get(e),
            process_count=process_count,
            system=definitions.get(e),
            reserved_slots=reserved_slots,
            renewals=renewals,
        ),
    }


def connect_gosuslugi(
    settings: GosuslugiSettings,
    vault: TokenVault,
    clock: Clock,
    *,
    transport: Transport | None = None,
    process_count: ProcessCount = single_process,
    system: SystemFile | None = None,
    known: KnownRecords = no_records,
    events: StatusEvents | None = None,
    renewals: list[SecretsCallback] | None = None,
) -> System:
    """Create the Gosuslugi client. `system` defines the exchange API and defaults to the built-in file."""
    side = Side.GOSUSLUGI
    system = with_set_paths(system or shipped("gosuslugi"), settings)
    limits = CallLimits(
        side,
        clock,
        per_minute=settings.per_minute,
        in_flight=settings.in_flight,
        per_operation={"orders": settings.orders_per_minute},
        process_count=process_count,
    )
    http = _create_client(
        side,
        system,
        settings,
        transport=transport,
        limits=limits,
        clock=clock,
        headers=_default_headers(system, settings, settings.client),
    )
    signer = signer_from_settings(settings, Urgency.SIGN_IN)
    tokens = None
    if system.login.by == "esia":
        token_path = system.login.at or settings.token_path
        tokens = _create_token_keeper(
            side, ExtAppToken(http, settings, signer, token_path).obtain, vault, clock
        )
        http.set_token_source(tokens, system.login.header)

    def renew(new_settings: GosuslugiSettings, _: EmiasSettings) -> None:
        http.set_headers(_default_headers(system, new_settings, new_settings.client))
        if tokens is not None:
            tokens.renew_secrets(ExtAppToken(http, new_settings, signer, token_path).obtain)

    if renewals is not None:
        renewals.append(renew)
    exchange = client_class(system)(http, system, settings, tokens, signer)
    return Gosuslugi(http, settings, exchange, known, events) if system.wrapped else exchange


def connect_emias(
    settings: EmiasSettings,
    vault: TokenVault,
    clock: Clock,
    *,
    transport: Transport | None = None,
    process_count: ProcessCount = single_process,
    system: SystemFile | None = None,
    reserved_slots: int = 0,
    renewals: list[SecretsCallback] | None = None,
) -> DeclarativeSystem:
    """Create the client for the EMIAS side.

    Args:
        system: The definition of the system on this side. The default is the built-in EMIAS definition.
        reserved_slots: The number of request slots reserved for interactive calls. See `CallLimits`.
    """
    side = Side.EMIAS
    system = with_set_paths(system or shipped("emias"), settings)
    limits = CallLimits(
        side,
        clock,
        per_minute=settings.per_minute,
        in_flight=settings.in_flight,
        process_count=process_count,
        reserved_slots=reserved_slots,
    )
    headers = _default_headers(system, settings, settings.client_id) | _login_header(system, settings)
    http = _create_client(
        side, system, settings, transport=transport, limits=limits, clock=clock, headers=headers
    )
    if system.environment == "not shown" and settings.environment == "stand":
        http.environment = "stand"  # configuration validation has ensured that the address is local
    obtain = obtain_for(system, http, settings)
    tokens = None if obtain is None else _create_token_keeper(side, obtain, vault, clock)
    if tokens is not None:
        http.set_token_source(tokens, token_header(system.login), placed=uses_session(system))

    def renew(_: GosuslugiSettings, new_settings: EmiasSettings) -> None:
        http.set_headers(
            _default_headers(system, new_settings, new_settings.client_id)
            | _login_header(system, new_settings)
        )
        new_obtain = obtain_for(system, http, new_settings)
        if tokens is not None and new_obtain is not None:
            tokens.renew_secrets(new_obtain)

    if renewals is not None:
        renewals.append(renew)
    if system.fhir is None and system.system != "fhir-r4":  # copies of the earlier file have no `fhir`
        return client_class(system)(http, system, settings, tokens)
    from medmost.systems.fhir.system import FhirSystem  # only needed for FHIR servers

    return FhirSystem(http, system, settings, tokens)


def connect_login(
    settings: GosuslugiSettings,
    clock: Clock | None = None,
    *,
    certificates: Sequence[bytes] = (),
    vault: TokenVault | None = None,
) -> EsiaLogin:
    """Create the ЕСИА client for citizen logins.

    It has its own connections and rate limits, so logins and synchronization never block each other.
    """
    from medmost.systems.gosuslugi.login import EsiaLogin, parse_esia_error

    clock = clock or MachineClock()
    limits = CallLimits(Side.GOSUSLUGI, clock, per_minute=LOGINS_PER_MINUTE, in_flight=MAX_CONCURRENT_LOGINS)
    base = settings.esia_url or settings.base_url
    env = settings.environment
    headers = {"User-Agent": settings.user_agent}
    http = HttpClient(
        Side.GOSUSLUGI,
        base,
        create_transport(settings),
        limits=limits,
        clock=clock,
        parse_error=parse_esia_error,
        headers=headers,
        environment=env,
    )
    signer = signer_from_settings(settings, Urgency.SIGN_IN)
    return EsiaLogin(http, settings, signer, certificates=certificates, vault=vault)


def _create_client(
    side: Side,
    system: SystemFile,
    settings: SystemSettings,
    *,
    transport: Transport | None,
    limits: CallLimits,
    clock: Clock,
    headers: dict[str, str],
) -> HttpClient:
    parse_error = system.errors.parse_rejection
    env = settings.environment
    envelope = envelope_of(system)
    http_transport = transport or create_transport(settings)
    return HttpClient(
        side,
        settings.base_url,
        http_transport,
        limits=limits,
        clock=clock,
        parse_error=parse_error,
        headers=headers,
        environment=env,
        response_rules=envelope,
        timeout_seconds=settings.deadline,
    )


def _login_header(system: SystemFile, settings: EmiasSettings) -> dict[str, str]:
    return {} if is_placed(system) else constant_header(system.login, settings)


def _default_headers(system: SystemFile, settings: SystemSettings, client: str) -> dict[str, str]:
    """Return the headers that are sent with every request to the system."""
    placeholders = {"api_key": settings.api_key, "client": client, "session": TOKEN_PLACEHOLDER}
    return {
        "Accept": "application/json" if system.accepts == FORM_CONTENT_TYPE else system.accepts,
        "User-Agent": settings.user_agent,
        **filled_all(system.headers, placeholders),
    }


def create_transport(settings: SystemSettings) -> AiohttpTransport:
    """Create the transport for a system, using the proxy and the TLS options from its settings."""
    from medmost.systems.http.aiohttp_transport import AiohttpTransport, system_connection_options

    options = system_connection_options(settings, settings.proxy, settings.proxy_password)
    return AiohttpTransport(connections=settings.in_flight, connect=settings.connect, options=options)


def _create_token_keeper(side: Side, obtain: Obtain, vault: TokenVault, clock: Clock) -> TokenManager:
    name = f"{side.value}.token"
    return TokenManager(
        obtain, partial(vault.load, name), partial(vault.save, name), clock, vault.renewal_lease(name)
    )
