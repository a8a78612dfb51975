"""Field types of added collections, with each system's format and validation."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from medmost_stand.data import formats
from medmost_stand.world import formatting

Renderer = Callable[[Any], Any]


@dataclass(frozen=True, slots=True)
class Type:
    """A field type.

    `render` converts a canonical value to a system's format, and `format` is the validation that the system
    applies. `broken` is an example of an invalid value.
    """

    render: Mapping[str, Renderer]
    format: Mapping[str, formats.Format]
    broken: Any = None


def _same(value: Any) -> Any:
    return value


def _both(form: formats.Format, broken: Any = None) -> Type:
    return Type({"emias": _same, "gosuslugi": _same}, {"emias": form, "gosuslugi": form}, broken)


def _two(
    emias: tuple[Renderer, formats.Format], gosuslugi: tuple[Renderer, formats.Format], broken: Any = None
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
        (formatting.russian_snils, formats.pattern(r"\d{3}-\d{3}-\d{3} \d{2}", "СНИЛС вида 112-233-445 95")),
    ),
    "phone": _two(
        (_same, formats.pattern(r"\+7\d{10}", "телефон вида +79102206415")),
        (formatting.russian_phone, formats.pattern(r"\+7\(\d{3}\)\d{7}", "телефон вида +7(910)2206415")),
    ),
    "date": _two(
        (formatting.iso_date, formats.ISO_DATE), (formatting.russian_date, formats.RU_DATE), "2026-02-31"
    ),
    "time": _two(
        (formatting.iso_time, formats.ISO_TIME),
        (formatting.russian_time, formats.RU_TIME),
        "2026-02-31T10:00:00+03:00",
    ),
    "integer": _two(
        (_same, formats.INTEGER), (str, formats.pattern(r"-?\d+", "целое число цифрами")), "много"
    ),
    "number": _two((_same, formats.NUMBER), (formatting.russian_decimal, formats.COMMA_NUMBER), "много"),
    "flag": _two((_same, formats.FLAG), (formatting.yes_no, formats.codes("Да", "Нет")), "возможно"),
}
"""The `code` type is missing here, because `code()` builds it for each list of codes."""


def code(codes: Mapping[str, Mapping[str, str]]) -> Type:
    """Return an enumerated type. `codes` maps each canonical code to its value in each system."""
    by_system = {
        system: {neutral: row[system] for neutral, row in codes.items()} for system in ("emias", "gosuslugi")
    }
    return Type(
        {system: table.__getitem__ for system, table in by_system.items()},
        {system: formats.codes(*table.values()) for system, table in by_system.items()},
        "НЕИЗВЕСТНО",
    )
