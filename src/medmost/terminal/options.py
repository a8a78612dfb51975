"""Command-line options shared by several commands."""

from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from medmost.domain.values.pair_ids import parse_pair_id

if TYPE_CHECKING:
    from medmost.domain.values.moscow_time import Span

Config = Annotated[
    Path | None, typer.Option("--config", help="configuration directory", envvar="MEDMOST_CONFIG")
]
Json = Annotated[bool, typer.Option("--json", help="print JSON")]
AlwaysJson = Annotated[bool, typer.Option("--json", help="has no effect, because the output is always JSON")]
Kind = Annotated[str | None, typer.Option("--kind", help="only this data type")]
KindArgument = Annotated[str, typer.Argument(help="data type, such as policy")]
Clinic = Annotated[str | None, typer.Option("--clinic", help="only the clinic with this OID")]
Older = Annotated[float | None, typer.Option("--older", min=0, help="only items older than this many hours")]
Limit = Annotated[int | None, typer.Option("--limit", min=1, help="maximum number of results")]
Values = Annotated[bool, typer.Option("--values", help="show values (personal data!)")]
Proposals = Annotated[
    list[str] | None,
    typer.Option(
        "--proposal", metavar="ID", help="approve only if the proposal has this ID; repeat for several"
    ),
]
_DATE_FORMATS = ["%Y-%m-%d", "%d.%m.%Y"]
Since = Annotated[
    datetime | None,
    typer.Option("--since", formats=_DATE_FORMATS, help="on or after this date (Moscow time)"),
]
Until = Annotated[
    datetime | None,
    typer.Option("--until", formats=_DATE_FORMATS, help="on or before this date (Moscow time)"),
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
