"""Programs of ours that start a second sooner: forked from a process that has read their modules already.

Each is a process of its own, with its own number, environment, session and end, and can be killed like any
other; only reading the modules and the shipped mappings is done once for a whole test session. What is told
about starting by name stays with the tests that start `medmost` and `medmost-stand` as files.

    program = await start("medmost.cli.main", ["run"], environ, log, log)
    await program.wait()
"""

from __future__ import annotations

import asyncio
import atexit
import gc
import importlib
import os
import pkgutil
import selectors
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path

import orjson

PACKAGES = ("medmost", "medmost_stand")
READ_LATE = ("pydantic.type_adapter", "pydantic.functional_validators")
"""What typer reads with its first command."""
LONGEST = 1 << 17
"""Bytes of a request: arguments and environment."""


# ---------------------------------------------------------------- at the side of the tests
class Program:
    """What was started; answers as `asyncio.subprocess.Process` does, for what tests ask of it."""

    def __init__(self, pid: int, told: socket.socket) -> None:
        self.pid = pid
        self.returncode: int | None = None
        self._told, self._ended = told, asyncio.Event()
        self._loop = asyncio.get_running_loop()
        self._loop.add_reader(told, self._hear)

    def _hear(self) -> None:
        """Its exit code, as `subprocess` has it: minus the signal's number where one ended it."""
        self._loop.remove_reader(self._told)
        with self._told:
            self.returncode = int(self._told.recv(16) or -signal.SIGKILL)
        self._ended.set()

    async def wait(self) -> int:
        await self._ended.wait()
        assert self.returncode is not None
        return self.returncode

    def send_signal(self, number: int) -> None:
        if self.returncode is None:
            os.kill(self.pid, number)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)


@cache
def _parent() -> socket.socket:
    """Starts the process that forks; it ends with this one, which alone holds the other end."""
    here, there = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with there:
        process = subprocess.Popen([sys.executable, __file__], stdin=there, start_new_session=True)

    def end() -> None:
        here.close()
        process.wait()

    atexit.register(end)
    return here


async def start(
    module: str, arguments: Sequence[str], environ: Mapping[str, str], output: int, errors: int
) -> Program:
    """Runs `python -m MODULE ARGUMENTS` in the folder where the test stands.

    `output` and `errors` are open files' numbers.
    """
    here, there = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with there:
        request = {
            "module": module,
            "arguments": list(arguments),
            "environ": dict(environ),
            "folder": str(Path.cwd()),
        }
        asked = orjson.dumps(request)
        socket.send_fds(_parent(), [asked], [output, errors, there.fileno()])
    pid = int(await asyncio.to_thread(here.recv, 16))
    return Program(pid, here)


# ---------------------------------------------------------------- the process that forks
def _read_modules() -> None:
    for name in PACKAGES:
        for found in pkgutil.walk_packages(importlib.import_module(name).__path__, f"{name}."):
            if not found.name.endswith("__main__") and ".migrations." not in found.name:
                importlib.import_module(found.name)
    for name in READ_LATE:
        importlib.import_module(name)
    sys.modules["medmost.mapping"].load_mappings()
    gc.collect()
    gc.freeze()


def _serve(control: socket.socket) -> tuple[dict[str, object], list[int]] | None:
    """Forks for each request and tells of each end.

    Returns in a child with what it is to be; here with the session.
    """
    children: dict[int, tuple[int, socket.socket]] = {}
    with selectors.DefaultSelector() as waiting:
        waiting.register(control, selectors.EVENT_READ)
        while True:
            for key, _ in waiting.select():
                if key.fileobj is not control:
                    pid, told = children.pop(key.fd)
                    waiting.unregister(key.fd)
                    os.close(key.fd)
                    with told:
                        _tell(told, os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
                    continue
                asked, files, _, _ = socket.recv_fds(control, LONGEST, 3)
                if not asked:
                    return None
                told = socket.socket(fileno=files.pop())
                pid = os.fork()
                if pid == 0:
                    for number in children:
                        os.close(number)
                    control.close()
                    told.close()
                    return orjson.loads(asked), files
                for number in files:
                    os.close(number)
                ended = os.pidfd_open(pid)
                children[ended] = (pid, told)
                waiting.register(ended, selectors.EVENT_READ)
                _tell(told, pid)


def _tell(told: socket.socket, number: int) -> None:
    try:
        told.send(str(number).encode())
    except BrokenPipeError:  # the test that asked has ended before its program
        return


def _become(
    module: str, arguments: list[str], environ: dict[str, str], folder: str, files: list[int]
) -> None:
    os.setsid()
    os.chdir(folder)
    for number, place in zip([os.open(os.devnull, os.O_RDONLY), *files], range(3), strict=True):
        os.dup2(number, place)
        os.close(number)
    os.environ.clear()
    os.environ.update(environ)
    sys.stdout = open(1, "w", encoding="utf-8", buffering=1, closefd=False)  # noqa: SIM115 - as long as the process
    sys.stderr = open(2, "w", encoding="utf-8", buffering=1, closefd=False)  # noqa: SIM115
    sys.argv = [module, *arguments]
    try:
        sys.modules[module].main()
    except SystemExit as ended:
        _leave(ended.code)
    _leave(None)


def _leave(code: object) -> None:
    """Ends as Python does, except that nothing is taken apart: with all these modules that takes 0.2 s."""
    if isinstance(code, str):
        print(code, file=sys.stderr)  # noqa: T201 - as `sys.exit` does
    threading._shutdown()  # type: ignore[attr-defined]  # waits for threads, as the interpreter's end
    atexit._run_exitfuncs()
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(code if isinstance(code, int) else int(code is not None))


if __name__ == "__main__":
    sys.path.remove(str(Path(__file__).resolve().parent))  # `warm`'s own folder holds names of its own
    _read_modules()
    control = socket.socket(fileno=os.dup(0))
    told = _serve(control)
    if told is not None:
        _become(**told[0], files=told[1])
