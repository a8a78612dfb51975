"""Says what is wrong with a field that could not be read."""

from __future__ import annotations

from typing import Any, Final

from msgspec import UNSET

from medmost.i18n.formatting import as_text, found_in
from medmost.i18n.names import Lang
from medmost.i18n.texts import TEXTS

_NO_SUCH: Final = {"a date of the calendar": "unfit_date", "a time of the calendar": "unfit_time"}
"""What would fit, where the sentence says that already."""
_LONGEST: Final = 100


def unfit_reason(reason: str, allowed: str, lang: Lang) -> str:
    """Returns the reason as people say it: «такой даты нет»."""
    return TEXTS[lang].get(_NO_SUCH.get(allowed, f"unfit_{reason}"), reason)


def unfit_value(value: Any) -> str:
    """Returns what the system shows, for a quotation; nothing where that is not known here."""
    return "" if value is UNSET else as_text(value)[:_LONGEST]


def would_fit(allowed: str, lang: Lang) -> str:
    """Returns what would fit; nothing where the reason says it."""
    return "" if allowed in _NO_SUCH else found_in(allowed, lang)
