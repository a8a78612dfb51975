"""Tell staff that citizens are being turned away. All processes share one count of failed sign-ins."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from typing import Final

import structlog

from medmost.domain import routes
from medmost.domain.errors import MedmostError, Refused
from medmost.features.citizens.citizen.gateway_claims import GatewayRejection
from medmost.store import settings
from medmost.store.database import Database
from medmost.store.history import streaks
from medmost.store.transaction import Transaction

log = structlog.get_logger("medmost.linking")
CITIZEN_CAUSES: Final = ("MM-LINK-DECLINED", "MM-LINK-UNTRUSTED")
_MISSING_CLAIMS: Final = "sign_in.missing_claims"


class SignInMonitor:
    """A counter of the successes and failures of the sign-in route."""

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
                await streaks.report(self._database, routes.SIGN_IN, self._now(), _cause(error))
                await self._store_claims(error.claims if isinstance(error, GatewayRejection) else ())
            raise

    async def record_success(self) -> None:
        await streaks.report(self._database, routes.SIGN_IN, self._now(), None)
        await self._store_claims(())

    async def _store_claims(self, claims: Sequence[str]) -> None:
        names = ", ".join(claims)
        if await self._database.read(missing_claims) != names:
            await self._database.write(lambda tx: settings.set_setting(tx, _MISSING_CLAIMS, names))


def missing_claims(tx: Transaction) -> str:
    """Return the names of the claims that the last failed sign-in lacked, unless one has succeeded since."""
    return settings.setting(tx, _MISSING_CLAIMS) or ""


def ongoing_cause(tx: Transaction) -> str | None:
    """Return the error code of the last sign-in if several in a row have failed."""
    streak = streaks.of_route(tx, routes.SIGN_IN)
    return streak.code if streak.failures >= routes.MAX_COUNTED_FAILURES else None


def log_failure(route: str, error: MedmostError) -> None:
    """Log why a citizen got an error page. A system's own text is omitted, because it may contain a name."""
    why = "access is denied" if error.code == "MM-SYS-DENIED" else error.en
    if isinstance(error, Refused) and error.code == "MM-LINK-TOKEN":
        why = f"token validation failed: {error.reason}"
    is_routine = error.code in (*CITIZEN_CAUSES, "MM-LINK-SESSION", "MM-LINK-FORM")
    write = log.info if is_routine else log.warning
    write("citizen request failed", route=route, code=error.code, why=why)


def _cause(error: MedmostError) -> str:
    return error.said if isinstance(error, Refused) and error.said.startswith("ESIA-") else error.code
