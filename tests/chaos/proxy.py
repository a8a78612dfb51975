"""A TCP proxy that injects network faults between workers and their database or broker.

async with Proxy(at=5433, to=5432) as proxy:
    proxy.mode = "delay"        # Each chunk is delayed by 50–300 ms.
    proxy.mode = "half-open"    # Connections stay open, but no data is forwarded in either direction.
    proxy.mode = "drop"         # Existing and new connections are reset.
    proxy.reset()               # All connections are reset immediately (RST).
    proxy.mode = "well"
    async with proxy.away():    # Nothing listens on the port.
"""

import asyncio
import random
import socket
import struct
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from types import TracebackType
from typing import Literal

Mode = Literal["well", "delay", "drop", "half-open"]
DELAY_SECONDS = (0.05, 0.3)


class Proxy:
    """A proxy that forwards one loopback port to another, with the fault that `mode` selects."""

    def __init__(self, *, at: int, to: int, seed: int = 1) -> None:
        self.at = at
        self.to = to
        self.passed = 0
        """The number of connections accepted so far."""
        self.on_data: Callable[[bytes], None] | None = None
        """A callback that receives every chunk of data, in both directions."""
        self.rng = random.Random(seed)
        self.endpoints: set[_Endpoint] = set()
        self._mode: Mode = "well"
        self._server: asyncio.Server | None = None

    @property
    def mode(self) -> Mode:
        return self._mode

    @mode.setter
    def mode(self, new_mode: Mode) -> None:
        self._mode = new_mode
        if new_mode == "drop":
            self.reset()
        if new_mode != "half-open":
            for endpoint in self.endpoints:
                endpoint.flush()

    async def __aenter__(self) -> Proxy:
        await self._listen()
        return self

    async def _listen(self) -> None:
        loop = asyncio.get_running_loop()
        self._server = await loop.create_server(lambda: _Endpoint(self), "127.0.0.1", self.at)

    @asynccontextmanager
    async def away(self) -> AsyncIterator[None]:
        """Reset all connections and stop listening for the duration of the block."""
        assert self._server is not None
        self._server.close()
        self.reset()
        try:
            yield
        finally:
            await self._listen()

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        assert self._server is not None
        self._server.close()
        self.reset()

    def reset(self) -> None:
        """Abort every connection, so that both peers get an error instead of a normal close."""
        for endpoint in tuple(self.endpoints):
            endpoint.abort()


class _Endpoint(asyncio.Protocol):
    """One side of a proxied connection. `other` is the opposite side.

    Data is buffered until the opposite side is connected, and while the proxy is half-open.
    """

    def __init__(self, proxy: Proxy, other: _Endpoint | None = None) -> None:
        self._proxy = proxy
        self.other = other
        self._transport: asyncio.Transport | None = None
        self._buffer: list[bytes] = []
        self._connect_task: asyncio.Task[None] | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        self._proxy.endpoints.add(self)
        if self.other is not None:
            self.other.other = self
            self.other.flush()
        elif self._proxy.mode == "drop":
            self.abort()
        else:
            self._proxy.passed += 1
            self._connect_task = asyncio.get_running_loop().create_task(self._connect())

    async def _connect(self) -> None:
        try:
            await asyncio.get_running_loop().create_connection(
                lambda: _Endpoint(self._proxy, self), "127.0.0.1", self._proxy.to
            )
        except OSError:
            self.abort()

    def data_received(self, data: bytes) -> None:
        if self._proxy.on_data is not None:
            self._proxy.on_data(data)
        self._buffer.append(data)
        if self._proxy.mode == "delay":
            asyncio.get_running_loop().call_later(self._proxy.rng.uniform(*DELAY_SECONDS), self.flush)
        else:
            self.flush()

    def flush(self) -> None:
        """Forward the buffered data, unless the proxy is half-open or the other side is not connected."""
        if self.other is None or self.other._transport is None or self._proxy.mode == "half-open":
            return
        chunks = self._buffer
        self._buffer = []
        self.other._transport.writelines(chunks)

    def connection_lost(self, exc: Exception | None) -> None:
        self._proxy.endpoints.discard(self)
        if self.other is not None and self.other._transport is not None:
            self.flush()
            self.other._transport.close()

    def abort(self) -> None:
        if self._transport is not None:
            with suppress(OSError):
                sock: socket.socket = self._transport.get_extra_info("socket")
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            self._transport.abort()
