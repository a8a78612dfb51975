"""Messages for field values that failed validation."""

from __future__ import annotations

from typing import Any, Final

from msgspec import UNSET

from medmost.i18n.formatting import as_text, found_in
from medmost.i18n.names import Lang
from medmost.i18n.texts import TEXTS

_DEDICATED_MESSAGES: Final = {"a date of the calendar": "unfit_date", "a time of the calendar": "unfit_time"}
"""Expected formats that have a dedicated message, which already describes the valid values."""
_MAX_QUOTED_CHARS: Final = 100


def unfit_reason(reason: str, allowed: str, lang: Lang) -> str:
    """Return the localized reason why a value is invalid, such as «такой даты нет»."""
    return TEXTS[lang].get(_DEDICATED_MESSAGES.get(allowed, f"unfit_{reason}"), reason)


def unfit_value(value: Any) -> str:
    """Return the truncated remote value to quote in a message, or an empty string if it is unavailable."""
    return "" if value is UNSET else as_text(value)[:_MAX_QUOTED_CHARS]


def would_fit(allowed: str, lang: Lang) -> str:
    """Describe the valid values. Return an empty string if the reason already describes them."""
    return "" if allowed in _DEDICATED_MESSAGES else found_in(allowed, lang)
