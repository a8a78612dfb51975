"""Asks the running medmost over the socket in its configuration folder.

Loads no event loop: most commands do nothing else.
"""

from __future__ import annotations

import contextlib
import os
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import orjson

from medmost.domain.errors import Fatal
from medmost.files.access import reason
from medmost.operations.progress import Progress

SOCKET = "medmost.sock"
LONGEST_PATH = 107
"""Bytes of a socket's path on Linux."""
LINE_LIMIT = 64 * 1024 * 1024


@contextlib.contextmanager
def way_to_socket(folder: Path) -> Iterator[Path]:
    """Gives a path of the socket that the system takes, for as long as the block runs.

    A socket's path has at most 107 bytes, a Russian letter takes two: a longer folder is reached through its
    open descriptor. The socket itself lies in the folder all the same.
    """
    path = folder / SOCKET
    if len(os.fsencode(path)) <= LONGEST_PATH:
        yield path
        return
    descriptor = os.open(folder, os.O_PATH | os.O_DIRECTORY)
    try:
        yield Path(f"/proc/self/fd/{descriptor}") / SOCKET
    finally:
        os.close(descriptor)


def message_line(message: dict[str, Any]) -> bytes:
    """Writes a message as a line. Raises Fatal MM-CLI-SIZE for one that the other end would not take."""
    line = orjson.dumps(message)
    if len(line) > LINE_LIMIT:
        most = LINE_LIMIT // 1024**2
        raise Fatal(
            "MM-CLI-SIZE",
            f"Команда или ответ на неё больше {most} МБ: передайте данные частями или остановите "
            "medmost и повторите",
            f"the command or its answer is over {most} MB: "
            "pass the data in parts, or stop medmost and repeat it",
        )
    return line + b"\n"


def ask(folder: Path, do: str, args: dict[str, Any], progress: Progress) -> tuple[int, Any] | None:
    """Asks the process that holds the state; None where there is none.

    Raises:
        Fatal: that process answered with an error, or went away in the middle.
    """
    question = message_line({"do": do, "with": args})
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        try:
            with way_to_socket(folder) as way:
                connection.connect(str(way))
        except (FileNotFoundError, ConnectionRefusedError):
            return None
        except PermissionError as error:
            raise Fatal("MM-CLI-FILE", *reason(folder / SOCKET, error, ours=True)) from error
        with contextlib.suppress(ConnectionError), connection.makefile("rb") as lines:
            connection.sendall(question)
            for line in lines:
                message = orjson.loads(line)
                if "progress" in message:
                    progress(*message["progress"])
                elif "error" in message:
                    raise Fatal(*message["error"])
                else:
                    return int(message["exit"]), message["result"]
    raise Fatal(
        "MM-RUN-GONE",
        "Работающий процесс medmost остановился, не закончив команду: повторите её",
        "the running medmost stopped before the command was done: repeat it",
    )
