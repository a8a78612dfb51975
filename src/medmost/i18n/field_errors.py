"""Messages for field values that failed validation."""

from typing import Any, Final

from msgspec import UNSET

from medmost.i18n.formatting import as_text, translate_value_class
from medmost.i18n.labels import Choices, Label
from medmost.i18n.names import Lang

_DEDICATED_MESSAGES: Final = {
    "a date of the calendar": "date",
    "a time of the calendar": "time",
    "a supported status": "status",
    "a supported attachment": "attachment",
    "one patient": "group",
    "Moscow time or UTC": "zone",
    "a report": "no_report",
    "a readable item": "item",
    "a supported value": "value",
}
"""Expected formats that have a dedicated message, which already describes the valid values."""
_MAX_QUOTED_CHARS: Final = 100

FIELD_ERROR_LABELS: Final = Choices(
    {
        "status": Label("a record with this status cannot be published"),
        "attachment": Label("the content is only in an attachment that cannot be delivered"),
        "group": Label("medmost cannot show a group appointment; the record needs no correction"),
        "no_report": Label("the value waits for its report"),
        "item": Label("this part of the record is missing or cannot be read"),
        "value": Label("the value is missing or cannot be interpreted safely"),
        "date": Label("there is no such date"),
        "failed": Label("an internal error occurred while the record was processed"),
        "format": Label("wrong format"),
        "not_returned": Label("the system fails to return the record or one that it refers to"),
        "malformed": Label("the record contains a value that JSON does not allow"),
        "missing": Label("no value"),
        "range": Label("impossible value"),
        "time": Label("invalid date or time"),
        "too_deep": Label("the record is nested too deeply"),
        "too_large": Label("the record is too large"),
        "type": Label("wrong type"),
        "unknown_code": Label("unknown code"),
        "unknown_parent": Label("refers to a record that the other system does not have"),
        "unmapped": Label("the field is not mapped"),
        "zone": Label("the time zone is not Moscow's"),
    }
)


def error_code(reason: str, allowed: str) -> str:
    """Return the most specific key of `FIELD_ERROR_LABELS` for an error."""
    return _DEDICATED_MESSAGES.get(allowed, reason)


def invalid_reason(reason: str, allowed: str, lang: Lang) -> str:
    """Return the localized reason why a value is invalid, such as «такой даты нет»."""
    return FIELD_ERROR_LABELS[lang].get(error_code(reason, allowed), reason)


def invalid_value(value: Any) -> str:
    """Return the truncated remote value to quote in a message, or an empty string if it is unavailable."""
    return "" if value is UNSET else as_text(value)[:_MAX_QUOTED_CHARS]


def describe_valid_values(allowed: str, lang: Lang) -> str:
    """Describe the valid values. Return an empty string if the reason already describes them."""
    return "" if allowed in _DEDICATED_MESSAGES else translate_value_class(allowed, lang)
