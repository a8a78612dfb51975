"""Distinguish the failure of one record from an outage.

A failure belongs to its record if it repeats while another record, the witness, can be read.
"""

from collections import defaultdict, deque
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from functools import partial
from typing import Final

import structlog

from medmost.domain.errors import MedmostError, Unusable
from medmost.domain.record import Side
from medmost.systems.clock import Clock
from medmost.systems.error_mapping import may_depend_on_content
from medmost.systems.http.limits import gather_requests

ATTEMPTS: Final = 3
MAX_WITNESSES: Final = 3
TOKEN_REJECTED: Final = "MM-SYS-TOKEN"  # noqa: S105  # an error code
SKIP_LOG_SECONDS: Final = 600.0


def may_concern_one_record(error: MedmostError) -> bool:
    """Return whether the requested record can have caused an error. Some servers deny one with status 401."""
    if isinstance(error, Unusable) or error.code in ("MM-SYS-LOST", "MM-SYS-WAIT"):
        return False
    return error.code == TOKEN_REJECTED or may_depend_on_content(error)


async def attempt[K, T](request: Callable[[K], Awaitable[T]], key: K) -> T | MedmostError:
    """Return a request's result, or its error if one record can have caused it."""
    try:
        return await request(key)
    except MedmostError as error:
        if not may_concern_one_record(error):
            raise
        return error


async def read_each[K, T](
    keys: Iterable[K],
    read: Callable[[K], Awaitable[T]],
    is_available: Callable[[Mapping[K, MedmostError]], Awaitable[bool]],
) -> tuple[dict[K, T], dict[K, MedmostError]]:
    """Return the results of the reads that succeed, and the errors of those that keep failing.

    `is_available` is called with the errors of each attempt. If it returns False, the first one is raised.
    """
    found: dict[K, T] = {}
    errors: dict[K, MedmostError] = {}
    pending = list(dict.fromkeys(keys))
    for _ in range(ATTEMPTS):
        errors = {}
        results = await gather_requests([partial(attempt, read, key) for key in pending])
        for key, result in zip(pending, results, strict=True):
            if isinstance(result, MedmostError):
                errors[key] = result
            else:
                found[key] = result
        if not (pending := list(errors)):
            break
        if not await is_available(errors):
            raise errors[pending[0]]
    return found, errors


async def reads_any(refs: Iterable[str], read: Callable[[str], Awaitable[object]]) -> bool:
    """Return whether one of the first few records can be read."""
    for ref in list(refs)[:MAX_WITNESSES]:
        result = await attempt(read, ref)
        if result and not isinstance(result, MedmostError):
            return True
    return False


class SkipLog:
    """Warnings about skipped entries of lists. Their IDs are unknown, so no task can list them."""

    def __init__(self, side: Side, clock: Clock) -> None:
        self._side = side
        self._clock = clock
        self._next_warnings: dict[str, float] = {}

    def add(self, name: str, count: int) -> None:
        now = self._clock.monotonic()
        if count and now >= self._next_warnings.get(name, now):
            self._next_warnings[name] = now + SKIP_LOG_SECONDS
            structlog.get_logger().warning(
                "skipped unreadable records in a list", system=self._side.value, kind=name, count=count
            )


class RecentReads:
    """The IDs that were last read from each collection, which are the likeliest witnesses."""

    def __init__(self) -> None:
        self._refs: dict[str, deque[str]] = defaultdict(partial(deque, maxlen=2 * MAX_WITNESSES))

    def add(self, collection: str, ref: str) -> None:
        if ref not in self._refs[collection]:
            self._refs[collection].appendleft(ref)

    def other_than(self, collection: str, failed: Collection[str]) -> list[str]:
        return [ref for ref in self._refs[collection] if ref not in failed]

    async def read_each[T](
        self, collection: str, refs: Iterable[str], read: Callable[[str], Awaitable[T]]
    ) -> dict[str, T]:
        """Return the records that can be read, or raise an error if there is no witness."""

        async def read_and_add(ref: str) -> T:
            if record := await read(ref):
                self.add(collection, ref)
            return record

        found, _ = await read_each(
            refs, read_and_add, lambda errors: reads_any(self.other_than(collection, errors), read)
        )
        return found
