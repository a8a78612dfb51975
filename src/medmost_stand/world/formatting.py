"""Value formatting for each system: Russian display formats for Gosuslugi, ISO and numbers for EMIAS."""

from datetime import date, datetime
from decimal import Decimal

from medmost_stand.world.model import MOSCOW, Body

POLICY_TYPES = {
    "1": "Полис ОМС старого образца",
    "2": "Временное свидетельство",
    "3": "Полис ОМС единого образца",
}
POLICY_STATUSES = {"active": "Действует", "closed": "Погашен"}
SEXES = {"M": "Мужской", "F": "Женский"}
SLOT_STATUSES = {"free": "Свободно", "busy": "Занято", "closed": "Закрыто"}
VISIT_STATUSES = {
    "booked": "Записан",
    "arrived": "Прибыл",
    "fulfilled": "Завершён",
    "noshow": "Не явился",
    "cancelled": "Отменена",
    "rejected": "Отклонена",
}
BOOKED_BY = {"portal": "Пациент", "registry": "Регистратура", "doctor": "Врач"}
CATEGORIES = {"laboratory": ("LAB", "Лабораторное"), "diagnostic": ("DIAG", "Диагностическое")}
RESULT_STATUSES = {"final": "Готов", "preliminary": "Предварительный", "cancelled": "Отменён"}
FLAGS = {"none": ("N", "Нет"), "low": ("L", "Ниже"), "high": ("H", "Выше")}


_TWO = tuple(f"{number:02}" for number in range(100))
"""Precomputed two-digit strings. A world has millions of dates, and a format spec is three times slower."""


def _moscow(value: datetime) -> datetime:
    return value if value.tzinfo is MOSCOW else value.astimezone(MOSCOW)


def _to_the_second(value: datetime) -> str:
    at = _moscow(value)
    return f"{at.year:04}-{_TWO[at.month]}-{_TWO[at.day]}T{_TWO[at.hour]}:{_TWO[at.minute]}:{_TWO[at.second]}"


def without_none(body: Body) -> Body:
    """Return the body without `None` values, because neither system writes null."""
    return {name: value for name, value in body.items() if value is not None}


def russian_date(value: date | None) -> str | None:
    """Format a date as `DD.MM.YYYY`."""
    return f"{_TWO[value.day]}.{_TWO[value.month]}.{value.year:04}" if value else None


def russian_time(value: datetime | None) -> str | None:
    """Format a time as `DD.MM.YYYY HH:MM` in Moscow time."""
    if not value:
        return None
    at = _moscow(value)
    return f"{_TWO[at.day]}.{_TWO[at.month]}.{at.year:04} {_TWO[at.hour]}:{_TWO[at.minute]}"


def iso_date(value: date | None) -> str | None:
    """Format a date as `YYYY-MM-DD`."""
    return value.isoformat() if value else None


def iso_time(value: datetime | None) -> str | None:
    """Format a time as `2026-11-23T10:00:00+03:00`."""
    return f"{_to_the_second(value)}+03:00" if value else None


def order_time(value: datetime) -> str:
    """Format a time for the order API, as `2023-12-13T14:23:02.000+0300`."""
    return f"{_to_the_second(value)}.{value.microsecond // 1000:03}+0300"


def russian_snils(value: str | None) -> str | None:
    """Format a SNILS as `112-233-445 95`."""
    return value and f"{value[:3]}-{value[3:6]}-{value[6:9]} {value[9:]}"


def russian_phone(value: str | None) -> str | None:
    """Format a phone number as `+7(910)2206415`."""
    return value and f"+7({value[2:5]}){value[5:]}"


def domestic_phone(value: str) -> str:
    """Format a phone number in domestic style, as `8 (910) 220-64-15`."""
    return f"8 ({value[2:5]}) {value[5:8]}-{value[8:10]}-{value[10:]}"


def russian_decimal(value: Decimal | float) -> str:
    return str(value).replace(".", ",")


def number(value: Decimal) -> int | float:
    """Convert a decimal to a JSON number, using an integer if it has no fractional part."""
    as_float = float(value)
    return int(as_float) if as_float.is_integer() else as_float


def yes_no(value: bool) -> str:
    return "Да" if value else "Нет"
