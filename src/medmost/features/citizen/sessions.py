"""Short-lived, in-memory sessions for the citizen's pages.

These sessions grant no access to the console. A session starts with the redirect to ЕСИА and gets a new ID
after login, which prevents session fixation. It expires after 15 minutes of inactivity or one hour in total.
A restart ends all sessions, so citizens must log in again.
"""

from __future__ import annotations

import secrets
import uuid
from collections import OrderedDict, deque
from typing import Final

import msgspec

from medmost.systems.gosuslugi.login import EsiaAccount

IDLE, WHOLE = 15 * 60.0, 60 * 60.0
"""The idle timeout and the maximum lifetime of a session, in seconds."""
MOST: Final = 5000
BEGINNINGS, BEGINNINGS_SECONDS = 300, 60.0
"""The global rate limit for starting a login, because each login requires a signature."""
REFUSALS, REFUSALS_SECONDS = 5, 3600.0
"""The rate limit for failed policy verifications per account, which prevents guessing."""


class Visit(msgspec.Struct, kw_only=True):
    """A browser session. `account` is None until ЕСИА has authenticated the user."""

    state: str  # the OAuth state that ЕСИА returns
    verifier: str  # PKCE
    back: str | None  # the validated Gosuslugi URL to return to
    lang: str
    began: float
    seen: float
    mark: str = ""  # the CSRF token for forms
    account: EsiaAccount | None = None


class Visits:
    """The session store. `now` is in seconds on any monotonic clock."""

    def __init__(self) -> None:
        self._visits: OrderedDict[str, Visit] = OrderedDict()
        self._login_times: deque[float] = deque()
        self._refusals: OrderedDict[str, deque[float]] = OrderedDict()

    def begin(self, back: str | None, lang: str, now: float) -> tuple[str, Visit] | None:
        """Create a session and return it with its cookie, or return None if the rate limit is reached."""
        if not _is_within_limit(self._login_times, BEGINNINGS, BEGINNINGS_SECONDS, now):
            return None
        self._login_times.append(now)
        visit = Visit(
            state=str(uuid.uuid4()),
            verifier=secrets.token_urlsafe(48),
            back=back,
            lang=lang,
            began=now,
            seen=now,
        )
        return self._put(visit), visit

    def find(self, cookie: str | None, now: float) -> Visit | None:
        visit = self._visits.get(cookie or "")
        if visit is None:
            return None
        if now - visit.seen > IDLE or now - visit.began > WHOLE:
            del self._visits[cookie or ""]
            return None
        visit.seen = now
        return visit

    def enter(self, cookie: str, account: EsiaAccount) -> str:
        """Attach the authenticated account to the session, and return a new cookie for it."""
        visit = self._visits.pop(cookie)
        visit.account, visit.mark, visit.state, visit.verifier = account, secrets.token_urlsafe(24), "", ""
        return self._put(visit)

    def leave(self, cookie: str | None) -> None:
        self._visits.pop(cookie or "", None)

    def may_try(self, account: str, now: float) -> bool:
        """Return whether the account has verification attempts left."""
        return _is_within_limit(self._refusals.get(account, deque()), REFUSALS, REFUSALS_SECONDS, now)

    def refused(self, account: str, now: float) -> None:
        self._refusals.setdefault(account, deque()).append(now)
        self._refusals.move_to_end(account)
        while len(self._refusals) > MOST:
            self._refusals.popitem(last=False)

    def _put(self, visit: Visit) -> str:
        """Store a session under a new cookie. If the store is full, evict anonymous sessions first."""
        cookie = secrets.token_urlsafe(32)
        self._visits[cookie] = visit
        while len(self._visits) > MOST:
            anonymous = (name for name, session in self._visits.items() if session.account is None)
            del self._visits[next(anonymous, next(iter(self._visits)))]
        return cookie


def _is_within_limit(times: deque[float], limit: int, seconds: float, now: float) -> bool:
    while times and now - times[0] >= seconds:
        times.popleft()
    return len(times) < limit
