"""Estimate the request rate and the concurrency that a system accepts (rule: ask-for-less).

Nothing is limited until the system rejects a request with status 429 or 503. If it had more requests in
flight than it has recently accepted, the concurrency is limited. Other rejections limit the rate, but only if
they are too frequent to be chance. Such a limit doubles every few seconds, unless more rejections confirm it.
Successes and time raise both limits until they are gone.

A limit that accepts no request is closed. It gets one request at a time, because it may count rejections too.
"""

import math
from collections import deque
from dataclasses import dataclass
from typing import Final

SAMPLE_SECONDS: Final = 1.0
MAX_SAMPLE_SECONDS: Final = 60.0
MIN_REJECTIONS: Final = 3
MIN_OVERLOAD_REJECTIONS: Final = 5
CHANCE_SHARE: Final = 0.2
"""The share of rejections that an unreliable system may have at any rate."""
DOUBLING_SECONDS: Final = 3.0
MIN_CLEAN_SAMPLE: Final = 5
MIN_MIXED_SAMPLE: Final = 12
MIN_TOLERANCE: Final = 0.1
MAX_TOLERANCE: Final = 0.45
"""The bounds of the share of rejections that is left to retries. It rises if a lower rate does not help."""
MIN_RATE: Final = 0.4
DECREASE: Final = 0.9
FIRST_INCREASE: Final = 0.02
MAX_INCREASES: Final = 12
MAX_STEP_SECONDS: Final = 30.0
"""The longest wait before one more concurrent request is tried."""
LIMIT_SECONDS: Final = 120.0
"""How long a limit lasts without another rejection that confirms it."""
OVERLOAD_SECONDS: Final = 3.0
"""An overloaded system accepts some request within this time. Otherwise, it is down."""
BROKEN_ROUTE_REJECTIONS: Final = 5


@dataclass(eq=False, slots=True)
class Ticket:
    """A request that was sent. `accepted_peers` counts the earlier ones that were accepted in its flight."""

    route: str
    sent_at: float
    is_counted: bool  # this or an earlier attempt has counted toward a lower rate
    request: int = 0  # a key that all attempts at one request share
    accepted_peers: int = 0
    is_rejected: bool = False
    is_outdated: bool = False  # the rate was lowered after it was sent


@dataclass
class _Sample:
    """The responses since the last decision about the rate."""

    started_at: float = -math.inf
    accepted: int = 0
    rejected: int = 0
    concurrency: int = 0  # the most requests that the system has served at once
    is_explicit: bool = False  # a rejection had status 429
    rejected_again: int = 0  # further attempts at the rejected requests

    @property
    def shows_overload(self) -> bool:
        """Whether the rejections exceed `CHANCE_SHARE` by more than two standard deviations."""
        rejections = self.rejected + self.rejected_again
        size = self.accepted + rejections
        is_significant = rejections >= max(MIN_OVERLOAD_REJECTIONS, CHANCE_SHARE * size + math.sqrt(size))
        return is_significant and self.rejected >= MIN_REJECTIONS


