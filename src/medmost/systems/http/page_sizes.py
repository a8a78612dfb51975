"""The page sizes of the lists whose pages have timed out (rule: ask-for-less)."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final

from medmost.systems.clock import Clock
from medmost.systems.error_mapping import TimedOut

PAGES_BEFORE_GROWTH: Final = 2
HOLD_SECONDS: Final = 300.0
"""How long a size stays after the next larger one has timed out twice. Once can be a coincidence."""


class PageTimeout(TimedOut):
    """A timeout after which the list's next attempt requests a smaller page."""


@dataclass
class _Reduction:
    full_size: int
    size: int
    failed_size: int = 0  # the size that timed out last, unless it has worked since
    pages_read: int = 0
    held_size: int = 0
    held_until: float = 0.0


class PageSizes:
    """The reduced sizes of one system's lists, by name."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._reductions: dict[str, _Reduction] = {}

    def limit(self, name: str, size: int) -> int:
        """Return the size to request instead of `size`."""
        reduction = self._reductions.get(name)
        is_reduced = reduction is not None and reduction.size < reduction.full_size
        return min(size, reduction.size) if reduction is not None and is_reduced else size

    def restore(self) -> None:
        """Return to full pages, because an outage has caused the timeouts."""
        self._reductions.clear()

    @contextmanager
    def requesting(self, name: str, size: int) -> Iterator[None]:
        """Record whether the block's request for a page of this size times out.

        Raises:
            PageTimeout: Instead of `TimedOut`, if the size could be halved.
        """
        try:
            yield
        except TimedOut as error:
            if not self._halve(name, size):
                raise
            raise PageTimeout(error.code, error.ru, error.en, retry_after=error.retry_after) from None
        self._record_success(name, size)

    def _halve(self, name: str, size: int) -> bool:
        if size <= 1:  # the size is not the cause
            if self.limit(name, 2) == 1:
                del self._reductions[name]
            return False
        reduction = self._reductions.setdefault(name, _Reduction(size, size))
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
        reduction.pages_read += 1
        is_held = 2 * reduction.size > reduction.held_size and self._clock.monotonic() < reduction.held_until
        if reduction.pages_read >= PAGES_BEFORE_GROWTH and not is_held:
            reduction.size *= 2
            reduction.pages_read = 0
