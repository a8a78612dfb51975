"""Types of the fields of an added collection: how each system spells and checks a value."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from medmost_stand import formats
from medmost_stand.world import spelling as say

Say = Callable[[Any], Any]


@dataclass(frozen=True, slots=True)
class Type:
    """`say` turns a neutral value into the wire form of a system, `format` is what the system checks;
    `broken` is a wire value that no reading fits."""

    say: Mapping[str, Say]
    format: Mapping[str, formats.Format]
    broken: Any = None


def _same(value: Any) -> Any:
    return value


def _both(form: formats.Format, broken: Any = None) -> Type:
    return Type({"emias": _same, "gosuslugi": _same}, {"emias": form, "gosuslugi": form}, broken)


def _two(
    emias: tuple[Say, formats.Format], gosuslugi: tuple[Say, formats.Format], broken: Any = None
) -> Type:
    return Type(
        {"emias": emias[0], "gosuslugi": gosuslugi[0]}, {"emias": emias[1], "gosuslugi": gosuslugi[1]}, broken
    )


TYPES: Mapping[str, Type] = {
    "text": _both(formats.TEXT),
    "identifier": _both(formats.IDENTIFIER),
    "policy": _both(formats.POLICY),
    "oid": _both(formats.OID),
    "email": _both(formats.EMAIL),
    "snils": _two(
        (_same, formats.pattern(r"\d{11}", "СНИЛС из 11 цифр")),
        (say.russian_snils, formats.pattern(r"\d{3}-\d{3}-\d{3} \d{2}", "СНИЛС вида 112-233-445 95")),
    ),
    "phone": _two(
        (_same, formats.pattern(r"\+7\d{10}", "телефон вида +79102206415")),
        (say.russian_phone, formats.pattern(r"\+7\(\d{3}\)\d{7}", "телефон вида +7(910)2206415")),
    ),
    "date": _two((say.iso_date, formats.ISO_DATE), (say.russian_date, formats.RU_DATE), "2026-02-31"),
    "time": _two(
        (say.iso_time, formats.ISO_TIME), (say.russian_time, formats.RU_TIME), "2026-02-31T10:00:00+03:00"
    ),
    "integer": _two(
        (_same, formats.INTEGER), (str, formats.pattern(r"-?\d+", "целое число цифрами")), "много"
    ),
    "number": _two((_same, formats.NUMBER), (say.russian_decimal, formats.COMMA_NUMBER), "много"),
    "flag": _two((_same, formats.FLAG), (say.yes_no, formats.codes("Да", "Нет")), "возможно"),
}
"""`code` is made from its list, see `code`."""


def code(words: Mapping[str, Mapping[str, str]]) -> Type:
    """A closed list: neutral code -> the word of each system."""
    said = {
        system: {neutral: row[system] for neutral, row in words.items()} for system in ("emias", "gosuslugi")
    }
    return Type(
        {system: table.__getitem__ for system, table in said.items()},
        {system: formats.codes(*table.values()) for system, table in said.items()},
        "НЕИЗВЕСТНО",
    )
