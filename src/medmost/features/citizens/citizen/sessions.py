"""Short-lived, in-memory sessions for the citizen's pages.

These sessions grant no access to the console. A session starts with the redirect to ЕСИА and gets a new ID
after login, which prevents session fixation. It expires after 15 minutes of inactivity or one hour in total.
A restart ends all sessions, so citizens must log in again. One process must serve all of `/link`.
"""

import secrets
import uuid
from collections import OrderedDict, deque
from typing import Final

import msgspec

from medmost.systems.gosuslugi.login import EsiaAccount
from medmost.systems.gosuslugi.policy_holders import EsiaPolicyHolder

IDLE_SECONDS = 15 * 60.0
LIFETIME_SECONDS = 60 * 60.0
"""The idle timeout and the maximum lifetime of a session, in seconds."""
RETRY_SECONDS: Final = 300.0
"""How long a declined login can be retried without the logout of ЕСИА or the gateway."""
MAX_SESSIONS: Final = 5000
MAX_LOGINS = 300
LOGIN_WINDOW_SECONDS = 60.0
"""The global rate limit for starting a login, because each login requires a signature."""


class Action(msgspec.Struct, frozen=True):
    """What a citizen has done. `id` is that of the link or of the report."""

    name: str  # a key of `DONE_LABELS`
    holder: EsiaPolicyHolder
    target: int | str
    id: int


class CitizenSession(msgspec.Struct, kw_only=True):
    """A browser session. `account` is None until ЕСИА has authenticated the user."""

    state: str  # the OAuth state that ЕСИА returns
    verifier: str  # PKCE
    back: str | None  # the validated Gosuslugi URL to return to
    lang: str
    started_at: float
    last_seen_at: float
    mark: str = ""  # the CSRF token for forms
    account: EsiaAccount | None = None
    last_action: Action | None = None
    browser: str = ""  # a random ID, with which the failures of one browser count once
    subject: str = ""  # the account's ID at the gateway, which is known even if the account is rejected
    logged_out_at: float | None = None  # the logout that the sign-in must follow
    declined_at: float | None = None  # set while the login can be retried without a logout
    id_token: str = ""  # for the gateway's logout only; it is never logged


class CitizenSessions:
    """The session store. `now` is in seconds on any monotonic clock."""

    def __init__(self) -> None:
        self._sessions: OrderedDict[str, CitizenSession] = OrderedDict()
        self._login_times: deque[float] = deque()

    def start(
        self, back: str | None, lang: str, now: float, browser: str = ""
    ) -> tuple[str, CitizenSession] | None:
        """Create a session and return it with its cookie, or return None if the rate limit is reached."""
        if not _is_within_limit(self._login_times, MAX_LOGINS, LOGIN_WINDOW_SECONDS, now):
            return None
        self._login_times.append(now)
        session = CitizenSession(
            state=str(uuid.uuid4()),
            verifier=secrets.token_urlsafe(48),
            back=back,
            lang=lang,
            started_at=now,
            last_seen_at=now,
            browser=browser,
        )
        return self._put(session), session

    def find(self, cookie: str | None, now: float) -> CitizenSession | None:
        """Return a session in force. An idle one loses its account, but keeps the ID token for a logout."""
        session = self._sessions.get(cookie or "")
        if session is None:
            return None
        if now - session.started_at > LIFETIME_SECONDS:
            self.end(cookie)
            return None
        if now - session.last_seen_at > IDLE_SECONDS:
            session.account = None
            session.state = ""
            return None
        session.last_seen_at = now
        return session

    def sign_in(self, cookie: str, account: EsiaAccount) -> str:
        """Attach the authenticated account to the session, and return a new cookie for it."""
        session = self._sessions.pop(cookie)
        session.account = account
        session.mark = secrets.token_urlsafe(24)
        session.state = ""
        session.verifier = ""
        return self._put(session)

    def take_declined(self, cookie: str | None, now: float) -> CitizenSession | None:
        """Return a session whose login has just been declined. Each one is returned only once."""
        session = self._sessions.get(cookie or "")
        if session is None or session.declined_at is None:
            return None
        declined_at, session.declined_at = session.declined_at, None
        return session if now - declined_at <= RETRY_SECONDS else None

    def end(self, cookie: str | None) -> None:
        self._sessions.pop(cookie or "", None)

    def id_token(self, cookie: str | None) -> str:
        session = self._sessions.get(cookie or "")
        return session.id_token if session is not None else ""

    def _put(self, session: CitizenSession) -> str:
        """Store a session under a new cookie. If the store is full, evict anonymous sessions first."""
        cookie = secrets.token_urlsafe(32)
        self._sessions[cookie] = session
        while len(self._sessions) > MAX_SESSIONS:
            anonymous = (name for name, session in self._sessions.items() if session.account is None)
            del self._sessions[next(anonymous, next(iter(self._sessions)))]
        return cookie


def _is_within_limit(times: deque[float], limit: int, seconds: float, now: float) -> bool:
    while times and now - times[0] >= seconds:
        times.popleft()
    return len(times) < limit
