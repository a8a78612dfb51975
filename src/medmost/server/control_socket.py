"""The control socket through which commands reach the process that has the state database open.

It is a Unix socket with mode 0600 in the configuration directory. A request is one JSON line, ``{"do": name,
"with": {...}}``. The response is any number of ``{"progress": …}`` lines followed by one ``{"exit": n,
"result": …}`` or ``{"error": …}`` line. That line also has ``"changed_files"`` if the service must be
restarted to load them.

If the request has ``"output": field``, that argument is the path of a file that the client writes. Its
content precedes the last line, as ``{"file": size}`` and that many bytes.
"""

import asyncio
import contextlib
import os
import socket
import struct
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any

import orjson

from medmost import failures
from medmost.domain.errors import MedmostError
from medmost.files.access import to_file_error
from medmost.files.tempdir import PrivateDirectory
from medmost.operations.progress import Operate
from medmost.store.history.journal import CLI_UID
from medmost.terminal.control_client import (
    CHUNK_BYTES,
    LINE_LIMIT,
    PING,
    SOCKET,
    message_line,
    short_socket_path,
)

GRACE_SECONDS = 2.0
"""The grace period for commands at shutdown. A command that takes longer is canceled and must be rerun."""


@contextlib.asynccontextmanager
async def serve_control(
    folder: Path, operate: Operate, changed_files: Callable[[], list[str]] = list
) -> AsyncIterator[None]:
    """Serve the control socket for the duration of the block. No command is running after it exits."""
    path = folder / SOCKET
    path.unlink(missing_ok=True)
    running: set[asyncio.Task[Any]] = set()

    async def client(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        running.add(task)
        task.add_done_callback(running.discard)
        try:
            line = await reader.readline()
            if line:
                CLI_UID.set(_peer_uid(writer))
                await _respond(orjson.loads(line), writer, operate, await asyncio.to_thread(changed_files))
        except (ConnectionError, orjson.JSONDecodeError) as error:
            import structlog  # imported lazily because clients do not need it

            structlog.get_logger().warning(
                "control client disconnected or sent invalid JSON", error=type(error).__name__
            )
        finally:
            writer.close()
            with contextlib.suppress(OSError):
                await writer.wait_closed()

    with short_socket_path(folder) as socket_path:
        server = await asyncio.start_unix_server(client, path=str(socket_path), limit=LINE_LIMIT)
        path.chmod(0o600)
        try:
            yield
        finally:
            server.close()
            path.unlink(missing_ok=True)
            await _end(running)


def _peer_uid(writer: asyncio.StreamWriter) -> int | None:
    """Return the user ID of the connected process, as the kernel reports it."""
    if not hasattr(socket, "SO_PEERCRED"):  # available only on Linux
        return None
    credentials = writer.get_extra_info("socket").getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)
    _pid, uid, _gid = struct.unpack("iII", credentials)
    return int(uid)


async def _end(tasks: set[asyncio.Task[Any]]) -> None:
    """Wait briefly for running commands and cancel the rest, because the database is about to close."""
    if tasks:
        await asyncio.wait(tasks, timeout=GRACE_SECONDS)
    for task in tasks:
        task.cancel()
    if tasks:
        await asyncio.wait(tasks)


async def _respond(
    request: dict[str, Any], writer: asyncio.StreamWriter, operate: Operate, changed: list[str]
) -> None:
    notes = {"changed_files": changed} if changed else {}

    def send(line: dict[str, Any]) -> None:
        writer.write(message_line(line))

    def progress(what: str, done: int, total: int | None) -> None:
        send({"progress": [what, done, total]})

    try:
        async with _redirect_output(dict(request.get("with", {})), request.get("output"), writer) as args:
            name = str(request["do"])
            code, result = (0, {}) if name == PING else await operate(name, args, progress)
        if field := request.get("output"):  # the result must name the client's file
            result = {
                name: request["with"][field] if value == args[field] else value
                for name, value in result.items()
            }
        send({"exit": code, "result": result, **notes})
    except Exception as error:
        file_error = to_file_error(error) if isinstance(error, OSError) else None
        failure = file_error or failures.contained(error, "a command failed", operation=request.get("do"))
        send({"error": [failure.code, failure.ru, failure.en], **notes})
    await writer.drain()


@contextlib.asynccontextmanager
async def _redirect_output(
    args: dict[str, Any], field: str | None, writer: asyncio.StreamWriter
) -> AsyncIterator[dict[str, Any]]:
    """Yield the arguments with a temporary path in `field`, and then send that file to the client.

    A file is also sent if the operation fails after writing it, as an erasure can.
    """
    if not field:
        yield args
        return
    with PrivateDirectory() as directory:
        path = Path(directory, Path(args[field]).name)
        try:
            yield args | {field: str(path)}
        except MedmostError:
            await _send_file(path, writer)
            raise
        await _send_file(path, writer)


async def _send_file(path: Path, writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
        writer.write(message_line({"file": os.fstat(file.fileno()).st_size}))
        while chunk := await asyncio.to_thread(file.read, CHUNK_BYTES):
            writer.write(chunk)
            await writer.drain()
