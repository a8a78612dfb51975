"""Lenient parsers for numbers and dates that were typed by users or reformatted by spreadsheets."""

import re
import unicodedata
from datetime import date, timedelta
from typing import Final

from medmost.domain.values import normalize

_AS_FORMULA: Final = re.compile(r'="(.*)"', re.DOTALL)
_WITH_ZEROS: Final = re.compile(r"([0-9]+)[.,]0+")
_WITH_THOUSANDS: Final = re.compile(r"[0-9]{1,3}([.,])[0-9]{3}(?:\1[0-9]{3})+")
_EXPONENT: Final = re.compile(r"([0-9])(?:[.,]([0-9]+))?E\+?([0-9]{1,2})", re.IGNORECASE)
_SHEET_DIGITS: Final = 15
"""Number of significant digits that a spreadsheet retains."""
_AMOUNT: Final = re.compile(r"[0-9][.,][0-9]")
_LETTERS: Final = re.compile(r"[^\W\d_]+")
_POLICY_LABELS: Final = frozenset({"полис", "полиса", "омс", "енп", "oms", "enp"})
_UNAMBIGUOUS_LABELS: Final = _POLICY_LABELS - {"омс", "oms"}
"""Policy labels that cannot be the letter series of an old policy number."""
_NUMBER_LABELS: Final = frozenset({"номер", "no", "n"})

_YEAR_FIRST: Final = re.compile(r"([0-9]{4})[-./]([0-9]{1,2})[-./]([0-9]{1,2})")
_DAY_FIRST: Final = re.compile(r"([0-9]{1,2})[-./ ]+([0-9]{1,2})[-./ ]+([0-9]{4}|[0-9]{2})")
_WITH_MONTH_NAME: Final = re.compile(r"([0-9]{1,2})[-. ]+([а-яa-z]+)[-., ]+([0-9]{4}|[0-9]{2})")
_COMPACT: Final = re.compile(r"([0-9]{2})([0-9]{2})([0-9]{4})")
_COMPACT_YEAR_FIRST: Final = re.compile(r"([0-9]{4})([0-9]{2})([0-9]{2})")
_DAY_NUMBER: Final = re.compile(r"[0-9]{5}")
_MIDNIGHT: Final = re.compile(r"[T ]+0?0:00(:00)?(\.0+)?(Z|[-+][0-9]{2}:?[0-9]{2})?$", re.IGNORECASE)
_DATE_PUNCTUATION: Final = str.maketrans("\u2010\u2011\u2012\u2013\u2014\u2212\\,", "------/.", "\"'«»“”„")
_YEAR_SUFFIX: Final = re.compile(r" *(г|гр|года|года рождения|г\. *р|г\. *рожд)?[. ;]*$")
_WEEKDAY: Final = re.compile(r"^[а-яa-z]+\. +(?=[0-9])")
_MONTHS: Final = (
    ("янв", "jan"), ("фев", "feb"), ("мар", "mar"), ("апр", "apr"), ("ма", "may"), ("июн", "jun"),
    ("июл", "jul"), ("авг", "aug"), ("сен", "sep"), ("окт", "oct"), ("ноя", "nov"), ("дек", "dec"),
)  # fmt: skip
_DAY_ZERO: Final = date(1899, 12, 30)
"""The epoch of spreadsheet serial dates."""
_MAX_AGE_YEARS: Final = 120
"""Approximate maximum age. A two-digit year is never interpreted as an earlier birth year."""


def plain_number(text: str) -> str:
    """Remove spreadsheet formatting from a number.

    This handles ``="…"``, a leading apostrophe, a trailing ``.0``, thousands separators, and scientific
    notation that has lost no digits. Any other text is only normalized and stripped of surrounding whitespace
    and invisible characters.
    """
    visible = "".join(char for char in text if unicodedata.category(char) != "Cf")
    clean = "№".join(unicodedata.normalize("NFKC", part) for part in visible.split("№")).strip()
    if formula := _AS_FORMULA.fullmatch(clean):
        clean = formula[1].strip()
    clean = clean.removeprefix("'")
    if with_zeros := _WITH_ZEROS.fullmatch(clean):
        return with_zeros[1]
    if _WITH_THOUSANDS.fullmatch(clean):
        return clean.replace(",", "").replace(".", "")
    exponent = _EXPONENT.fullmatch(clean)
    if exponent and len(exponent[2] or "") == int(exponent[3]):
        return exponent[1] + (exponent[2] or "")
    return clean


