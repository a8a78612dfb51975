"""Display names of systems and kinds, and time formatting. Shared by notifications and the console."""

from collections.abc import Mapping
from datetime import UTC, datetime
from types import MappingProxyType
from typing import Final, Literal

from medmost.domain.record import SYSTEM_NAMES
from medmost.domain.values.moscow_time import MOSCOW
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

Lang = Literal["ru", "en"]
Titles = Mapping[str, Message]
"""A mapping from a kind's name to its Russian and English titles."""
_KINDS: Final = {
    "policy": _("Policies"),
    "organization": _("Organizations"),
    "schedule": _("Schedules"),
    "slot": _("Slots"),
    "visit": _("Visits"),
    "result": _("Results"),
    "vaccination": _("Vaccinations"),
    "request": _("Requests"),
}


def system_name(system: str, lang: Lang) -> str:
    return SYSTEM_NAMES.get(system, verbatim(system)).text(lang)


def system_label(system: str) -> Message:
    """Return `system_name` in both languages."""
    return Message(system_name(system, "ru"), system_name(system, "en"))


def kind_label(kind: str, titles: Titles = MappingProxyType({})) -> Message:
    """Return the plural title of a built-in kind, or a custom kind's title from `titles`."""
    return _KINDS.get(kind) or titles.get(kind) or verbatim(kind)


def kind_name(kind: str, lang: Lang, titles: Titles = MappingProxyType({})) -> str:
    """Return `kind_label` in one language."""
    return kind_label(kind, titles).text(lang)


def format_moment(at: datetime, lang: Lang) -> str:
    """Format a time in the Moscow time zone, to the second."""
    local = at.astimezone(MOSCOW)
    return local.strftime("%d.%m.%Y %H:%M:%S МСК" if lang == "ru" else "%Y-%m-%d %H:%M:%S Moscow time")


def duration(seconds: float, lang: Lang) -> str:
    """Format a duration using its two largest units, as in `2 мин 4 с`, `3 ч 12 мин` or `5 дн 1 ч`."""
    units = (_("{number} d"), _("{number} h"), _("{number} min"), _("{number} s"))
    remaining = max(0, round(seconds))
    parts = []
    for size, unit in zip((86400, 3600, 60, 1), units, strict=True):
        number, remaining = divmod(remaining, size)
        parts.append((number, unit))
    while len(parts) > 1 and parts[0][0] == 0:
        parts.pop(0)
    return " ".join(
        unit.text(lang).format(number=number) for number, unit in parts[:2] if number or len(parts) == 1
    )


def parse(text: str | None) -> datetime | None:
    """Parse an ISO 8601 time from a status response. A time without a time zone is treated as UTC."""
    if not text:
        return None
    at = datetime.fromisoformat(text)
    return at if at.tzinfo else at.replace(tzinfo=UTC)


def iso(at: float | None) -> str:
    """Format a Unix timestamp as ISO 8601 for a status response. Return an empty string for None."""
    return "" if at is None else datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
