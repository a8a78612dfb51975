"""Start medmost and the simulator quickly, by forking a server that has already loaded them.

Each program is a real process with its own ID, environment and session, and can be killed like any other.
The tests of startup itself run the installed `medmost` and `medmost-stand` executables instead.

    program = await start("medmost.cli.main", ["run"], environ, log, log)
    await program.wait()

The server is `prefork_server.py`. Shell scripts reach it through the executables in `launchers()`.
"""

import asyncio
import atexit
import os
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path

from support.e2e.prefork_client import SETUP_VARIABLE, request_fork
from support.paths import ROOT

EXECUTABLES = {"medmost": "medmost.cli.start", "medmost-stand": "medmost_stand.main"}


def setup(code: str) -> dict[str, str]:
    """Return the environment variable that makes a forked program execute `code` before it starts."""
    return {SETUP_VARIABLE: code}


class Program:
    """A forked process, with the part of the `asyncio.subprocess.Process` interface that tests use."""

    def __init__(self, pid: int, replies: socket.socket) -> None:
        self.pid = pid
        self.returncode: int | None = None
        self._replies = replies
        self._exited = asyncio.Event()
        self._loop = asyncio.get_running_loop()
        self._loop.add_reader(replies, self._read_exit_code)

    def _read_exit_code(self) -> None:
        """Store the exit code. As in `subprocess`, it is negative if a signal terminated the process."""
        self._loop.remove_reader(self._replies)
        with self._replies:
            self.returncode = int(self._replies.recv(16) or -signal.SIGKILL)
        self._exited.set()

    async def wait(self) -> int:
        await self._exited.wait()
        assert self.returncode is not None
        return self.returncode

    def send_signal(self, number: int) -> None:
        if self.returncode is None:
            with suppress(ProcessLookupError):  # it has exited, but its exit code has not been read yet
                os.kill(self.pid, number)

    def terminate(self) -> None:
        self.send_signal(signal.SIGTERM)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)


@cache
def server() -> socket.socket:
    """Start the server and return the socket for requests. The server exits when that socket is closed."""
    requests, server_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with server_end:
        command = [sys.executable, "-m", "support.e2e.prefork_server"]
        process = subprocess.Popen(command, stdin=server_end, cwd=ROOT / "tests", start_new_session=True)

    def stop() -> None:
        requests.shutdown(socket.SHUT_RDWR)  # shell scripts may have inherited the descriptor
        requests.close()
        process.wait()

    atexit.register(stop)
    return requests


async def start(
    module: str,
    arguments: Sequence[str],
    environ: Mapping[str, str],
    output: int,
    errors: int,
    stdin: int | None = None,
) -> Program:
    """Run `python -m MODULE ARGUMENTS` in the current directory, with the given file descriptors."""
    with open(os.devnull, "rb") as null:  # noqa: PTH123  # opening it does not block
        streams = [null.fileno() if stdin is None else stdin, output, errors]
        replies = request_fork(server(), module, list(arguments), dict(environ), streams)
    return Program(int(await asyncio.to_thread(replies.recv, 16)), replies)


@cache
def launchers() -> Path:
    """Return a directory for `PATH` whose `medmost` and `medmost-stand` start through the server.

    The shell that runs them must inherit the descriptor of `server()`.
    """
    folder = Path(tempfile.mkdtemp(prefix="launchers-"))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    client = Path(__file__).with_name("prefork_client.py")
    for name, module in EXECUTABLES.items():
        command = shlex.join([sys.executable, "-IS", str(client), str(server().fileno()), module])
        (folder / name).write_text(f'#!/bin/sh\nexec {command} "$@"\n')
        (folder / name).chmod(0o700)
    return folder