def policy_number(text: str) -> str | None:
    """Parse a typed or pasted policy number. Return its normal form, or None if it is invalid.

    Old policy numbers can contain letters, so only known labels such as «полис» are removed.
    """
    plain = plain_number(text)
    words = set(_LETTERS.findall(plain.lower()))
    digits = "".join(char for char in plain if char.isdigit())
    if digits.isascii() and words <= _POLICY_LABELS | _NUMBER_LABELS:
        if len(digits) == 16:
            return digits
        if not words.isdisjoint(_UNAMBIGUOUS_LABELS):
            return digits if len(digits) == 9 else None
    if len(digits) == 9 and words <= _NUMBER_LABELS:
        plain = digits if _AMOUNT.search(plain) is None else plain
    number = normalize.policy_number(plain)
    return number if number and any(char.isdigit() for char in number) else None


def snils(text: str) -> str | None:
    """Parse a typed or pasted SNILS. Return its digits, or None if it is invalid."""
    plain = plain_number(text)
    has_only_labels = set(_LETTERS.findall(plain.lower())) <= _NUMBER_LABELS | {"снилс", "snils"}
    return normalize.snils("".join(char for char in plain if char.isdigit())) if has_only_labels else None


def is_rounded(text: str) -> bool:
    """Return whether a spreadsheet may have rounded a 16-digit number to 15 significant digits.

    The symptoms are scientific notation, a missing digit or a final 0.
    """
    clean = "".join(plain_number(text).split())
    if _EXPONENT.fullmatch(clean):
        return True
    if set(_LETTERS.findall(clean.lower())) <= _POLICY_LABELS | _NUMBER_LABELS:
        clean = "".join(char for char in clean if char.isdigit())
    return (
        clean.isascii()
        and clean.isdigit()
        and (len(clean) == _SHEET_DIGITS or (len(clean) == 16 and clean[-1] == "0"))
    )


def birth_dates(text: str, today: date) -> list[date]:
    """Return every birth date that the text may represent, or an empty list if it is not a date.

    The day precedes the month. A two-digit year may match two centuries. Five digits are a spreadsheet serial
    date.
    """
    dates = _candidate_dates(text, today)
    return sorted(
        {
            candidate
            for candidate in dates
            if today.year - _MAX_AGE_YEARS - 10 <= candidate.year and candidate <= today
        }
    )


def full_date(text: str) -> date | None:
    """Parse an unambiguous date with a four-digit year. Return None for any other text.

    A spreadsheet serial date is not accepted, because a typed number such as 12345 is more likely a mistake.
    """
    dates = _candidate_dates(text, date.min, serial=False)
    return dates[0] if len(dates) == 1 else None


def document_date(text: str, *, serial: bool = False) -> date | None:
    """Parse a date on a current document, where a two-digit year is in this century. Return None if invalid.

    `serial` also accepts a spreadsheet serial date.
    """
    return max(_candidate_dates(text, date(2099, 12, 31), serial=serial), default=None)


def _candidate_dates(text: str, today: date, *, serial: bool = True) -> list[date]:
    clean = _MIDNIGHT.sub("", plain_number(text).lower())
    clean = _YEAR_SUFFIX.sub("", clean.translate(_DATE_PUNCTUATION).strip())
    clean = _WEEKDAY.sub("", clean)
    if _DAY_NUMBER.fullmatch(clean):
        dates = [_DAY_ZERO + timedelta(days=int(clean))] if serial else []
    elif parts := _YEAR_FIRST.fullmatch(clean):
        dates = _dates(parts[1], parts[2], parts[3], today)
    elif parts := _DAY_FIRST.fullmatch(clean):
        dates = _dates(parts[3], parts[2], parts[1], today)
    elif parts := _WITH_MONTH_NAME.fullmatch(clean):
        dates = _dates(parts[3], _month(parts[2]), parts[1], today)
    else:
        dates = [
            *(_dates(parts[3], parts[2], parts[1], today) if (parts := _COMPACT.fullmatch(clean)) else ()),
            *(
                _dates(parts[1], parts[2], parts[3], today)
                if (parts := _COMPACT_YEAR_FIRST.fullmatch(clean))
                else ()
            ),
        ]
    return dates


def _month(word: str) -> str:
    return next((str(number) for number, names in enumerate(_MONTHS, 1) if word.startswith(names)), "0")


def _dates(year: str, month: str, day: str, today: date) -> list[date]:
    years = [int(year)]
    if len(year) == 2:
        years = [
            full_year
            for full_year in (1900 + int(year), 2000 + int(year))
            if today.year - _MAX_AGE_YEARS < full_year <= today.year
        ]
    dates = []
    for full_year in years:
        try:
            dates.append(date(full_year, int(month), int(day)))
        except ValueError:
            continue
    return dates
