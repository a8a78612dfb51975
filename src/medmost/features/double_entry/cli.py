"""`medmost entries`: double entry and shadow as clerks see them."""

from __future__ import annotations

from datetime import datetime
from pathlib import Path
from typing import Annotated, Any
from zoneinfo import ZoneInfo

import typer
from rich.table import Table

from medmost.features.double_entry.schemas import (
    CountEntries,
    JudgeEntries,
    ListCorrections,
    ListEntries,
    ShowEntry,
    ShowNeeded,
)
from medmost.terminal.execute import act, ask
from medmost.terminal.formatting import in_words, words
from medmost.terminal.options import Config, Json, Kind
from medmost.terminal.output import lang, out, say, tell

app = typer.Typer()

Organization = Annotated[
    str | None, typer.Option("--organization", help="только записи организации с этим OID")
]


@app.command("list")
def entries_list(
    config: Config = None,
    kind: Kind = None,
    verdict: Annotated[
        str | None, typer.Option(help="waiting, equal, undecided, medmost, gosuslugi, emias …")
    ] = None,
    organization: Organization = None,
    after: Annotated[int, typer.Option(help="номер последнего показанного")] = 0,
    limit: Annotated[int, typer.Option(help="не больше стольких")] = 50,
    json: Json = False,
) -> None:
    """Сравнения, которые ждут ответа. Код 1, если есть."""
    request = ListEntries(kind=kind, verdict=verdict, organization=organization, after=after, limit=limit)
    ask(config, request, json, _listed)


@app.command("show")
def entries_show(
    id_: Annotated[int, typer.Argument(metavar="ID")],
    config: Config = None,
    json: Json = False,
    values: Annotated[bool, typer.Option("--values", help="показать значения (личные данные!)")] = False,
) -> None:
    """Одно сравнение: что записал бы medmost и что ввёл человек."""
    ask(config, ShowEntry(id=id_, values=values), json)


@app.command("judge")
def entries_judge(
    verdict: Annotated[str, typer.Argument(help="medmost, gosuslugi, emias, both-fine; в shadow ещё right")],
    ids: Annotated[list[int], typer.Argument(metavar="IDS")],
    config: Config = None,
    json: Json = False,
    reason: Annotated[str, typer.Option("--reason", help="почему; хранится зашифрованным")] = "",
) -> None:
    """Кто ошибся: medmost, вводивший на Госуслугах, вводивший в ЕМИАС, или допустимо и так, и так."""
    act(config, JudgeEntries(ids=ids, verdict=verdict, reason=reason), json)


@app.command("corrections")
def entries_corrections(
    config: Config = None,
    kind: Kind = None,
    organization: Organization = None,
    file: Annotated[Path | None, typer.Option("--file", help="записать список в .xlsx")] = None,
    json: Json = False,
) -> None:
    """Что людям исправить и где. Ключи скрыты. Код 1, если есть."""
    target = str(file.resolve()) if file else None
    request = ListCorrections(kind=kind, organization=organization, file=target, lang=lang())
    ask(config, request, json, _corrections)


@app.command("needed")
def entries_needed(
    number: Annotated[str, typer.Argument(metavar="NUMBER")], config: Config = None, json: Json = False
) -> None:
    """Вводить ли ещё записи этого полиса в обеих системах: twice — да, once — medmost передаст сам."""
    ask(config, ShowNeeded(policy_number=number), json)


@app.command("numbers")
def entries_numbers(
    config: Config = None,
    kind: Kind = None,
    by: Annotated[
        str, typer.Option("--by", help="через запятую: kind, day, operation, organization, field")
    ] = "kind",
    days: Annotated[int, typer.Option("--days", help="за столько дней; 0 — за всё время")] = 0,
    json: Json = False,
) -> None:
    """Сколько сравнено, сколько раз ошибся medmost и сколько раз люди."""
    ask(config, CountEntries(kind=kind, by=by.split(","), days=days), json, _numbers)


def _moment(at: float) -> str:
    return f"{datetime.fromtimestamp(at, ZoneInfo('Europe/Moscow')):%d.%m %H:%M}"


def _verdict(name: str) -> str:
    """Who was wrong, in words at a terminal."""
    return words().get(f"judged_{name}", in_words(name)) if out.is_terminal else name


def _fields(row: dict[str, Any]) -> str:
    return ", ".join(row["titles"].get(name, {}).get(lang(), name) for name in row["fields"])


def _listed(page: dict[str, Any]) -> None:
    for row in page["rows"]:
        where = f"{in_words(row['entered_first'])} → {in_words(row['compared_at'])}"
        about = f"{in_words(row['kind'])} {row['key']}"
        line = f"{row['id']}  {_moment(row['since'])}  {about}  {where}  {_verdict(row['verdict'])}"
        out.print(f"{line}  {_fields(row)}")
    for kind, counts in page["counts"].items():
        out.print(
            f"{in_words(kind)}: "
            + ", ".join(f"{_verdict(verdict)} {number}" for verdict, number in counts.items())
        )
    if not page["counts"]:
        tell("Сравнивать пока нечего", "Nothing to compare yet")


def _corrections(corrections: dict[str, Any]) -> None:
    for row in corrections["rows"]:
        out.print(
            f"{row['id']}  {in_words(row['correct_at'])}  "
            f"{in_words(row['kind'])} {row['key']}  {_fields(row)}"
        )
    tell(f"Исправить: {len(corrections['rows'])}", f"To correct: {len(corrections['rows'])}")


def _numbers(rows: list[dict[str, Any]]) -> None:
    """Errors of medmost beside those of people; what nobody has judged is medmost's."""
    if not rows:
        tell("Сравнивать пока нечего", "Nothing to compare yet")
        return
    table = Table(box=None)
    by = list(rows[0])[: list(rows[0]).index("compared")]
    for column in by:
        table.add_column(words().get(column, column) if out.is_terminal else column, overflow="fold")
    for column in (say("сравнений", "compared"), "medmost", say("люди", "people")):
        table.add_column(column, justify="right", no_wrap=True)
    for row in rows:
        ours, theirs = row["medmost"] + row["undecided"], row["gosuslugi"] + row["emias"]
        shares = (f"{ours} ({row['medmost_rate']:.2%})", f"{theirs} ({row['people_rate']:.2%})")
        table.add_row(*(in_words(str(row[name])) for name in by), str(row["compared"]), *shares)
    out.print(table)
