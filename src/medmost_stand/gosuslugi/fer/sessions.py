"""Booking sessions. A session associates a `Session_ID` with a patient until it expires."""

import uuid
from dataclasses import dataclass

from medmost_stand.clock import OffsetClock
from medmost_stand.data.schema import Body

SESSION_LIFETIME_SECONDS = 15 * 60  # assumed, because the real session lifetime is not published
CLEANUP_THRESHOLD = 10_000


class FerError(Exception):
    """An error response. The codes are the hub's, except for the simulator's own `SIM_` codes."""

    def __init__(self, code: str, text: str) -> None:
        super().__init__(text)
        self.code = code
        self.text = text


NO_DATA = "NO_DATA_FOUND"
NO_PATIENT = "PATIENT_NOT_FOUND"
NO_BOOKING = "RECORD_NOT_FOUND"
TIMED_OUT = "SESSION_TIMED_OUT"
TIME_IS_BUSY = "APPOINT_TIME_IS_BUSY"
UNSUPPORTED = "UNDEFINED_ERROR"


@dataclass(frozen=True, slots=True)
class BookingSession:
    policy: Body
    patient_id: str
    until: float


class BookingSessions:
    """Sessions by `Session_ID`. The client chooses the ID, and `GetPatientInfo` starts the session."""

    def __init__(self, clock: OffsetClock) -> None:
        self._clock = clock
        self._sessions: dict[str, BookingSession] = {}

    def start(self, session_id: str, policy: Body) -> BookingSession:
        now = self._clock.seconds()
        if len(self._sessions) >= CLEANUP_THRESHOLD:
            self._sessions = {key: session for key, session in self._sessions.items() if session.until > now}
        session = BookingSession(policy, str(uuid.uuid4()), now + SESSION_LIFETIME_SECONDS)
        self._sessions[session_id] = session
        return session

    def of(self, session_id: str) -> BookingSession:
        """Return a session. Raise FerError (`TIMED_OUT`) if it has expired or does not exist."""
        session = self.known(session_id)
        if session is None:
            raise FerError(TIMED_OUT, "Сессия не найдена или истекла: начните с GetPatientInfo")
        return session

    def known(self, session_id: str) -> BookingSession | None:
        """Return a session, or None if it has expired or does not exist."""
        session = self._sessions.get(session_id)
        return session if session is not None and session.until > self._clock.seconds() else None
