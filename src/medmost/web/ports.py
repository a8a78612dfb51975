"""The interface between the console and the rest of medmost. It lets the console run and be tested alone."""

import inspect
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

from medmost.domain.kinds import Kind
from medmost.domain.record import Side
from medmost.i18n.names import Titles
from medmost.operations.base import Attention, Request, WriteOperation
from medmost.operations.conditions import Conditions
from medmost.operations.effects import Effect
from medmost.operations.results import Coverage
from medmost.systems.soap.envelope import IncomingCall, SoapResponse
from medmost.web.proxies import LOOPBACK

if TYPE_CHECKING:
    from medmost.auth.oidc import Provider
    from medmost.auth.sessions import Auth
    from medmost.features.citizens.citizen.service import CitizenService
    from medmost.operations.results import DisconnectedClinics
from medmost.features.daily_work.status.schemas import Status


class OperationRunner(Protocol):
    async def __call__[ResponseT](self, request: Request[ResponseT]) -> ResponseT: ...


SoapHandler = Callable[[IncomingCall], Awaitable[SoapResponse]]
"""A handler for incoming calls to a SOAP service that medmost provides."""


async def _no_conditions() -> Conditions:
    return Conditions()


async def _no_effects(requests: Sequence[WriteOperation[Any]]) -> list[Effect | None]:
    return [Effect() for __ in requests]


async def _all_connected() -> DisconnectedClinics | None:
    return None


@dataclass(frozen=True, kw_only=True)
class ConsolePorts:
    """The dependencies of the console.

    Attributes:
        status: Returns the status for pages, without the references of held records.
        receive_webhook: Handles a webhook and returns the HTTP status. Header names must be lowercase.
        metrics: Returns the Prometheus metrics.
        ready: Returns the reasons why medmost is not ready, or an empty list. May be sync or async.
        attention: Returns the pauses, pending approvals, incomplete consents and failing lists. May be sync
            or async.
        conditions: Returns the data for the banners and the menu. It is called for every page.
        coverage: Returns the number of records that linked citizens can see, and why they cannot see others.
        disconnected: Returns the totals for the clinics that are not connected, if there are any.
        auth: The authentication service.
        run: Executes an operation and returns its result. Pages use the same operations as commands.
        effects: Returns what each operation would do now, or None if it would be refused.
        support: Support information displayed to users.
        linking: The service behind the citizen's page. If None, the page explains other ways to link.
        provider: The organization's OpenID provider, if one is configured.
        soap: Handlers for incoming SOAP calls, by path.
        trusted_proxies: The peers whose `X-Forwarded-For` header is trusted.
        titles: Titles of the kinds that a deployment adds, from their definition files.
        kinds: Kind definitions, which provide the titles of fields.
        plugin_script: The place for the script of CryptoPro's browser plug-in. The file may not exist.
    """

    status: Callable[[], Awaitable[Status]]
    receive_webhook: Callable[[Side, Mapping[str, str], bytes], Awaitable[int]]
    metrics: Callable[[], bytes]
    ready: Callable[[], list[str] | Awaitable[list[str]]]
    attention: Callable[[], list[Attention] | Awaitable[list[Attention]]]
    auth: Auth
    run: OperationRunner
    effects: Callable[[Sequence[WriteOperation[Any]]], Awaitable[list[Effect | None]]] = _no_effects
    conditions: Callable[[], Awaitable[Conditions]] = _no_conditions
    coverage: Callable[[], Coverage | Awaitable[Coverage]] = Coverage
    disconnected: Callable[[], Awaitable[DisconnectedClinics | None]] = _all_connected
    support: str = ""
    linking: CitizenService | None = None
    provider: Provider | None = None
    soap: Mapping[str, SoapHandler] = field(default_factory=dict)
    trusted_proxies: Sequence[str] = LOOPBACK
    titles: Titles = field(default_factory=dict)
    kinds: Mapping[str, Kind] = field(default_factory=dict)
    plugin_script: Path | None = None

    async def effect(self, request: WriteOperation[Any]) -> Effect | None:
        """Return what one operation would do now, or None if it would be refused."""
        return (await self.effects([request]))[0]


async def maybe_await[T](result: T | Awaitable[T]) -> T:
    """Return the result of a port that may be sync or async, awaiting it if necessary."""
    return await result if inspect.isawaitable(result) else result
