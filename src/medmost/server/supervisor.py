"""Report the process's state to its supervisor, and end a process whose event loop is frozen.

systemd receives the messages of sd_notify(3). A container runtime notices only an exit, so the process also
watches itself. Waiting and long work are not freezes, because they leave the event loop free.
"""

import asyncio
import faulthandler
import os
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Final

FROZEN_SECONDS = 60.0
"""The process exits if its event loop is blocked for this long."""
HEARTBEAT_SECONDS: Final = 5.0
_STDERR: Final = 2
_ready = False


def report_ready() -> None:
    """Report that the process accepts commands and requests, which lets `systemctl start` return."""
    global _ready  # noqa: PLW0603  # a process becomes ready once
    _ready = True
    _notify("READY=1\nSTATUS=running")


def report_waiting(code: str) -> None:
    """Show the error code of a missing dependency in `systemctl status`."""
    _notify(f"STATUS=waiting: {code}")


@asynccontextmanager
async def supervised() -> AsyncIterator[None]:
    """Send heartbeats from the running event loop for the duration of the block."""
    heartbeats = asyncio.create_task(_send_heartbeats())
    await asyncio.sleep(0)  # arm the timer before the block can freeze
    try:
        yield
    finally:
        heartbeats.cancel()
        faulthandler.cancel_dump_traceback_later()


async def _send_heartbeats() -> None:
    watchdog_seconds = int(os.environ.get("WATCHDOG_USEC") or 0) / 1e6
    # A longer `WatchdogSec` raises the limit. Exiting before systemd's deadline leaves the stack in the log.
    frozen_seconds = max(FROZEN_SECONDS, watchdog_seconds * 2 / 3)
    interval_seconds = min(HEARTBEAT_SECONDS, (watchdog_seconds or frozen_seconds) / 4)
    while True:
        # This timer runs in a C thread, so it also fires while a blocked call holds the interpreter lock.
        faulthandler.dump_traceback_later(frozen_seconds, exit=True, file=_STDERR)
        _notify("WATCHDOG=1")
        if not _ready:
            _notify(f"EXTEND_TIMEOUT_USEC={frozen_seconds * 1.5e6:.0f}")
        await asyncio.sleep(interval_seconds)


def _notify(message: str) -> None:
    address = os.environ.get("NOTIFY_SOCKET")
    if not address:
        return
    if address.startswith("@"):  # the abstract namespace
        address = "\0" + address[1:]
    with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as connection:
        connection.settimeout(1.0)
        connection.sendto(message.encode(), address)