class Throttle:
    """The limits of one system. `now` is a monotonic time in seconds."""

    def __init__(self) -> None:
        self.in_flight: list[Ticket] = []
        self.accepted_at = -math.inf
        self._recent: deque[Ticket] = deque()
        self._rejected_routes: dict[str, tuple[float, int]] = {}  # since when, and how often in a row
        self._broken_routes: set[str] = set()
        self._limited_requests: set[int] = set()  # some that got status 429 since the last success
        self._limited_at = -math.inf
        self.reset()

    def reset(self) -> None:
        """Remove both limits, because the rejections had another cause than load."""
        self._sample = _Sample()
        self._previous = _Sample()
        self._tolerance = MIN_TOLERANCE
        self._rate = math.inf
        self._lowered_at = -math.inf
        self._increases = 0
        self._is_confirmed = False
        self._concurrency = 0
        self._capped_at = -math.inf
        self._step_seconds = 1.0

    def rate(self, now: float) -> float:
        """Return the permitted requests per second."""
        age = now - self._lowered_at
        if self._is_confirmed:
            return self._rate if age < LIMIT_SECONDS else math.inf
        return self._rate * 2.0 ** int(age / DOUBLING_SECONDS) if age < MAX_STEP_SECONDS else math.inf

    def concurrency(self, now: float) -> float:
        """Return the permitted requests in flight. It grows with time, because some of them may hang."""
        if self.is_closed(now):
            return 1
        age = now - self._capped_at
        return self._concurrency + age // self._step_seconds if age < LIMIT_SECONDS else math.inf

    def is_limited(self, now: float) -> bool:
        return now - self._capped_at < LIMIT_SECONDS or self.rate(now) < math.inf or self.is_closed(now)

    def is_closed(self, now: float) -> bool:
        """Return whether several different requests got status 429, and none is being served."""
        if len(self._limited_requests) < MIN_REJECTIONS or now - self._limited_at >= LIMIT_SECONDS:
            return False
        has_slow_request = bool(self.in_flight) and now - self.in_flight[0].sent_at >= OVERLOAD_SECONDS
        return not has_slow_request and now - self.accepted_at >= OVERLOAD_SECONDS

    def start(self, route: str, now: float, *, is_counted: bool = False, request: int = 0) -> Ticket:
        """Record a request. The caller must pass the ticket to `finish`, after `accept` or `reject`."""
        ticket = Ticket(route, now, is_counted, request)
        self.in_flight.append(ticket)
        self._recent.append(ticket)
        while self._recent[0].sent_at <= now - SAMPLE_SECONDS:
            self._recent.popleft()
        if now - self._sample.started_at > MAX_SAMPLE_SECONDS:
            self._previous = _Sample()
            self._sample = _Sample(now)
        return ticket

    def finish(self, ticket: Ticket) -> None:
        self.in_flight.remove(ticket)

    def accept(self, ticket: Ticket, now: float) -> None:
        """Record that the system has served a request."""
        position = self.in_flight.index(ticket)
        for later in self.in_flight[position + 1 :]:
            later.accepted_peers += 1
        concurrency = position + ticket.accepted_peers + 1
        if concurrency > self._concurrency:
            self._concurrency = concurrency + 1
            self._step_seconds = 1.0
        self.accepted_at = now
        self._limited_requests.clear()
        self._rejected_routes.pop(ticket.route, None)
        self._broken_routes.discard(ticket.route)
        self._sample.concurrency = max(self._sample.concurrency, concurrency)
        self._sample.accepted += not ticket.is_outdated
        self._adjust_rate(ticket, now)

    def reject(self, ticket: Ticket, now: float, *, may_be_outage: bool) -> bool:
        """Record a rejection, and return whether load explains it. Status 503 `may_be_outage`."""
        ticket.is_rejected = True
        if not may_be_outage:
            self._limited_at = now
            if len(self._limited_requests) < MIN_REJECTIONS:
                self._limited_requests.add(ticket.request)
        if ticket.route in self._broken_routes:
            return False
        peers = self.in_flight.index(ticket) + ticket.accepted_peers
        if peers >= max(1, self._sample.concurrency, self._previous.concurrency):
            self._limit_concurrency(peers, now)
            return True
        if may_be_outage and self._keeps_failing(ticket.route, now):
            self._broken_routes.add(ticket.route)
            self.reset()
            return False
        if ticket.is_outdated:
            return True
        self._sample.rejected += not ticket.is_counted  # one failing record must not count several times
        self._sample.rejected_again += ticket.is_counted
        self._sample.is_explicit |= not may_be_outage
        ticket.is_counted = True
        self._adjust_rate(ticket, now)
        return self.is_limited(now) and now - self.accepted_at < OVERLOAD_SECONDS

    def _keeps_failing(self, route: str, now: float) -> bool:
        since, count = self._rejected_routes.get(route, (now, 0))
        self._rejected_routes[route] = (since, count + 1)
        return count >= BROKEN_ROUTE_REJECTIONS and now - since > OVERLOAD_SECONDS

    def _limit_concurrency(self, peers: int, now: float) -> None:
        age = now - self._capped_at
        if peers != self._concurrency or age >= LIMIT_SECONDS:
            self._step_seconds = 1.0
        elif age >= self._step_seconds:
            self._step_seconds = min(2 * self._step_seconds, MAX_STEP_SECONDS)
        self._concurrency = peers
        self._capped_at = now

    def _adjust_rate(self, ticket: Ticket, now: float) -> None:
        """Lower or raise the rate if the sample is large enough. The first limit is set without delay."""
        sample = self._sample
        size = sample.accepted + sample.rejected
        is_long_enough = now - sample.started_at >= SAMPLE_SECONDS
        has_limit = self.rate(now) < math.inf
        is_known_limit = self._is_confirmed or sample.is_explicit
        exceeds_tolerance = sample.rejected >= MIN_REJECTIONS and sample.rejected > self._tolerance * size
        is_too_fast = sample.shows_overload or (has_limit and is_known_limit and exceeds_tolerance)
        if is_too_fast and (is_long_enough or not has_limit):
            self._lower_rate(ticket, now)
        elif is_long_enough and size >= (MIN_MIXED_SAMPLE if sample.rejected else MIN_CLEAN_SAMPLE):
            self._raise_rate()
        else:
            return
        self._previous = sample
        self._sample = _Sample(now)

    def _lower_rate(self, ticket: Ticket, now: float) -> None:
        """Set the rate just below the one that the system has accepted."""
        sample = self._sample
        undecided = self.in_flight[self.in_flight.index(ticket) + 1 :]
        in_last_second = sum(not sent.is_rejected and sent not in undecided for sent in self._recent)
        accepted_rate = max(in_last_second, sample.accepted / max(now - sample.started_at, SAMPLE_SECONDS))
        if not accepted_rate:  # an outage or an exhausted quota, which no rate avoids
            return
        rate = self.rate(now)
        has_not_helped = (
            rate < math.inf and self._is_confirmed and (self._previous.rejected or not self._increases)
        )
        if has_not_helped:
            self._tolerance = min(self._tolerance + MIN_TOLERANCE, MAX_TOLERANCE)
        self._rate = max(MIN_RATE, DECREASE * min(rate, accepted_rate))
        self._is_confirmed = rate < math.inf
        self._lowered_at = now
        self._increases = 0
        for sent in self.in_flight:
            sent.is_outdated = True

    def _raise_rate(self) -> None:
        """Raise the rate by a step that doubles each time, so that it stays near a real limit for longest."""
        if not self._sample.rejected:
            self._tolerance = max(MIN_TOLERANCE, DECREASE * self._tolerance)
        if self._increases == MAX_INCREASES:
            self._lowered_at = -math.inf
            return
        self._rate *= min(2.0, 1 + FIRST_INCREASE * 2**self._increases)
        self._increases += 1
