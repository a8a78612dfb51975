"""The time of the last successful exchange with each federal service, which all processes share."""

from typing import Final

from medmost.store import settings
from medmost.store.database import Database
from medmost.store.transaction import Transaction

PRECISION_SECONDS: Final = 60.0
"""A success within this time of the stored one is not written, so that workers rarely lock the same row."""
_PREFIX: Final = "last_success."


def last(tx: Transaction, service: str) -> float | None:
    value = settings.setting(tx, _PREFIX + service)
    return float(value) if value else None


def _is_recent(tx: Transaction, service: str, now: float) -> bool:
    stored = last(tx, service)
    return stored is not None and abs(now - stored) < PRECISION_SECONDS


def add(tx: Transaction, service: str, now: float) -> None:
    if not _is_recent(tx, service, now):
        settings.set_setting(tx, _PREFIX + service, str(now))


async def report(database: Database, service: str, now: float) -> None:
    """Like `add`, but start a write transaction only if the time changes."""
    if not await database.read(lambda tx: _is_recent(tx, service, now)):
        await database.write(lambda tx: add(tx, service, now))
