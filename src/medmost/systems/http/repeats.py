"""Decide whether and when a failed request is sent again (rule: repeat-the-request)."""

import math
from collections.abc import Callable
from contextlib import AbstractContextManager
from contextvars import ContextVar
from dataclasses import dataclass
from enum import Enum, auto
from functools import cache
from typing import Final, Literal

from medmost.domain.errors import Transient
from medmost.domain.traffic.throttle import OVERLOAD_SECONDS
from medmost.systems.error_mapping import TimedOut
from medmost.systems.http.calls import Call
from medmost.systems.http.context_vars import set_temporarily
from medmost.systems.http.limits import PURPOSE, TASK_DEADLINE, is_quick_read
from medmost.systems.http.pacing import current_caller

FIRST_DELAY_SECONDS: Final = 0.05
MAX_DELAY_SECONDS: Final = 10.0
MAX_FAILURES = 7
"""The attempts after errors that load does not explain. Their delays add up to three seconds."""
MAX_TIMEOUTS: Final = 2
"""A delivery would lose its other lookups, so it gives up only if nothing was served for so many timeouts."""
MAX_IMMEDIATE_REPEATS: Final = 2
MAX_REJECTIONS = 24
MAX_WAIT_SECONDS = 150.0
"""The longest total delay of one request. It outlasts two windows of a per-minute rate limit."""
MAX_YIELD_SECONDS: Final = 1800.0
"""The same for a read while throttled deliveries, which go first, keep using up the rate limit."""
MAX_OUTAGE_WAIT_SECONDS: Final = 4.0
"""The same if the system may be down, so that `Retry-After` does not delay the report of an outage."""
MAX_REMEMBERED: Final = 10_000
_WAITING: ContextVar[Literal["user", "webhook"] | None] = ContextVar("waiting", default=None)
_IS_IMMEDIATE: ContextVar[bool] = ContextVar("is_immediate", default=False)
_ON_ERROR: ContextVar[Callable[[], None]] = ContextVar("on_error", default=lambda: None)


def on_first_error(callback: Callable[[], None]) -> AbstractContextManager[None]:
    """Call `callback` once if the block repeats a request after an error that may be an outage."""
    call_once: Callable[[], None] = cache(callback)
    return set_temporarily(_ON_ERROR, call_once)


def report_error() -> None:
    _ON_ERROR.get()()


def without_repeats(waiting: Literal["user", "webhook"] = "user") -> AbstractContextManager[None]:
    """Send the block's requests once and within their original deadline, because their caller is waiting."""
    return set_temporarily(_WAITING, waiting)


def immediate_repeats() -> AbstractContextManager[None]:
    """Repeat the block's reads after a server error even if a user is waiting, but without a delay."""
    return set_temporarily(_IS_IMMEDIATE, True)


def is_awaited(call: Call) -> bool:
    return _WAITING.get() is not None or goes_first(call)


def goes_first(call: Call) -> bool:
    """Return whether a request passes the queue of a throttled system. Webhooks are too many for that."""
    return _WAITING.get() == "user" or PURPOSE.get() == "interactive" or call.operation == "auth"


class Failure(Enum):
    """The cause of a failed attempt."""

    OTHER = auto()  # left to the caller, such as status 500, an open circuit breaker or a missing token
    OWN_LIMIT = auto()  # not sent, because of medmost's own limits
    PAUSED = auto()  # not sent, because another request got status 429
    RATE_LIMITED = auto()  # status 429
    OVERLOADED = auto()  # status 503 that load explains
    BRIEF = auto()  # status 502, another 503, or a broken connection
    TIMEOUT = auto()


_RATE_LIMITED: Final = (Failure.RATE_LIMITED, Failure.PAUSED)


@dataclass
class Attempts:
    """The attempts at one request. `timeout_seconds` is None if the request cannot wait for a repeat."""

    started_at: float
    timeout_seconds: float | None
    failure: Failure = Failure.OTHER
    is_repeat: bool = False
    was_guarded_again: bool = False
    is_counted: bool = False  # see `Ticket.is_counted`
    errors: int = 0
    timeouts: int = 0
    rejections: int = 0
    immediate_repeats: int = 0
    delivery_responses: int = 0  # the system's count at the last attempt
    waited_seconds: float = 0.0


