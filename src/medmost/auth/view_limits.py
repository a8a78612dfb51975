"""How many records somebody opens: past the usual, a reason is asked and the security officer told."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

HOUR: Final = 3600.0
CARDS: Final = (
    "/pairs/{pair}", "/api/v1/pairs/{pair}", "/conflicts/{id_}", "/api/v1/conflicts/{id_}",
    "/documents/{id_}/file", "/runs/{what}/{id_}/findings/{number}",
    "/api/v1/runs/{what}/{id_}/findings/{number}",
    "/api/v1/documents/{id_}",
)  # fmt: skip
"""Routes that show one record."""


class Readings:
    """Counts in this process. `most`: different records an hour without a reason; 0: any number."""

    def __init__(self, most: int, now: Callable[[], float]) -> None:
        self._most, self._now = most, now
        self._opened: dict[str, dict[str, float]] = {}  # name -> record -> when
        self._explained: dict[str, float] = {}
        self._told: dict[str, float] = {}

    def allows(self, name: str, record: str) -> bool:
        """Whether `name` may open `record`; one that was opened within the hour does not count again."""
        now = self._now()
        opened = {other: at for other, at in self._opened.get(name, {}).items() if at > now - HOUR}
        self._opened[name] = opened
        explained = now - self._explained.get(name, -HOUR) < HOUR
        if self._most and record not in opened and len(opened) >= self._most and not explained:
            return False
        opened[record] = now
        return True

    def is_news(self, name: str) -> bool:
        """Whether nobody was told of this person within the hour."""
        now = self._now()
        news = now - self._told.get(name, -HOUR) >= HOUR
        self._told[name] = now if news else self._told[name]
        return news

    def explain(self, name: str) -> None:
        """Lets `name` go on for an hour."""
        self._explained[name] = self._now()
