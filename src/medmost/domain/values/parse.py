"""Numbers and dates as people type them and as spreadsheets leave them. Pure."""

from __future__ import annotations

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
"""Significant digits that a spreadsheet keeps of a number."""
_AMOUNT: Final = re.compile(r"[0-9][.,][0-9]")
_LETTERS: Final = re.compile(r"[^\W\d_]+")
_NAMES_OF_POLICY: Final = frozenset({"полис", "полиса", "омс", "енп", "oms", "enp"})
_NO_SERIES: Final = _NAMES_OF_POLICY - {"омс", "oms"}
"""Of them, those that never are the letters of an old number."""
_NAMES_OF_NUMBER: Final = frozenset({"номер", "no", "n"})

_YEAR_FIRST: Final = re.compile(r"([0-9]{4})[-./]([0-9]{1,2})[-./]([0-9]{1,2})")
_DAY_FIRST: Final = re.compile(r"([0-9]{1,2})[-./ ]+([0-9]{1,2})[-./ ]+([0-9]{4}|[0-9]{2})")
_IN_WORDS: Final = re.compile(r"([0-9]{1,2})[-. ]+([а-яa-z]+)[-., ]+([0-9]{4}|[0-9]{2})")
_UNPARTED: Final = re.compile(r"([0-9]{2})([0-9]{2})([0-9]{4})")
_UNPARTED_YEAR_FIRST: Final = re.compile(r"([0-9]{4})([0-9]{2})([0-9]{2})")
_DAY_NUMBER: Final = re.compile(r"[0-9]{5}")
_MIDNIGHT: Final = re.compile(r"[T ]+0?0:00(:00)?(\.0+)?(Z|[-+][0-9]{2}:?[0-9]{2})?$", re.IGNORECASE)
_SIGNS_OF_DATE: Final = str.maketrans("\u2010\u2011\u2012\u2013\u2014\u2212\\,", "------/.", "\"'«»“”„")
_YEAR_WORD: Final = re.compile(r" *(г|гр|года|года рождения|г\. *р|г\. *рожд)?[. ;]*$")
_WEEKDAY: Final = re.compile(r"^[а-яa-z]+\. +(?=[0-9])")
_MONTHS: Final = (
    ("янв", "jan"), ("фев", "feb"), ("мар", "mar"), ("апр", "apr"), ("ма", "may"), ("июн", "jun"),
    ("июл", "jul"), ("авг", "aug"), ("сен", "sep"), ("окт", "oct"), ("ноя", "nov"), ("дек", "dec"),
)  # fmt: skip
_DAY_ZERO: Final = date(1899, 12, 30)
"""Day 0 of a spreadsheet."""
_OLDEST: Final = 120
"""Years that nobody has outlived by much: two digits of a year mean no birth before."""


def plain_number(text: str) -> str:
    """Takes off what spreadsheets put around a number:
    ``="…"``, an apostrophe, ``.0``, thousands, a whole exponent.

    Any other text comes back as it is, without the spaces around it and without signs that nobody sees.
    """
    seen = "".join(sign for sign in text if unicodedata.category(sign) != "Cf")
    clean = "№".join(unicodedata.normalize("NFKC", part) for part in seen.split("№")).strip()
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
    """Gives the normal form of a policy number as it was typed, printed or copied; None for what is none.

    Letters may belong to an old number, so only those that name the number are left out.
    """
    plain = plain_number(text)
    words = set(_LETTERS.findall(plain.lower()))
    digits = "".join(sign for sign in plain if sign.isdigit())
    if digits.isascii() and words <= _NAMES_OF_POLICY | _NAMES_OF_NUMBER:
        if len(digits) == 16:
            return digits
        if not words.isdisjoint(_NO_SERIES):
            return digits if len(digits) == 9 else None
    if len(digits) == 9 and words <= _NAMES_OF_NUMBER:
        plain = digits if _AMOUNT.search(plain) is None else plain
    number = normalize.policy_number(plain)
    return number if number and any(sign.isdigit() for sign in number) else None


def snils(text: str) -> str | None:
    """Gives the digits of a SNILS as it was typed, printed or copied; None for what is none."""
    plain = plain_number(text)
    named = set(_LETTERS.findall(plain.lower())) <= _NAMES_OF_NUMBER | {"снилс", "snils"}
    return normalize.snils("".join(sign for sign in plain if sign.isdigit())) if named else None


def is_rounded(text: str) -> bool:
    """Tells whether a spreadsheet has kept 15 of 16 digits: an exponent, a digit less, or 0 at the end."""
    clean = "".join(plain_number(text).split())
    if _EXPONENT.fullmatch(clean):
        return True
    if set(_LETTERS.findall(clean.lower())) <= _NAMES_OF_POLICY | _NAMES_OF_NUMBER:
        clean = "".join(sign for sign in clean if sign.isdigit())
    return (
        clean.isascii()
        and clean.isdigit()
        and (len(clean) == _SHEET_DIGITS or (len(clean) == 16 and clean[-1] == "0"))
    )


def birth_dates(text: str, today: date) -> list[date]:
    """Gives every date that a typed birth date may mean: one where it is plain, none where it is no date.

    The day comes before the month. Two digits of a year may mean two centuries.
    Five digits are a spreadsheet's day.
    """
    found = _meant_dates(text, today)
    return sorted({one for one in found if today.year - _OLDEST - 10 <= one.year and one <= today})


def whole_date(text: str) -> date | None:
    """Gives the date that was typed with all four digits of its year; None for anything else."""
    found = _meant_dates(text, date.min)
    return found[0] if len(found) == 1 else None


def _meant_dates(text: str, today: date) -> list[date]:
    clean = _MIDNIGHT.sub("", plain_number(text).lower())
    clean = _YEAR_WORD.sub("", clean.translate(_SIGNS_OF_DATE).strip())
    clean = _WEEKDAY.sub("", clean)
    if _DAY_NUMBER.fullmatch(clean):
        found = [_DAY_ZERO + timedelta(days=int(clean))]
    elif parts := _YEAR_FIRST.fullmatch(clean):
        found = _dates(parts[1], parts[2], parts[3], today)
    elif parts := _DAY_FIRST.fullmatch(clean):
        found = _dates(parts[3], parts[2], parts[1], today)
    elif parts := _IN_WORDS.fullmatch(clean):
        found = _dates(parts[3], _month(parts[2]), parts[1], today)
    else:
        found = [
            *(_dates(parts[3], parts[2], parts[1], today) if (parts := _UNPARTED.fullmatch(clean)) else ()),
            *(
                _dates(parts[1], parts[2], parts[3], today)
                if (parts := _UNPARTED_YEAR_FIRST.fullmatch(clean))
                else ()
            ),
        ]
    return found


def _month(word: str) -> str:
    return next((str(number) for number, names in enumerate(_MONTHS, 1) if word.startswith(names)), "0")


def _dates(year: str, month: str, day: str, today: date) -> list[date]:
    years = [int(year)]
    if len(year) == 2:
        years = [
            one for one in (1900 + int(year), 2000 + int(year)) if today.year - _OLDEST < one <= today.year
        ]
    found = []
    for one in years:
        try:
            found.append(date(one, int(month), int(day)))
        except ValueError:
            continue
    return found
