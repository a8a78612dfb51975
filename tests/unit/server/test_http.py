"""The console's listening socket."""

import asyncio
import socket

from medmost.server.http import _listen


async def test_body_does_not_wait_for_the_acknowledgment_of_its_headers() -> None:
    accepted = asyncio.Queue[asyncio.StreamWriter]()
    listener = _listen("127.0.0.1", 0)
    async with await asyncio.start_server(lambda _, writer: accepted.put_nowait(writer), sock=listener):
        _, client = await asyncio.open_connection(*listener.getsockname())
        server = await accepted.get()
        no_delay = server.get_extra_info("socket").getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)
        client.close()
        server.close()
    assert no_delay
