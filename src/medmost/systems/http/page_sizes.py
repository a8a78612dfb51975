"""The page sizes of the lists whose pages have timed out (rule: ask-for-less)."""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Final

from medmost.domain.errors import MedmostError, Transient
from medmost.systems.clock import Clock
from medmost.systems.error_mapping import TimedOut
from medmost.systems.http.limits import is_quick_read
from medmost.systems.http.repeats import without_repeats

PAGES_BEFORE_GROWTH: Final = 2
HOLD_SECONDS: Final = 300.0
"""How long a size stays after the next larger one has timed out twice. Once can be a coincidence."""
TIMEOUTS_BEFORE_RESTART: Final = 3
"""The consecutive timeouts that justify a smaller page at a position that depends on the page size."""
ONE_ROW_SECONDS: Final = 30.0
ReadOneRow = Callable[[float], Awaitable[object]]
"""A request for one row of a list, given its deadline."""


class PageTimeout(TimedOut):
    """A timeout after which the list's next attempt requests a smaller page.

    `may_depend_on_size` returns False if one row times out too, so that a job need not try every size.
    """

    may_depend_on_size: Callable[[], Awaitable[bool]]


@dataclass
class _Reduction:
    full_size: int
    size: int
    failed_size: int = 0  # the size that timed out last, unless it has worked since
    pages_read: int = 0
    timeouts: int = 0  # since the last page
    held_size: int = 0
    held_until: float = 0.0


class PageSizes:
    """The reduced sizes of one system's lists, by name."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._reductions: dict[str, _Reduction] = {}

    def limit(self, name: str, size: int, *, has_position: bool = False) -> int:
        """Return the size to request instead of `size`."""
        reduction = self._reductions.get(name)
        if reduction is None or (has_position and reduction.timeouts < TIMEOUTS_BEFORE_RESTART):
            return size
        return min(size, reduction.size) if reduction.size < reduction.full_size else size

    def restore(self) -> None:
        """Return to full pages, because an outage has caused the timeouts."""
        self._reductions.clear()

    @contextmanager
    def requesting(self, name: str, size: int, one_row: ReadOneRow | None = None) -> Iterator[None]:
        """Record whether the block's request for a page of this size times out.

        Raises:
            PageTimeout: Instead of `TimedOut`, if the size could be halved.
        """
        if is_quick_read():  # its pages are nearly empty, so they prove nothing about a size
            yield
            return
        try:
            yield
        except TimedOut as error:
            if not self._halve(name, size):
                raise
            timeout = PageTimeout(error.code, error.ru, error.en, retry_after=error.retry_after)
            timeout.may_depend_on_size = partial(self._responds, one_row)
            raise timeout from None
        self._record_success(name, size)

    async def _responds(self, one_row: ReadOneRow | None) -> bool:
        if one_row is None:
            return True
        try:
            with without_repeats():
                await one_row(self._clock.monotonic() + ONE_ROW_SECONDS)
        except MedmostError as error:
            is_down = isinstance(error, Transient) and not error.arrived and error.code != "MM-SYS-LIMIT"
            return not (is_down or isinstance(error, TimedOut))
        return True

    def _halve(self, name: str, size: int) -> bool:
        if size <= 1:  # the size is not the cause
            if self.limit(name, 2) == 1:
                del self._reductions[name]
            return False
        reduction = self._reductions.setdefault(name, _Reduction(size, size))
        reduction.timeouts += 1
        if size < 2 * reduction.size:  # otherwise, another reader has just halved it
            if reduction.failed_size == size:
                reduction.held_size = size // 2
                reduction.held_until = self._clock.monotonic() + HOLD_SECONDS
            reduction.size //= 2
            reduction.failed_size = 2 * reduction.size
            reduction.pages_read = 0
        return True

    def _record_success(self, name: str, size: int) -> None:
        reduction = self._reductions.get(name)
        if reduction is None or size < min(reduction.size, reduction.full_size):
            return
        if size >= reduction.full_size:
            del self._reductions[name]
            return
        if size >= reduction.failed_size:
            reduction.failed_size = 0
        reduction.timeouts = 0
        reduction.pages_read += 1
        is_held = 2 * reduction.size > reduction.held_size and self._clock.monotonic() < reduction.held_until
        if reduction.pages_read >= PAGES_BEFORE_GROWTH and not is_held:
            reduction.size *= 2
            reduction.pages_read = 0
