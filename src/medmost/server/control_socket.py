"""One process holds an SQLite state; the others talk to it over a unix socket in the
configuration folder (0600).

A request is one JSON line ``{"do": name, "with": {...}}``; the answer is any number of ``{"progress":
…}`` lines and one ``{"exit": n, "result": …}``.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import orjson

from medmost.domain.errors import MedmostError
from medmost.files.access import unusable
from medmost.operations.progress import Operate
from medmost.terminal.control_client import LINE_LIMIT, SOCKET, message_line, way_to_socket

LAST_SECONDS = 2.0


"""So long a command may take to end once the process does; a longer one has to be repeated."""


@contextlib.asynccontextmanager
async def serve_control(folder: Path, operate: Operate) -> AsyncIterator[None]:
    """Serves the socket while the block runs. When it has ended, no command is under way any more."""
    path = folder / SOCKET
    path.unlink(missing_ok=True)
    under_way: set[asyncio.Task[Any]] = set()

    async def client(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        under_way.add(task)
        task.add_done_callback(under_way.discard)
        try:
            line = await reader.readline()
            if line:
                await _answer(orjson.loads(line), writer, operate)
        except (ConnectionError, orjson.JSONDecodeError) as error:
            import structlog  # who only asks need not load it

            structlog.get_logger().warning("control client went away", error=type(error).__name__)
        finally:
            writer.close()
            with contextlib.suppress(OSError):
                await writer.wait_closed()

    with way_to_socket(folder) as way:
        server = await asyncio.start_unix_server(client, path=str(way), limit=LINE_LIMIT)
        path.chmod(0o600)
        try:
            yield
        finally:
            server.close()
            path.unlink(missing_ok=True)
            await _end(under_way)


async def _end(tasks: set[asyncio.Task[Any]]) -> None:
    """Whoever comes now finds the state closed: nobody may be left."""
    if tasks:
        await asyncio.wait(tasks, timeout=LAST_SECONDS)
    for task in tasks:
        task.cancel()
    if tasks:
        await asyncio.wait(tasks)


async def _answer(request: dict[str, Any], writer: asyncio.StreamWriter, operate: Operate) -> None:
    def say(line: dict[str, Any]) -> None:
        writer.write(message_line(line))

    def progress(what: str, done: int, total: int | None) -> None:
        say({"progress": [what, done, total]})

    try:
        code, result = await operate(str(request["do"]), dict(request.get("with", {})), progress)
        say({"exit": code, "result": result})
    except MedmostError as error:
        say({"error": [error.code, error.ru, error.en]})
    except OSError as error:
        trouble = unusable(error)
        if trouble is None:
            raise
        say({"error": [trouble.code, trouble.ru, trouble.en]})
    await writer.drain()
