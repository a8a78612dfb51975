"""Tell staff that citizens are being turned away. All processes share one count of failed sign-ins."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import partial
from typing import Final

import structlog

from medmost.domain.errors import MedmostError, Refused
from medmost.domain.record import Side
from medmost.store import settings
from medmost.store.database import Database
from medmost.store.history import events
from medmost.store.transaction import Transaction

log = structlog.get_logger("medmost.linking")
FAILURES_TO_NOTIFY: Final = 3
CITIZEN_CAUSES: Final = ("MM-LINK-DECLINED", "MM-LINK-UNTRUSTED")
_COUNT: Final = "failed sign-ins"
_CAUSE: Final = "failed sign-ins cause"


class SignInMonitor:
    """A counter that opens an incident after consecutive failures, and closes it at the next success."""

    def __init__(self, database: Database, now: Callable[[], float]) -> None:
        self._database = database
        self._now = now

    @asynccontextmanager
    async def counting_failures(self) -> AsyncIterator[None]:
        """Count an error in the block, unless the citizen caused it."""
        try:
            yield
        except MedmostError as error:
            if error.code not in CITIZEN_CAUSES:
                await self._database.write(partial(self._add_failure, cause=_cause(error)))
            raise

    async def record_success(self) -> None:
        if await self._database.read(_failure_count):
            await self._database.write(self._reset)

    def _add_failure(self, tx: Transaction, cause: str) -> None:
        count = _failure_count(tx) + 1
        settings.set_setting(tx, _COUNT, str(count))
        settings.set_setting(tx, _CAUSE, cause)
        if count == FAILURES_TO_NOTIFY:
            events.add_event(tx, self._now(), "sign-in", system=Side.GOSUSLUGI.value, kind="", code=cause)

    def _reset(self, tx: Transaction) -> None:
        if ongoing_cause(tx):
            events.add_event(tx, self._now(), "sign-in-ok", system=Side.GOSUSLUGI.value, kind="", code="")
        settings.set_setting(tx, _COUNT, "0")


def ongoing_cause(tx: Transaction) -> str | None:
    """Return the error code of the last sign-in if an incident is open."""
    return settings.setting(tx, _CAUSE) if _failure_count(tx) >= FAILURES_TO_NOTIFY else None


def log_failure(route: str, error: MedmostError) -> None:
    """Log why a citizen got an error page. A system's own text is omitted, because it may contain a name."""
    why = "access is denied" if error.code == "MM-SYS-DENIED" else error.en
    if isinstance(error, Refused) and error.code == "MM-LINK-TOKEN":
        why = f"token validation failed: {error.reason}"
    is_routine = error.code in (*CITIZEN_CAUSES, "MM-LINK-SESSION", "MM-LINK-FORM")
    write = log.info if is_routine else log.warning
    write("citizen request failed", route=route, code=error.code, why=why)


def _failure_count(tx: Transaction) -> int:
    return int(settings.setting(tx, _COUNT) or 0)


def _cause(error: MedmostError) -> str:
    return error.said if isinstance(error, Refused) and error.said.startswith("ESIA-") else error.code
