"""Shared types for simulated user actions.

An action is one request, which the system accepts or rejects under its normal rules.
"""

from dataclasses import dataclass
from datetime import datetime
from random import Random
from typing import Any, Protocol

from medmost_stand.world.model import MOSCOW, Body

RECENT_DAYS = 10
"""Actions change past visits only within this many days. Older open visits are planted test cases."""

NEW_COMMENTS = ("Прошу позвонить накануне", "Нужна справка", "Жалобы на головную боль", "Приду с ребёнком")
CANCEL_REASONS = ("Изменились планы", "Выздоровление", "Отменено пациентом", "Запись к другому врачу")


class UserInterface(Protocol):
    """The interface through which a simulated user accesses a system, subject to that system's rules."""

    def sample(self, collection: str) -> tuple[str, Body] | None:
        """Return a random live record, or None if there is none."""

    def find(self, collection: str, **equal: object) -> list[tuple[str, Body]]:
        """Return the live records whose wire fields have the specified values."""

    async def act(
        self, method: str, collection: str, record_id: str | None, body: Body | None, /
    ) -> tuple[int, dict[str, Any]]:
        """Perform POST, PUT, DELETE or MOVE, and return the status and response. A 4xx error is normal."""


@dataclass(slots=True, frozen=True)
class UserAction:
    """One request by a simulated user."""

    method: str
    collection: str
    id: str | None
    body: Body | None


@dataclass(slots=True)
class ActionContext:
    """The context of an action: the system, a seeded random generator, the time and the action counter."""

    interface: UserInterface
    rng: Random
    now: datetime
    count: int = 0

    def sample(self, collection: str, tries: int = 12, **equal: object) -> tuple[str, Body] | None:
        """Return a random record with these field values, or None if `tries` random samples find none."""
        for _ in range(tries):
            entry = self.interface.sample(collection)
            if entry is None:
                return None
            if all(entry[1].get(name) == value for name, value in equal.items()):
                return entry
        return None

    def find_one(self, collection: str, **equal: object) -> Body | None:
        """Return the first record with these field values, or None."""
        matches = self.interface.find(collection, **equal)
        return matches[0][1] if matches else None


def parse_russian_time(text: str) -> datetime:
    """Parse `DD.MM.YYYY HH:MM` as Moscow time."""
    return datetime.strptime(text, "%d.%m.%Y %H:%M").replace(tzinfo=MOSCOW)
