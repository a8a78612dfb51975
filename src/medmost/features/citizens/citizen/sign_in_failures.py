"""Tell staff that citizens cannot sign in or link a policy. All processes share the counts.

Each type of failure has a route of its own, which stalls when enough different citizens have failed since the
last success. A type that also occurs in a healthy installation needs more of them.
"""

import zlib
from functools import partial
from typing import Final, NamedTuple

import msgspec
import structlog
from msgspec.structs import replace

from medmost.domain.errors import MedmostError, Refused, Unusable
from medmost.domain.routes import CARD_LOOKUP, MAX_COUNTED_FAILURES, SIGN_IN, Route, Streak
from medmost.store import settings
from medmost.store.database import Database
from medmost.store.history import streaks
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.translation import Message
from medmost.translation import gettext as _

log = structlog.get_logger("medmost.linking")
CITIZEN_CAUSES: Final = ("MM-LINK-DECLINED", "MM-LINK-UNTRUSTED", "MM-LINK-SESSION")
ABANDONED: Final = replace(SIGN_IN, address="abandoned")
"""A sign-in that ends with one of `CITIZEN_CAUSES`."""
MISSING_NAME: Final = replace(SIGN_IN, address="name")
MISMATCH: Final = replace(SIGN_IN, address="mismatch")
"""A card that may be the citizen's, but differs from the account or lacks a detail."""
WRONG_NUMBER: Final = replace(SIGN_IN, address="number")
"""A well-formed number that has no card in force, or another person's."""
NO_CONSENT_TEXT: Final = replace(SIGN_IN, address="consent")
"""A consent page that cannot be shown, for example after a faulty edit of its template."""
LINK_ROUTES: Final = (MISSING_NAME, CARD_LOOKUP, MISMATCH, WRONG_NUMBER)
MIN_CITIZENS: Final = {
    SIGN_IN: 3,
    MISSING_NAME: 3,
    CARD_LOOKUP: 3,
    NO_CONSENT_TEXT: 3,
    MISMATCH: 5,
    ABANDONED: 10,
    WRONG_NUMBER: 10,
}
"""The number of citizens who must fail before a route stalls."""
_HASH_RANGE: Final = 2**16
"""The range of an account's or browser's hash. It tells a few citizens apart, but identifies none."""


class Failure(NamedTuple):
    """The reason why a citizen was turned away. It contains no personal data, and is only for staff."""

    route: Route
    code: str
    reason: Message

    @classmethod
    def of(cls, route: Route, error: MedmostError) -> Failure:
        said = error.said if isinstance(error, Refused) else ""
        return cls(route, said if said.startswith("ESIA-") else error.code, _reason(error))


class SignInMonitor:
    """A counter of the citizens who have failed since the last success."""

    def __init__(self, database: Database, context: Context) -> None:
        self._database = database
        self._context = context

    async def record_error(self, error: MedmostError, account: str, browser: str) -> None:
        """Count a failed sign-in."""
        if not isinstance(error, Unusable):
            route = ABANDONED if error.code in CITIZEN_CAUSES else SIGN_IN
            await self.record_failure(Failure.of(route, error), account, browser)

    async def record_failure(self, failure: Failure, account: str, browser: str) -> None:
        """Count a failure, unless the account or the browser has failed already. Either may be empty."""
        citizen = self._hash(account) * _HASH_RANGE + self._hash(browser)
        change = partial(_count, failure=failure, citizen=citizen, now=self._context.clock.now())
        name = _reason_name(failure.route)
        reason = msgspec.json.encode(failure.reason).decode()

        def is_new(tx: Transaction) -> bool:
            streak = streaks.of_route(tx, failure.route)
            return change(streak) != streak or settings.setting(tx, name) != reason

        def store(tx: Transaction) -> None:
            streaks.update(tx, streaks.of_route(tx, failure.route), change)
            settings.set_setting(tx, name, reason)

        if await self._database.read(is_new):  # a visitor who reloads the page causes no writes
            await self._database.write(store)

    async def record_success(self, *routes: Route) -> None:
        for route in routes:
            await streaks.report(self._database, route, self._context.clock.now(), None)

    def _hash(self, value: str) -> int:
        """Return a short keyed hash, which is 0 only for an unknown value."""
        tag = self._context.cipher.tag("sign-in", value)
        return zlib.crc32(tag.encode()) % (_HASH_RANGE - 1) + 1 if value else 0


def ongoing_failures(tx: Transaction) -> list[Failure]:
    """Return the last failure of each stalled route.

    One failure is enough if the sign-in's settings can have caused it, so that their first test is explained.
    """
    failures = []
    for route in MIN_CITIZENS:
        streak = streaks.of_route(tx, route)
        if streak.failures >= (1 if route in (SIGN_IN, MISSING_NAME) else MAX_COUNTED_FAILURES):
            stored = settings.setting(tx, _reason_name(route))
            reason = msgspec.json.decode(stored, type=Message) if stored else _("see the log")
            failures.append(Failure(route, streak.code, reason))
    return failures


def log_failure(route: str, error: MedmostError) -> None:
    """Log why a citizen got an error page."""
    is_routine = error.code in (*CITIZEN_CAUSES, "MM-LINK-FORM")
    write = log.info if is_routine else log.warning
    write("citizen request failed", route=route, code=error.code, why=_reason(error).en)


def _count(streak: Streak, *, failure: Failure, citizen: int, now: float) -> Streak:
    """Add a failure. The streak's `pairs` are the citizens, as the hashes of an account and a browser."""
    hashes = divmod(citizen, _HASH_RANGE)
    is_known = any(
        own and own == other
        for earlier in streak.pairs
        for own, other in zip(hashes, divmod(earlier, _HASH_RANGE), strict=True)
    )
    failed = streak.failed(now, failure.code, None if is_known else citizen)
    has_enough = len(failed.pairs) >= MIN_CITIZENS[failure.route]
    return replace(failed, failures=MAX_COUNTED_FAILURES if has_enough else max(streak.failures, 1))


def _reason(error: MedmostError) -> Message:
    """Describe an error without a system's own text, which may contain a name."""
    if error.code == "MM-SYS-DENIED":
        return _("access is denied (status 401 or 403)")
    if isinstance(error, Refused) and error.code == "MM-LINK-TOKEN":
        return _(t"token validation failed: {error.reason}")
    return Message.of(error)


def _reason_name(route: Route) -> str:
    return f"sign_in.reason.{route.address}"
