"""What people at a terminal read in place of names of the code: the words of the console, in tables."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any

from rich.table import Table

from medmost.domain.record import SYSTEM_NAMES
from medmost.domain.values.moscow_time import moscow_time
from medmost.i18n.names import kind_name, system_name
from medmost.terminal.output import lang, out


def words() -> Mapping[str, str]:
    """Returns the console's words in the language that was asked for. They take a moment to load."""
    from medmost.i18n.texts import TEXTS

    return TEXTS[lang()]


def named(name: str) -> str:
    """Returns a system or a data type as people call it, and any other word as it is."""
    return system_name(name, lang()) if name in SYSTEM_NAMES else kind_name(name, lang())


def in_words(name: str) -> str:
    """Returns a system, a data type or a stage in words at a terminal; as it is for programs in a pipe."""
    if not out.is_terminal:
        return name
    return stage(name) if named(name) == name else named(name)


def stage(name: str) -> str:
    """Returns a stage in words."""
    from medmost.i18n.texts import stage_name

    return stage_name(name, lang())


def at(moment: float | str | None) -> str:
    """Returns a moment, in seconds since 1970 or ISO, as Moscow's clocks show it; a dash for none."""
    if moment is None or moment == "":
        return "–"
    seconds = datetime.fromisoformat(moment).timestamp() if isinstance(moment, str) else moment
    return moscow_time(seconds)


def table(*columns: str) -> Table:
    """Returns an empty table; a narrow terminal folds its cells and cuts none."""
    made = Table(box=None)
    for column in columns:
        made.add_column(column[:1].upper() + column[1:], overflow="fold")
    return made


def counted(numbers: Mapping[str, Any], prefix: str = "") -> str:
    """Returns `противоречие 8, не читается 4`: what is not zero, each by its word."""
    known = words()
    return ", ".join(
        f"{known.get(prefix + name, name)} {number}" for name, number in numbers.items() if number
    )


def kind_label(row: dict[str, Any]) -> str:
    """The kind's title; its name where the process that answered is of an earlier release."""
    return str(row.get("kind_title", {}).get(lang(), row["kind"]))
