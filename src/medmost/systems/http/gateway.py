"""Decide whether a rejection or an absence was reported by the system itself, and is therefore final.

During maintenance, a reverse proxy responds with 403, 404 or 405 on some or all routes. Such a response says
nothing about the requested record, so the request is retried.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager
from contextvars import ContextVar
from dataclasses import dataclass
from enum import Enum, auto
from http import HTTPStatus
from typing import Any

from medmost.domain.errors import MedmostError, Refused, Stale
from medmost.systems.error_mapping import RemoteError
from medmost.systems.http.calls import Call, SystemResponse
from medmost.systems.http.context_vars import set_temporarily
from medmost.systems.http.limits import request_deadline

GATEWAY_STATUSES = frozenset(range(400, 500)) - {401, 408, 425, 429} - {409, 412, 422, 423, 428}
"""Client errors, except those that are always retried and those that require knowledge of the record."""
_PHRASES = {status.value: status.phrase for status in HTTPStatus}
IN_HEALTH_CHECK: ContextVar[bool] = ContextVar("in_health_check", default=False)


def health_check() -> AbstractContextManager[None]:
    """Mark the requests in the block as a health check, which requests only a resource that must exist."""
    return set_temporarily(IN_HEALTH_CHECK, value=True)


class Sender(Enum):
    SYSTEM = auto()
    GATEWAY = auto()
    EITHER = auto()  # a bare status that the system file declares, which counts only if the route works


@dataclass(frozen=True)
class ErrorForm:
    """The form of a system's errors, according to the `errors` section of its file."""

    has_codes: bool
    strict: bool

    def sender(self, response: SystemResponse, body: Any, error: RemoteError, call: Call) -> Sender:
        """Classify a response with one of `GATEWAY_STATUSES`. `body` is None if it is not JSON."""
        status = response.status
        text = response.body.strip()
        if error.code not in (f"HTTP {status}", str(status), _PHRASES.get(status)):
            return Sender.SYSTEM
        if status == HTTPStatus.BAD_REQUEST and body is not None:  # invalid fields need no code
            return Sender.SYSTEM
        is_page = text.startswith(b"<")
        if call.operation == "auth":  # the endpoint must exist, but it can reject the credentials
            return Sender.SYSTEM if status in (400, 403) and not is_page else Sender.GATEWAY
        if status in call.ok and call.kind:  # web frameworks have a page for an unknown record
            is_declared = not (self.strict and is_page)
        elif status in call.ok:  # no other request can show that the route of a list works
            is_declared = not (text if self.strict else is_page)
        elif status == HTTPStatus.FORBIDDEN and error.means is None and not is_page:
            return Sender.SYSTEM  # denied access is reported and retried
        else:
            has_form = not self.has_codes or error.means is not None or error.code != f"HTTP {status}"
            is_declared = has_form and not (self.strict or is_page)
        return Sender.EITHER if is_declared else Sender.GATEWAY


class ApiCheck:
    """An on-demand health check. Concurrent callers share one request."""

    def __init__(self, probe: Callable[[], Awaitable[None]]) -> None:
        self._probe = probe
        self._lock = asyncio.Lock()
        self._started_count = self._last_finished = 0
        self._responded = False

    async def responds(self, until: float) -> bool:
        """Return whether the API responds to a health check that starts after this call, before `until`."""
        started_earlier = self._started_count
        async with self._lock:
            if self._last_finished <= started_earlier:
                self._started_count += 1
                self._responded = await self._run(until)
                self._last_finished = self._started_count
            return self._responded

    async def _run(self, until: float) -> bool:
        try:
            with health_check(), request_deadline(until):
                await self._probe()
        except MedmostError as error:
            return isinstance(error, Refused | Stale)  # only the system itself uses its error codes
        return True
