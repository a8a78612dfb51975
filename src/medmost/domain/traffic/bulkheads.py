"""Bulkheads that share the request slots of a system, so that a slow kind or patient cannot block others.

A kind or patient with slow responses occupies at most one fifth of the slots.
"""

import math
from collections.abc import Collection, Hashable, Iterable, Mapping

from medmost.domain.traffic.priorities import Lane

BASE_SHARE_DIVISOR = 5
PREFETCH_PER_SLOT = 8
"""Requests to claim per slot, so that sending continues while responses are being committed.

A commit takes several milliseconds regardless of how many responses it contains.
"""
MIN_PREFETCH_PER_SLOT = 2
"""The same for slots that hold many records each: one batch in flight, and the next one ready."""
SLOW_RESPONSE_SECONDS = 1.0
"""Latency above which a response is slow. Also the idle time after which a raised limit is reset."""
SLOW_DOCUMENT_SECONDS = 3.0
"""The same latency for the delivery of a document, which also includes three signatures and their commits."""
MAX_TURN_SECONDS = 3600.0
THROTTLED_SECONDS = 5.0
"""How long after a wait for the rate limit a system still counts as throttled."""
NOT_STARTED = math.inf
"""The start time of a request that is waiting for the rate limit."""


class Bulkheads:
    """Adaptive concurrency limits that divide `slot_count` request slots among keys, such as kinds.

    Each key starts with one fifth of the slots. Fast responses raise its limit into capacity that other keys
    do not need, but never into the last fifth, which is reserved for the next key. If half of its requests
    are late, its limit is one fifth again. Waiting for the rate limit does not count as a slow response.

    While the system is throttled, calls are scarcer than slots, and small shares would mean small batches.
    Every key that is not slow may then use four fifths, and history claims them for one kind at a time.

    A command gets no new work from webhooks or citizens, so its keys share all slots but one. That slot lets
    a key start while the others hang. If only one key is due, it uses every slot.
    """

    def __init__(self, slot_count: int, document_keys: Collection[Hashable] = ()) -> None:
        self.slot_count = slot_count
        self._document_keys = document_keys
        self.base_limit = max(1, slot_count // BASE_SHARE_DIVISOR)
        self.max_limit = max(self.base_limit, slot_count - self.base_limit)
        self._in_flight: dict[Hashable, list[float]] = {}  # key -> start times of its requests
        self._limits: dict[Hashable, int] = {}  # key -> limit as raised by fast responses
        self._idle_since: dict[Hashable, float] = {}  # key -> time it became idle, oldest first
        self._waiting_count = 0  # requests that are waiting for the rate limit
        self._throttled_at = -math.inf  # the end of the last such wait
        self.command_key_count: int | None = None  # the number of due keys in a command, or None in a service

    def snapshot(self) -> Bulkheads:
        """Return a copy of the current state for use in another thread."""
        copy = Bulkheads(self.slot_count, self._document_keys)
        copy._in_flight = {key: list(starts) for key, starts in self._in_flight.items()}
        copy._limits = dict(self._limits)
        copy._idle_since = dict(self._idle_since)
        copy._waiting_count = self._waiting_count
        copy._throttled_at = self._throttled_at
        copy.command_key_count = self.command_key_count
        return copy

    def limit(self, key: Hashable, other_key_count: int, now: float) -> int:
        """Return the current limit for `key`, given the number of other keys that compete for slots."""
        self._expire_idle(now)
        if self.is_slow(key, now):
            return self.base_limit
        if self.is_throttled(now):
            return self.max_limit
        if self.command_key_count == 1 and not other_key_count:
            return self.slot_count
        fair_share = max(self.base_limit, self._fair_share(key, other_key_count))
        return min(fair_share, self._limits.get(key, self.base_limit))

    def _fair_share(self, key: Hashable, other_key_count: int) -> int:
        if self.command_key_count is None:
            return (self.slot_count - self.base_limit) // (other_key_count + 1)
        shared = self.slot_count - 1
        used_by_others = sum(map(len, self._in_flight.values())) - self.used_slots(key)
        return min(math.ceil(shared / (other_key_count + 1)), shared - used_by_others)

    def free_slots(self, key: Hashable, other_key_count: int, now: float) -> int:
        """Return how many more requests `key` may start now."""
        return self.limit(key, other_key_count, now) - self.used_slots(key)

    def express_slots(self, key: Hashable, now: float) -> int:
        """Return how many current changes of `key` may be in flight even if history fills its limit.

        They use a quarter of the reserved fifth, but a slow key leaves at least half of it free.
        """
        if self.is_throttled(now) and not self.is_slow(key, now):
            return max(1, self.base_limit // 4)
        free = self.slot_count - sum(map(len, self._in_flight.values()))
        has_room = 2 * free > self.base_limit or self.limit(key, 0, now) > self.base_limit
        return self.base_limit // 4 if has_room else 0

    def used_slots(self, key: Hashable) -> int:
        return len(self._in_flight.get(key, ()))

    def is_slow(self, key: Hashable, now: float) -> bool:
        """Return whether at least half of the sent requests of `key` are late."""
        starts = self._in_flight.get(key)
        slow_seconds = self._slow_seconds(key)
        if starts is None or now - min(starts) <= slow_seconds:
            return False
        late = sum(now - start > slow_seconds for start in starts)
        return 2 * late >= len(starts) - starts.count(NOT_STARTED)

    def _slow_seconds(self, key: Hashable) -> float:
        return SLOW_DOCUMENT_SECONDS if key in self._document_keys else SLOW_RESPONSE_SECONDS

    def is_throttled(self, now: float) -> bool:
        """Return whether a request is waiting for the rate limit, or has just done so."""
        return self._waiting_count > 0 or 0 <= now - self._throttled_at <= THROTTLED_SECONDS

    def was_throttled_since(self, moment: float) -> bool:
        """Return whether any request has waited for the rate limit at or after `moment`."""
        return self._waiting_count > 0 or self._throttled_at >= moment

    def busy_keys(self) -> set[Hashable]:
        return set(self._in_flight)

    def restart_request(self, key: Hashable, started_at: float, new_start: float, now: float) -> None:
        """Replace the start time of a request, because it starts or stops waiting for the rate limit."""
        starts = self._in_flight[key]
        starts[starts.index(started_at)] = new_start
        self._waiting_count += (new_start == NOT_STARTED) - (started_at == NOT_STARTED)
        self._throttled_at = now

    def start_request(self, key: Hashable, now: float) -> None:
        """Record the start of a request."""
        self._expire_idle(now)
        self._idle_since.pop(key, None)
        self._in_flight.setdefault(key, []).append(now)

    def finish_request(self, key: Hashable, started_at: float, now: float) -> None:
        """Record the end of the request that started at `started_at`, and adjust the limit."""
        if now - started_at <= self._slow_seconds(key):
            self._limits[key] = min(self._limits.get(key, self.base_limit) + 1, self.slot_count)
        elif self.is_slow(key, now):
            self._limits[key] = self.base_limit
        self._in_flight[key].remove(started_at)
        self._waiting_count -= started_at == NOT_STARTED
        # All requests may complete between two claims, so an idle key retains its limit for a while.
        if not self._in_flight[key]:
            del self._in_flight[key]
            self._idle_since[key] = now

    def _expire_idle(self, now: float) -> None:
        """Reset the limit of each key that has been idle for longer than `SLOW_RESPONSE_SECONDS`."""
        while self._idle_since:
            key, since = next(iter(self._idle_since.items()))
            if now - since <= SLOW_RESPONSE_SECONDS:
                return
            del self._idle_since[key]
            self._limits.pop(key, None)

    def count_other_keys(self, key: Hashable, waiting: Iterable[Hashable] = ()) -> int:
        """Return the number of other keys that occupy slots or are waiting for one."""
        return len({*self._in_flight, *waiting} - {key})


class SlotsSnapshot:
    """A snapshot of one side's request slots and claimed requests, used to decide how much to claim."""

    def __init__(
        self,
        kinds: Bulkheads,
        ready: Mapping[str, int],
        patients: Mapping[bytes, int],
        turns: Mapping[bytes, int] | None = None,
        *,
        current: Mapping[str, int] | None = None,
        patients_history: Mapping[bytes, int] | None = None,
        records_per_slot: Mapping[str, int] | None = None,
    ) -> None:
        """Initialize the snapshot.

        Args:
            kinds: The bulkheads that divide the slots among kinds.
            ready: The slots for claimed requests that have not been sent, by kind.
            patients: The number of claimed requests, by patient.
            turns: The number of deliveries that wait for their turn, by patient.
            current: The slots for claimed requests that are not history, by kind.
            patients_history: The number of claimed requests that are history, by patient.
            records_per_slot: The number of requests that are expected to share a slot, by kind.
        """
        self._kinds = kinds
        self._ready = ready
        self._patients = patients
        self._turns = turns or {}
        self._current = current or {}
        self._patients_history = patients_history or {}
        self._records_per_slot = records_per_slot or {}

    def claim_capacity(self, kind: str, waiting: Iterable[str], now: float) -> int:
        """Return for how many more slots to claim requests of a kind, or 0 if they are too few.

        A kind with fast responses may prefetch several times its limit, so that a free slot is refilled
        immediately instead of after the next commit. Other kinds are limited to one fifth of the slots,
        counting both queued and in-flight requests. Nothing is prefetched while the system is throttled,
        because the leases would expire in the queue.
        """
        kinds = self._kinds
        others = self._kinds.count_other_keys(kind, waiting)
        claim_limit = kinds.base_limit
        own_limit = kinds.limit(kind, 0, now)
        if own_limit > kinds.base_limit:
            # Like the slots, the last fifth of the queue is reserved for the next kind.
            share = min(own_limit, (kinds.slot_count - kinds.base_limit) // (others + 1))
            prefetch = max(MIN_PREFETCH_PER_SLOT, PREFETCH_PER_SLOT // self._records_per_slot.get(kind, 1))
            per_slot = 1 if kinds.is_throttled(now) else prefetch
            claim_limit = max(claim_limit, per_slot * share)
        free = claim_limit - self._kinds.used_slots(kind) - self._ready.get(kind, 0)
        return free if free * 4 >= self._kinds.base_limit else 0

    def lane_capacity(self, lane: Lane, waiting: Iterable[str], now: float) -> int:
        """Return how many requests to claim from a lane. Claimed history leaves room for current changes."""
        return self._lane_slots(lane, waiting, now) * self._records_per_slot.get(lane.kind, 1)

    def _lane_slots(self, lane: Lane, waiting: Iterable[str], now: float) -> int:
        kinds = self._kinds
        if lane.priority.is_history and kinds.is_throttled(now) and not kinds.is_slow(lane.kind, now):
            return self._throttled_history_capacity(now)
        capacity = self.claim_capacity(lane.kind, waiting, now)
        if lane.priority.is_history:
            return capacity
        return max(capacity, self._kinds.express_slots(lane.kind, now) - self._current.get(lane.kind, 0))

    def _throttled_history_capacity(self, now: float) -> int:
        """Return the slots that history has left, once they are enough for a large batch of one kind."""
        kinds = self._kinds
        claimed = sum(
            kinds.used_slots(kind) + self._ready.get(kind, 0) - self._current.get(kind, 0)
            for kind in {*map(str, kinds.busy_keys()), *self._ready}
            if not kinds.is_slow(kind, now)
        )
        free = kinds.max_limit - claimed
        return free if 2 * free >= kinds.max_limit else 0

    def admits_patient(self, patient: bytes, just_claimed: int) -> bool:
        """Return whether another request may be claimed for a patient, in addition to `just_claimed`.

        A patient is limited to one fifth of the slots.
        """
        return self._patients.get(patient, 0) + just_claimed < self._kinds.base_limit

    def admits_current_change(self, patient: bytes, just_claimed: int, now: float) -> bool:
        """Like `admits_patient`, but history that is held up by the rate limit does not count."""
        history = self._patients_history.get(patient, 0) if self._kinds.is_throttled(now) else 0
        return self.admits_patient(patient, just_claimed - history)

    def max_turn_seconds(self, patient: bytes, just_claimed: int) -> float:
        """Return how long a patient's next delivery waits if the responses before it are almost slow."""
        ahead = self._patients.get(patient, 0) + self._turns.get(patient, 0) + just_claimed
        return min(MAX_TURN_SECONDS, SLOW_RESPONSE_SECONDS * ahead / self._kinds.base_limit)
