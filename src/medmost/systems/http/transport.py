"""The transport interface, which sends one HTTP request and returns its response.

It is implemented by `aiohttp_transport`. Tests and the simulation provide their own implementations.
"""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Protocol

import msgspec

if TYPE_CHECKING:  # this module imports aiohttp, which short commands avoid
    from medmost.systems.http.network_errors import ConnectionProblem


class HttpRequest(msgspec.Struct, frozen=True, kw_only=True):
    method: str
    url: str  # already URL-encoded
    headers: dict[str, str]
    body: bytes | None
    timeout: float  # the total timeout in seconds
    # The number of objects and arrays that enclose a record in the response, if it contains records. An
    # oversized record is then replaced with a placeholder (`record_filter`).
    record_depth: int | None = None


class HttpResponse(msgspec.Struct, frozen=True):
    status: int
    headers: Mapping[str, str]  # case-insensitive
    body: bytes


class NoResponse(Exception):
    """No complete response was received. The message never contains request or response data.

    `arrived` is False only if no connection was established. `obstacle` is the diagnosed cause, if known.
    """

    def __init__(self, cause: str, *, arrived: bool, obstacle: ConnectionProblem | None = None) -> None:
        super().__init__(cause)
        self.arrived = arrived
        self.obstacle = obstacle

    @property
    def is_timeout(self) -> bool:
        return "timeout" in str(self).lower()


class ResponseTooLarge(NoResponse):
    """The response exceeds `MAX_RESPONSE_BYTES`. `size` is a lower bound on its size in bytes."""

    def __init__(self, size: int) -> None:
        super().__init__("body too large", arrived=True)
        self.size = size


class Transport(Protocol):
    async def __call__(self, request: HttpRequest) -> HttpResponse:
        """Send the request and return the response. The only exception raised is `NoResponse`."""
        ...

    async def close(self) -> None: ...
