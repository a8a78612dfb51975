"""The deliveries whose lookups have met an exhausted rate limit (rule: repeat-the-request).

They finish a few at a time, in order. If all advanced together, none would finish for several windows, and
their first responses would be outdated by then.
"""

from functools import partial
from itertools import islice
from typing import Final

from medmost.systems.clock import Clock
from medmost.systems.http.pacing import Caller

MAX_ACTIVE: Final = 2
RECHECK_SECONDS: Final = 0.5


class LookupChains:
    """The queue of one system."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._callers: dict[int, Caller] = {}

    def __contains__(self, caller: Caller) -> bool:
        return id(caller) in self._callers

    async def take_turn(self, caller: Caller, until: float) -> bool:
        """Wait for a turn, which lasts until the delivery ends. Return False if its time or lease ends."""
        key = id(caller)
        if caller.cleanups is None:  # a request for others can outlive the delivery that started it
            return True
        if key not in self._callers:
            self._callers[key] = caller
            caller.cleanups.append(partial(self._callers.pop, key))
        while key not in islice(self._callers, MAX_ACTIVE):
            if self._clock.monotonic() >= until or not await caller.renew_lease():
                return False
            with caller.waiting():
                await self._clock.sleep(RECHECK_SECONDS)
        return True
