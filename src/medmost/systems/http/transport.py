"""One HTTP request, one answer: what carries calls to a system (`aiohttp_transport`, `quick_transport`).

Tests and the simulation put their own in its place.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Protocol

import msgspec

if TYPE_CHECKING:  # it loads aiohttp, which a quick command does without
    from medmost.systems.http.network_errors import Obstacle

LARGEST_BODY = 32 * 1024 * 1024
"""Bytes of one answer: a page of a thousand records is under 5 MB; anything above this is not a page."""


class HttpRequest(msgspec.Struct, frozen=True, kw_only=True):
    method: str
    url: str  # quoted
    headers: dict[str, str]
    body: bytes | None
    timeout: float  # seconds, for all of it


class HttpResponse(msgspec.Struct, frozen=True):
    status: int
    headers: Mapping[str, str]  # looked up without regard to case
    body: bytes


class NoAnswer(Exception):
    """No whole answer. `arrived` is False only where no connection was made. The text never holds data.

    `obstacle`: what is in the way, where more is known than that nobody answers.
    """

    def __init__(self, cause: str, *, arrived: bool, obstacle: Obstacle | None = None) -> None:
        super().__init__(cause)
        self.arrived = arrived
        self.obstacle = obstacle


class Transport(Protocol):
    async def __call__(self, request: HttpRequest) -> HttpResponse:
        """Raises NoAnswer and nothing else."""
        ...

    async def close(self) -> None: ...
