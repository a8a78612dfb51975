"""Checks for certificate expiry and free disk space, which API calls do not reveal, and the heartbeat."""

from datetime import datetime
from typing import Final

import aiohttp
import structlog

from medmost.crypto.tls import default_https_context
from medmost.features.daily_work.notifications.state import Event

log = structlog.get_logger("medmost.notify")
GIGABYTE: Final = 1_000_000_000
EXPIRY_THRESHOLDS: Final = (
    (1, "MM-CERTIFICATE-DAY"),
    (7, "MM-CERTIFICATE-WEEK"),
    (30, "MM-CERTIFICATE-MONTH"),
)
"""Certificate expiry thresholds in days, most severe first."""
TIMEOUT_SECONDS: Final = 10.0


def certificate_events(days: int | None, system: str, at: datetime) -> list[Event]:
    """Return events that start the most severe applicable warning and end those that do not apply.

    Return no events if the number of days until expiry is unknown.
    """
    if days is None:
        return []
    reached = next((code for limit, code in EXPIRY_THRESHOLDS if days <= limit), None)
    cleared = [code for limit, code in EXPIRY_THRESHOLDS if days > limit]
    events = [Event(kind="certificate-ok", at=at, system=system, code=code) for code in cleared]
    return events + ([Event(kind="certificate", at=at, system=system, code=reached)] if reached else [])


def disk_event(free_bytes: int, min_gigabytes: float, at: datetime) -> Event:
    """Return the event that starts or ends the warning about low disk space."""
    low = free_bytes < min_gigabytes * GIGABYTE
    return Event(kind="disk" if low else "disk-ok", at=at, system="", code="MM-DISK-LOW")


async def send_heartbeat_request(url: str) -> bool:
    """Send a heartbeat, and return whether the request succeeded.

    `url` belongs to an external monitor, such as healthchecks.io, which raises an alert if heartbeats stop.
    """
    timeout = aiohttp.ClientTimeout(total=TIMEOUT_SECONDS)
    try:
        async with (
            aiohttp.ClientSession(timeout=timeout) as session,
            session.get(url, ssl=default_https_context()) as response,
        ):
            succeeded = response.status < 400
    except (aiohttp.ClientError, TimeoutError, OSError) as error:
        log.warning("heartbeat request failed", why=type(error).__name__)
        return False
    if not succeeded:
        log.warning("heartbeat request failed", status=response.status)
    return succeeded
