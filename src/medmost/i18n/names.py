"""Display names of systems and kinds, and time formatting. Shared by notifications and the console."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime
from types import MappingProxyType
from typing import Final, Literal

from medmost.domain.record import SYSTEM_NAMES
from medmost.domain.values.moscow_time import MOSCOW

Lang = Literal["ru", "en"]
Titles = Mapping[str, tuple[str, str]]
"""A mapping from a kind's name to its Russian and English titles."""
_KINDS: Final = {
    "policy": ("Полисы", "Policies"),
    "organization": ("Организации", "Organizations"),
    "schedule": ("Расписания", "Schedules"),
    "slot": ("Талоны", "Slots"),
    "visit": ("Записи на приём", "Visits"),
    "result": ("Результаты исследований", "Results"),
    "vaccination": ("Прививки", "Vaccinations"),
    "request": ("Заявления", "Requests"),
}


def system_name(system: str, lang: Lang) -> str:
    return SYSTEM_NAMES.get(system, (system, system))[lang == "en"]


def kind_name(kind: str, lang: Lang, titles: Titles = MappingProxyType({})) -> str:
    """Return the plural title of a built-in kind, or a custom kind's title from `titles`."""
    return (_KINDS.get(kind) or titles.get(kind) or (kind, kind))[lang == "en"]


def format_moment(at: datetime, lang: Lang) -> str:
    """Format a time in the Moscow time zone, to the second."""
    local = at.astimezone(MOSCOW)
    return local.strftime("%d.%m.%Y %H:%M:%S МСК" if lang == "ru" else "%Y-%m-%d %H:%M:%S Moscow time")


def duration(seconds: float, lang: Lang) -> str:
    """Format a duration using its two largest units, as in `2 мин 4 с`, `3 ч 12 мин` or `5 дн 1 ч`."""
    units = ("дн", "ч", "мин", "с") if lang == "ru" else ("d", "h", "min", "s")
    remaining = max(0, round(seconds))
    parts = []
    for size, unit in zip((86400, 3600, 60, 1), units, strict=True):
        number, remaining = divmod(remaining, size)
        parts.append((number, unit))
    while len(parts) > 1 and parts[0][0] == 0:
        parts.pop(0)
    return " ".join(f"{number} {unit}" for number, unit in parts[:2] if number or len(parts) == 1)


def parse(text: str | None) -> datetime | None:
    """Parse an ISO 8601 time from a status response. A time without a time zone is treated as UTC."""
    if not text:
        return None
    at = datetime.fromisoformat(text)
    return at if at.tzinfo else at.replace(tzinfo=UTC)


def iso(at: float | None) -> str:
    """Format a Unix timestamp as ISO 8601 for a status response. Return an empty string for None."""
    return "" if at is None else datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
