"""Command-line options shared by several commands."""

from __future__ import annotations

from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from medmost.domain.pair_ids import parse_pair_id

if TYPE_CHECKING:
    from medmost.domain.values.moscow_time import Span

Config = Annotated[
    Path | None, typer.Option("--config", help="каталог конфигурации", envvar="MEDMOST_CONFIG")
]
Json = Annotated[bool, typer.Option("--json", help="вывести результат в JSON")]
AlwaysJson = Annotated[bool, typer.Option("--json", help="ни на что не влияет: вывод всегда в JSON")]
Kind = Annotated[str | None, typer.Option("--kind", help="только этот тип данных")]
KindArgument = Annotated[str, typer.Argument(help="тип данных, например policy")]
Clinic = Annotated[str | None, typer.Option("--clinic", help="только медицинская организация с этим OID")]
Older = Annotated[float | None, typer.Option("--older", min=0, help="только старше указанного числа часов")]
_DATE_FORMATS = ["%Y-%m-%d", "%d.%m.%Y"]
Since = Annotated[
    datetime | None,
    typer.Option("--since", formats=_DATE_FORMATS, help="начиная с этой даты (по московскому времени)"),
]
Until = Annotated[
    datetime | None,
    typer.Option("--until", formats=_DATE_FORMATS, help="по эту дату включительно (по московскому времени)"),
]


def pair_id(text: str) -> int:
    """Parse a pair ID given on the command line, with or without its prefix."""
    pair = parse_pair_id(str(text))
    if pair is None:
        raise typer.BadParameter(f"{text!r} is not a pair ID")
    return pair


def days(since: datetime | None, until: datetime | None) -> Span:
    """Convert the `--since` and `--until` dates to the `since` and `before` fields of an operation."""
    from medmost.domain.values.moscow_time import span_of_days

    return span_of_days(*(day.date().isoformat() if day else "" for day in (since, until)))
