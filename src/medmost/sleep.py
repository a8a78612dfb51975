"""An interruptible pause for background loops."""

from __future__ import annotations

import asyncio
from contextlib import suppress


async def sleep_unless_stopped(stop: asyncio.Event, seconds: float) -> None:
    """Sleep for `seconds`, or until `stop` is set."""
    with suppress(TimeoutError):
        await asyncio.wait_for(stop.wait(), seconds)
