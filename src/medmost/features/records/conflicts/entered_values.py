"""Checks of a value that an operator enters in a conflict. A typing error often keeps the format valid."""

import re
import unicodedata
from collections.abc import Sequence
from datetime import date
from typing import Any, Final

from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH
from medmost.mapping.compiler import KindMapping, lens_of
from medmost.translation import Message
from medmost.translation import gettext as _

BIRTH_DATE: Final = "birth_date"
MAX_AGE_YEARS: Final = 130
MAX_DISTANCE_DAYS: Final = 366
"""How far a date may be from both systems' values before it needs a confirmation."""
_NAME_PUNCTUATION: Final = frozenset(" -‐‑–.,'’ʼ`()")
_USUAL_NAME: Final = re.compile(r"[А-ЯЁ][А-ЯЁа-яё]+([ '’-][А-ЯЁа-яё]+)*")
_DAY: Final = re.compile(r"\d{4}-\d\d-\d\d")


def doubt_about(
    mapping: KindMapping, field: str, value: Any, current: Sequence[Any], today: date
) -> Message | None:
    """Return why a canonical value is unlikely, or None. `current` has the values of both systems.

    Raises:
        Fatal: MM-MAP-VALUE if the value is impossible.
    """
    if not isinstance(value, str) or value in current:
        return None
    rule = next(rule for rule in mapping.rule.fields if rule.name == field)
    types = {lens.canon for side in BOTH if (lens := lens_of(rule, side))}
    day = _day_of(value) if types & {"date", "moment", "instant"} else None

    def impossible(reason: Message) -> Fatal:
        return Fatal("MM-MAP-VALUE", _(t"{rule.title}: {reason}"))

    if "name" in types:
        if not all(unicodedata.category(char)[0] in "LM" or char in _NAME_PUNCTUATION for char in value):
            raise impossible(_("a name cannot contain digits or symbols"))
        if not _USUAL_NAME.fullmatch(value):
            return _("This name is unusual. Check its alphabet, capital letters and punctuation.")
    if day is None:
        return None
    if field == BIRTH_DATE and (day > today or today.year - day.year > MAX_AGE_YEARS):
        message = _("a date of birth cannot be in the future, or over {years} years ago")
        raise impossible(message.format(years=MAX_AGE_YEARS))
    known_days = [known for known in map(_day_of, current) if known is not None]
    if all(abs((day - known).days) > MAX_DISTANCE_DAYS for known in known_days):
        return _("This date is more than a year from the values in both systems.")
    return None


def _day_of(value: Any) -> date | None:
    """Return the day of a date or a time, or None if it is missing or incomplete."""
    match = _DAY.match(value) if isinstance(value, str) else None
    return date.fromisoformat(match[0]) if match else None
