"""Distinguish a system's own rejections from those of a gateway that cannot reach the system.

During a deployment, a reverse proxy or an application server often responds to every request with 404, and a
maintenance page responds to every write with 405. Such a response says nothing about the requested record.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager
from contextvars import ContextVar
from http import HTTPStatus
from typing import Any

from medmost.domain.errors import MedmostError, Refused, Stale
from medmost.systems.http.context_vars import set_temporarily
from medmost.systems.http.limits import request_deadline

GATEWAY_STATUSES = frozenset({400, 404, 405, 410, 421})
IN_HEALTH_CHECK: ContextVar[bool] = ContextVar("in_health_check", default=False)


def health_check() -> AbstractContextManager[None]:
    """Mark the requests in the block as a health check, which requests only a resource that must exist."""
    return set_temporarily(IN_HEALTH_CHECK, value=True)


def may_be_from_gateway(status: int, body: Any, code: str) -> bool:
    """Return whether a response with one of `GATEWAY_STATUSES` lacks any sign that the system produced it.

    `body` is None if it is not JSON. `code` is the error code that the system's error parser found in it.
    """
    if status == HTTPStatus.BAD_REQUEST:  # a JSON body describes invalid fields, even without a code
        return body is None
    return code in (f"HTTP {status}", str(status), HTTPStatus(status).phrase)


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
