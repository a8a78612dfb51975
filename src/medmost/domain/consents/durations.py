"""Durations as people write them: «5 лет», «пяти (5) лет», «полгода» or «1 год 6 мес.»."""

import calendar
import re
from datetime import date
from typing import Final, NamedTuple

_NUMERALS: Final = {
    "од(?:ин|ного|ну|ной|но)|one": 1, "дв(?:а|е|ух)|two": 2, "тр(?:и|ех)|three": 3, "четыр(?:е|ех)|four": 4,
    "пят[ьи]|five": 5, "шест[ьи]|six": 6, "сем[ьи]": 7, "вос(?:емь|ьми)": 8, "девят[ьи]": 9,
    "десят[ьи]|ten": 10, "одиннадцат[ьи]": 11, "двенадцат[ьи]": 12, "тринадцат[ьи]": 13,
    "четырнадцат[ьи]": 14, "пятнадцат[ьи]": 15, "шестнадцат[ьи]": 16, "семнадцат[ьи]": 17,
    "восемнадцат[ьи]": 18, "девятнадцат[ьи]": 19, "двадцат[ьи]": 20, "тридцат[ьи]": 30, "сорока?": 40,
    "пят[ьи]десяти?": 50, "шест[ьи]десяти?": 60, "сем[ьи]десяти?": 70, "вос(?:емь|ьми)десяти?": 80,
    "девяност[оа]": 90, "ст[оа]": 100, "полтора|полутора": 1.5, "полу?": 0.5,
}  # fmt: skip
_NUMERAL: Final = "|".join(f"(?:{pattern})" for pattern in _NUMERALS)
_COUNT: Final = (
    rf"(?:(?!(?:19|20)\d\d)\d{{1,4}}(?:[.,][05])?(?:-?(?:х|ех|ух|т[иь]|и|ми|го))?"
    rf"|(?:(?:{_NUMERAL}) )?(?:{_NUMERAL}))"
    r"(?: ?\([\w ]+\))?[- ]?(?:(?:календарн|полн)\w+ )?"
)
_YEARS: Final = r"года?|лет(?:н\w+|ия)?|г|л|years?|yrs?"
_MONTHS: Final = r"месяц(?:а|ев)?|мес|months?"
_WEEKS: Final = r"недел[ьяию]|нед|weeks?"
_DAYS: Final = r"день|дня|дней|дн|суток|сутки|days?"
_UNIT: Final = rf"(?:{_YEARS}|{_MONTHS}|{_WEEKS}|{_DAYS})\b"
_PART: Final = re.compile(rf"({_COUNT})?({_UNIT})")
DURATION: Final = (
    r"(?<!\w)(?<!\d[.,-])(?!(?<=20\d\d/)\d\d ?г)"  # «2025/26 год» is not 26 years
    rf"{_COUNT}{_UNIT}(?:\.? (?:и )?{_COUNT}(?:{_MONTHS}|{_DAYS})\b)*"
)
"""The pattern of a duration in lowercase text without «ё»."""
UNIT_ALONE: Final = r"\b(?:года?|месяца?|неделю|a year|a month)\b"
"""The pattern of a duration without a number, as in «на год»."""


class Duration(NamedTuple):
    months: int = 0
    days: int = 0

    def after(self, start: date) -> date:
        """Return the last day of a term. It has the same day of the month as `start`, if that exists."""
        year, month = divmod(start.year * 12 + start.month - 1 + self.months, 12)
        year = min(year, date.max.year)
        day = date(year, month + 1, min(start.day, calendar.monthrange(year, month + 1)[1]))
        return date.fromordinal(min(day.toordinal() + self.days, date.max.toordinal()))


def read_duration(text: str) -> Duration:
    """Parse a text that matches `DURATION` or `UNIT_ALONE`."""
    months = 0.0
    days = 0.0
    for count, unit in _PART.findall(text):
        number = _number(count)
        if re.fullmatch(_YEARS, unit):
            months += 12 * number
        elif re.fullmatch(_MONTHS, unit):
            months += number
        else:
            days += number * (7 if re.fullmatch(_WEEKS, unit) else 1)
    return Duration(int(months), int(days + months % 1 * 30))


def _number(count: str) -> float:
    if digits := re.search(r"\d+(?:[.,]\d)?", count):
        return float(digits[0].replace(",", "."))
    words = re.findall(r"\w+", count)
    values = (value for pattern, value in _NUMERALS.items() for word in words if re.fullmatch(pattern, word))
    return sum(values) or 1
