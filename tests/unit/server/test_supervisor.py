"""The supervisor receives heartbeats and readiness, and a frozen process exits."""

import asyncio
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from medmost.config.errors import SecretUnavailable
from medmost.server import recovering, supervisor
from medmost.translation import verbatim


@pytest.fixture
def systemd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[socket.socket]:
    """A notification socket with a short watchdog interval."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("NOTIFY_SOCKET", "notify")
    monkeypatch.setenv("WATCHDOG_USEC", "40000")
    monkeypatch.setattr(supervisor, "_ready", False)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listener:
        listener.bind("notify")
        listener.setblocking(False)
        yield listener


async def receive_until(systemd: socket.socket, text: str, count: int = 1) -> str:
    received = ""
    async with asyncio.timeout(30):
        while received.count(text) < count:
            received += (await asyncio.get_running_loop().sock_recv(systemd, 1000)).decode() + "\n"
    return received


async def test_waiting_for_a_secret_extends_the_start_and_is_not_readiness(
    systemd: socket.socket, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(recovering, "SECRET_SECONDS", 0)
    errors = [SecretUnavailable("MM-CFG-SECRET", verbatim("sealed"))]
    unsealed = threading.Event()
    stop = asyncio.Event()

    def load() -> None:
        if errors:
            raise errors.pop()
        unsealed.wait(30)

    async def main(_: object) -> None:
        supervisor.report_ready()
        await stop.wait()

    running = asyncio.create_task(recovering.run_supervised(load, main))
    starting = await receive_until(systemd, "STATUS=waiting: MM-CFG-SECRET")
    starting += await receive_until(systemd, "EXTEND_TIMEOUT_USEC=90000000", 3)
    unsealed.set()
    await receive_until(systemd, "READY=1")
    started = await receive_until(systemd, "WATCHDOG=1", 3)
    stop.set()
    await running
    assert "READY" not in starting
    assert "EXTEND" not in started


PROGRAM = """
import asyncio, re, time
from medmost.server import supervisor

async def main():
    supervisor.FROZEN_SECONDS = 2
    async with supervisor.supervised():
        await asyncio.to_thread(time.sleep, 3)
        print("long work is done", flush=True)
        re.match("(a+)+b", "a" * 100)  # never ends, and holds the interpreter lock

asyncio.run(main())
"""


@pytest.mark.slow
def test_frozen_loop_ends_the_process_but_long_work_does_not() -> None:
    result = subprocess.run(
        [sys.executable, "-c", PROGRAM], capture_output=True, text=True, timeout=60, check=False
    )
    assert (result.returncode, result.stdout) == (1, "long work is done\n")
    assert "in main" in result.stderr
