"""What the console asks of medmost: a few calls, so that it can be served and tested on its own."""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Protocol, TypeVar

from medmost.domain.kinds import Kind
from medmost.domain.record import Side
from medmost.i18n.names import Titles
from medmost.operations.base import Answer, Attention, Request
from medmost.systems.soap.envelope import HttpAnswer, IncomingCall

if TYPE_CHECKING:
    from medmost.auth.oidc import Provider
    from medmost.auth.sessions import Auth
    from medmost.features.citizen.service import Linking


T = TypeVar("T")


class Run(Protocol):
    async def __call__(self, request: Request[Answer]) -> Answer: ...


SoapDoor = Callable[[IncomingCall], Awaitable[HttpAnswer]]


"""Answers the calls of a SOAP service that asks medmost."""


@dataclass(frozen=True, kw_only=True)
class ConsolePorts:
    """`status` answers what `medmost status --json` prints. `hook` takes a webhook (headers in lower case)
    and answers its HTTP status.

    `ready` answers why medmost cannot do its work now, as sentences; empty: it can. `ready` and `attention`
    may be plain functions or coroutines. `support` is shown to users. `linking` is what the citizen's page
    does; without it the page says how to link otherwise. `gate` lets people in, `provider` is asked who
    somebody is where the organisation has one. `run` carries out a request (medmost/requests) and returns its
    answer, as a command does: pages have no second way in. `soap`: paths at which other systems call medmost,
    each with what answers there. `titles` of the kinds' own files name a kind that a deployment adds, `kinds`
    their fields.
    """

    status: Callable[[], Awaitable[dict[str, Any]]]
    hook: Callable[[Side, Mapping[str, str], bytes], Awaitable[int]]
    metrics: Callable[[], bytes]
    ready: Callable[[], list[str] | Awaitable[list[str]]]
    attention: Callable[[], list[Attention] | Awaitable[list[Attention]]]
    gate: Auth
    run: Run
    support: str = ""
    linking: Linking | None = None
    provider: Provider | None = None
    soap: Mapping[str, SoapDoor] = field(default_factory=dict)
    titles: Titles = field(default_factory=dict)
    kinds: Mapping[str, Kind] = field(default_factory=dict)


async def told(answer: T | Awaitable[T]) -> T:
    """The answer of a port that may be a coroutine."""
    return await answer if inspect.isawaitable(answer) else answer
