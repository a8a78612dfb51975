"""A client for the control socket of a running medmost, located in the configuration directory.

The client is synchronous. Most commands only send one request, so they can avoid importing asyncio.
"""

import contextlib
import os
import socket
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any, BinaryIO

import orjson

from medmost.domain.errors import Fatal
from medmost.files.access import reason
from medmost.operations.progress import Progress, no_progress
from medmost.translation import gettext as _

if TYPE_CHECKING:
    from medmost.files.output import OutputFile

SOCKET = "medmost.sock"
MAX_SOCKET_PATH_BYTES = 107
"""Maximum length of a Unix socket path on Linux, in bytes."""
LINE_LIMIT = 64 * 1024 * 1024
CHUNK_BYTES = 1024 * 1024
PING = "ping"
"""A request that runs no operation."""
PING_SECONDS = 3.0


@contextlib.contextmanager
def short_socket_path(folder: Path) -> Iterator[Path]:
    """Yield a path to the control socket that is short enough and is valid until the block exits.

    A socket path is limited to 107 bytes, and a Cyrillic letter takes two. If the path is longer, the
    directory is accessed through an open file descriptor. The socket is in the same directory either way.
    """
    path = folder / SOCKET
    if len(os.fsencode(path)) <= MAX_SOCKET_PATH_BYTES:
        yield path
        return
    descriptor = os.open(folder, os.O_PATH | os.O_DIRECTORY)
    try:
        yield Path(f"/proc/self/fd/{descriptor}") / SOCKET
    finally:
        os.close(descriptor)


def message_line(message: dict[str, Any]) -> bytes:
    """Encode a message as one line of JSON.

    Raises:
        Fatal MM-CLI-SIZE: The message exceeds the receiver's size limit.
    """
    line = orjson.dumps(message)
    if len(line) > LINE_LIMIT:
        limit_mb = LINE_LIMIT // 1024**2
        raise Fatal(
            "MM-CLI-SIZE",
            _(
                t"the command or its response exceeds {limit_mb} MB: split the data into smaller parts, or "
                t"stop medmost and run the command again"
            ),
        )
    return line + b"\n"


def send_to_server(
    folder: Path,
    operation: str,
    args: dict[str, Any],
    progress: Progress,
    output: OutputFile | None = None,
    *,
    on_connect: Callable[[], None] | None = None,
    on_changed_files: Callable[[list[str]], None] | None = None,
    timeout: float | None = None,
) -> tuple[int, Any] | None:
    """Execute an operation in the running process and return its exit code and result.

    Return None if no process is listening on the socket. If `output` is set, this process receives and writes
    that file, because a sandboxed service sees another file system and has other permissions.
    `on_changed_files` receives the configuration files that have changed since the service loaded them.

    Raises:
        Fatal: The socket is not accessible, or the process returned an error or exited before responding.
    """
    request = message_line({"do": operation, "with": args, "output": output.field if output else None})
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        connection.settimeout(timeout)
        try:
            with short_socket_path(folder) as socket_path:
                connection.connect(str(socket_path))
        except FileNotFoundError, ConnectionRefusedError:
            return None
        except PermissionError as error:
            raise Fatal("MM-CLI-FILE", reason(folder / SOCKET, error, internal=True)) from error
        if on_connect is not None:
            on_connect()
        with contextlib.suppress(ConnectionError), connection.makefile("rb") as lines:
            connection.sendall(request)
            for line in lines:
                message = orjson.loads(line)
                if on_changed_files is not None and "changed_files" in message:
                    on_changed_files(message["changed_files"])
                if "progress" in message:
                    progress(*message["progress"])
                elif "file" in message and output is not None:
                    output.write(Path(args[output.field]), _chunks(lines, message["file"]))
                elif "error" in message:
                    raise Fatal(*message["error"])
                else:
                    return int(message["exit"]), message["result"]
    raise _server_gone()


def query_changed_files(folder: Path) -> list[str]:
    """Return the files that have changed since the service loaded them, or none if it does not respond."""
    changed: list[str] = []
    with contextlib.suppress(Fatal, OSError):
        send_to_server(folder, PING, {}, no_progress, on_changed_files=changed.extend, timeout=PING_SECONDS)
    return changed


def _chunks(stream: BinaryIO, size: int) -> Iterator[bytes]:
    """Yield the next `size` bytes. Raise `Fatal` if the stream ends earlier."""
    while size:
        chunk = stream.read(min(size, CHUNK_BYTES))
        if not chunk:
            raise _server_gone()
        size -= len(chunk)
        yield chunk


def _server_gone() -> Fatal:
    return Fatal(
        "MM-RUN-GONE", _("the running medmost stopped before the command finished: run the command again")
    )