class Repeats:
    """The policy for one system.

    If a request uses up its attempts, repeats stop for that request, for its route and for the system, each
    until its next success. An outage or a failing record therefore costs the delays only once.
    """

    def __init__(self) -> None:
        self._exhausted: set[int] = set()
        self._delivery_responses = 0  # those that a rate limit has delayed
        self._rejected_since = math.inf  # the first status 429 since the last success

    def record_success(self, call: Call) -> None:
        caller = current_caller()
        self._delivery_responses += caller.delivery is not None and caller.has_waited
        if call.operation != "auth":
            self._rejected_since = math.inf
        if self._exhausted:
            self._exhausted -= _scopes(call)

    def delay(
        self, call: Call, attempts: Attempts, error: Transient, *, now: float, served_at: float
    ) -> float | None:
        """Count a failed attempt, and return the seconds until the next one, or None to give up.

        `served_at` is the time at which the system last served any request.
        """
        failure = attempts.failure
        if attempts.timeout_seconds is None or not _is_repeatable(call, failure):
            return _immediate_delay(call, attempts, error)
        is_delivery = current_caller().delivery is not None
        is_hanging = failure is Failure.TIMEOUT and now - served_at >= MAX_TIMEOUTS * attempts.timeout_seconds
        if is_delivery and is_hanging:  # it must free its slot
            return None
        if failure is Failure.RATE_LIMITED:
            self._rejected_since = min(self._rejected_since, now)
            if now - self._rejected_since > MAX_WAIT_SECONDS:  # a quota is used up
                return None
        was_sent = failure not in (Failure.OWN_LIMIT, Failure.PAUSED)
        is_error = failure in (Failure.BRIEF, Failure.TIMEOUT)
        if was_sent and not attempts.is_repeat and not self._exhausted.isdisjoint(_scopes(call)):
            return None
        self._excuse_wait(attempts, now)
        attempts.is_repeat |= was_sent
        attempts.errors += is_error
        attempts.timeouts += failure is Failure.TIMEOUT and not is_delivery
        attempts.rejections += not is_error and failure is not Failure.PAUSED
        seconds = max(_backoff(attempts, is_error=is_error), error.retry_after or 0.0)
        attempts.waited_seconds += seconds
        has_waited_long = attempts.waited_seconds > attempts.timeout_seconds
        must_return_to_outbox = has_waited_long and _yields_to_outbox(call, failure)
        if must_return_to_outbox or now + seconds >= TASK_DEADLINE.get():
            return None
        may_be_down = is_error and now - served_at >= OVERLOAD_SECONDS
        has_attempts = attempts.errors < MAX_FAILURES and attempts.rejections < MAX_REJECTIONS
        has_time = attempts.waited_seconds <= MAX_WAIT_SECONDS
        delays_report = may_be_down and (error.retry_after or 0.0) * attempts.errors > MAX_OUTAGE_WAIT_SECONDS
        if has_attempts and has_time and attempts.timeouts < MAX_TIMEOUTS and not delays_report:
            return seconds
        if attempts.is_repeat:
            if len(self._exhausted) > MAX_REMEMBERED:
                self._exhausted.clear()
            self._exhausted |= _scopes(call)
        return None

    def _excuse_wait(self, attempts: Attempts, now: float) -> None:
        """Restart a read's counts if deliveries have used the rate limit since its last attempt."""
        was_overtaken = attempts.delivery_responses != self._delivery_responses
        attempts.delivery_responses = self._delivery_responses
        is_limited = attempts.failure in (*_RATE_LIMITED, Failure.OWN_LIMIT)
        is_waiting_read = current_caller().delivery is None and is_limited
        if was_overtaken and is_waiting_read and now - attempts.started_at < MAX_YIELD_SECONDS:
            attempts.rejections = 0
            attempts.waited_seconds = 0.0


def keeps_lookups(call: Call) -> bool:
    """Return whether a delivery has started a chain of lookups, and so waits for a rate limit's next window.

    Otherwise, the first lookups of a backlog would use up every window.
    """
    caller = current_caller()
    lookups = caller.response_count + (call.operation != "write")
    return caller.delivery is not None and lookups > 1


def _yields_to_outbox(call: Call, failure: Failure) -> bool:
    """Return whether a long wait ends the attempt at a delivery."""
    return current_caller().delivery is not None and not (failure in _RATE_LIMITED and keeps_lookups(call))


def _is_repeatable(call: Call, failure: Failure) -> bool:
    """Return whether a request may be sent again. Only status 429 proves that a write had no effect."""
    is_delivery = current_caller().delivery is not None
    if call.operation == "write":
        return is_delivery and failure in _RATE_LIMITED
    if is_quick_read() and call.operation != "auth":  # it must not add to the system's load
        return failure is Failure.BRIEF
    if failure is Failure.TIMEOUT:  # a page gets smaller instead
        return not call.is_page
    if failure is Failure.OWN_LIMIT:
        return not is_delivery
    return failure is not Failure.OTHER


def _immediate_delay(call: Call, attempts: Attempts, error: Transient) -> float | None:
    """Count a repeat and return 0 if `immediate_repeats` applies to a failure. Otherwise, return None."""
    is_enabled = _IS_IMMEDIATE.get() and call.operation not in ("write", "auth")
    has_failed = error.code in ("MM-SYS-DOWN", "MM-SYS-LOST")
    is_brief = has_failed and not isinstance(error, TimedOut) and not error.retry_after
    if not (is_enabled and is_brief) or attempts.immediate_repeats == MAX_IMMEDIATE_REPEATS:
        return None
    attempts.immediate_repeats += 1
    attempts.is_repeat = True
    return 0.0


def _backoff(attempts: Attempts, *, is_error: bool) -> float:
    if attempts.failure is Failure.PAUSED:
        return FIRST_DELAY_SECONDS
    count = attempts.errors if is_error else attempts.rejections
    return min(FIRST_DELAY_SECONDS * 2.0 ** (count - 1), MAX_DELAY_SECONDS)


def _scopes(call: Call) -> set[int]:
    """Return the keys of a request's operation class, of its route and of the request itself."""
    return {hash(call.operation), hash((call.method, call.route)), request_key(call)}


def request_key(call: Call) -> int:
    return hash((call.method, call.path, call.body))
