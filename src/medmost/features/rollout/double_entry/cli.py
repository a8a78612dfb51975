"""The `medmost entries` commands, which clerks use to review double-entry and shadow comparisons."""

from pathlib import Path
from typing import Annotated, Final

import typer
from msgspec import UNSET

from medmost.domain.rollout.double_entry import direction_label
from medmost.features.rollout.double_entry.schemas import (
    Corrections,
    CountEntries,
    Entry,
    EntryCounts,
    EntryLine,
    EntryPage,
    JudgeEntries,
    ListCorrections,
    ListEntries,
    ShowEntry,
    ShowNeeded,
)
from medmost.i18n.choices import VERDICT_LABELS
from medmost.i18n.formatting import format_key
from medmost.i18n.labels import Choices, Label
from medmost.terminal.execute import run_and_confirm, run_and_print
from medmost.terminal.formatting import at, display_name, table, translate
from medmost.terminal.options import Config, Json, Kind
from medmost.terminal.output import lang, localized, out
from medmost.translation import gettext as _
from medmost.translation import pgettext

app = typer.Typer()

Organization = Annotated[
    str | None, typer.Option("--organization", help="only records of the organization with this OID")
]

COLUMN_LABELS: Final = Choices(
    {
        "kind": Label("Data type"),
        "organization": Label("Organization"),
        "field": Label("Field"),
    }
)


@app.command("list")
def entries_list(
    *,
    config: Config = None,
    kind: Kind = None,
    verdict: Annotated[
        str | None, typer.Option(help="waiting, equal, undecided, medmost, gosuslugi, emias …")
    ] = None,
    organization: Organization = None,
    after: Annotated[int, typer.Option(help="start after this ID")] = 0,
    limit: Annotated[int, typer.Option(help="maximum number of results")] = 50,
    json: Json = False,
) -> None:
    """List the comparisons that need review.

    Exit with 1 if there are any. With --verdict, exit with 0.
    """
    request = ListEntries(kind=kind, verdict=verdict, organization=organization, after=after, limit=limit)
    run_and_print(config, request, json, _print_entries)


@app.command("show")
def entries_show(
    id_: Annotated[int, typer.Argument(metavar="ID", help="ID from entries list")],
    config: Config = None,
    json: Json = False,
    values: Annotated[bool, typer.Option("--values", help="show values (personal data!)")] = False,
) -> None:
    """Show one comparison: what medmost would have written and what staff entered."""
    run_and_print(config, ShowEntry(id=id_, values=values), json, at_terminal=_print_entry)


@app.command("judge")
def entries_judge(
    verdict: Annotated[
        str, typer.Argument(help="medmost, gosuslugi, emias, both-fine; in shadow also right")
    ],
    ids: Annotated[list[int], typer.Argument(metavar="IDS", help="ID from entries list")],
    config: Config = None,
    json: Json = False,
    reason: Annotated[str, typer.Option("--reason", help="reason (stored encrypted)")] = "",
) -> None:
    """Record the source of an error: medmost, data entry in Gosuslugi or EMIAS, or none if both values are
    acceptable.
    """
    run_and_confirm(config, JudgeEntries(ids=ids, verdict=verdict, reason=reason), json)


@app.command("corrections")
def entries_corrections(
    config: Config = None,
    kind: Kind = None,
    organization: Organization = None,
    file: Annotated[Path | None, typer.Option("--file", help="write the list to an .xlsx file")] = None,
    json: Json = False,
) -> None:
    """List the records that staff must correct.

    Keys are masked. Exit with 1 if there are any.
    """
    target = str(file.resolve()) if file else None
    request = ListCorrections(kind=kind, organization=organization, file=target, lang=lang())
    run_and_print(config, request, json, _print_corrections)


@app.command("needed")
def entries_needed(
    number: Annotated[str, typer.Argument(metavar="NUMBER", help="policy number")],
    config: Config = None,
    json: Json = False,
) -> None:
    """Check whether a policy still needs double entry.

    In JSON, "twice" means that it does, and "once" that medmost synchronizes its records.
    """
    run_and_print(config, ShowNeeded(policy_number=number), json, at_terminal=_print_needed)


@app.command("numbers")
def entries_numbers(
    config: Config = None,
    kind: Kind = None,
    by: Annotated[
        str,
        typer.Option("--by", help="group by (comma-separated): kind, day, operation, organization, field"),
    ] = "kind",
    days: Annotated[int, typer.Option("--days", help="number of days, or 0 for all time")] = 0,
    json: Json = False,
) -> None:
    """Print the number of comparisons, medmost errors and staff errors."""
    run_and_print(config, CountEntries(kind=kind, by=by.split(","), days=days), json, _print_statistics)


def _verdict_label(name: str) -> str:
    """Return a verdict's label."""
    return VERDICT_LABELS[lang()].get(name, display_name(name))


def _field_titles(row: EntryLine) -> str:
    return ", ".join(row.titles.get(name, {}).get(lang(), name) for name in row.fields)


def _print_summary(row: EntryLine) -> None:
    route = f"{display_name(row.entered_first)} → {display_name(row.compared_at)}"
    name = f"{display_name(row.kind)} {format_key(row.key, lang())}"
    line = f"{row.id}  {at(row.since)}  {name}  {route}  {_verdict_label(row.verdict)}"
    out.print(f"{line}  {_field_titles(row)}")


def _print_entry(entry: Entry) -> None:
    """Print a comparison, with the differing values if they were requested, and the possible verdicts."""
    _print_summary(entry)
    if entry.entered is not UNSET:
        from medmost.features.rollout.double_entry.value_rows import value_rows

        rows = table(translate("Field"), "medmost", _("staff"))
        for title, planned, entered in value_rows(entry, lang()):
            rows.add_row(title, planned or "–", entered or "–")
        out.print(rows)
    for title, lines in entry.document:
        out.print("\n  ".join([title, *lines]))
    for verdict, label in entry.answers.items():
        out.print(f"{label[lang()]}: medmost entries judge {verdict} {entry.id}")


def _print_needed(needed: dict[str, str]) -> None:
    twice = localized(_("enter in both systems"))
    once = localized(_("no double entry needed"))
    for kind, entry in needed.items():
        out.print(f"{display_name(kind)}: {twice if entry == 'twice' else once}")


def _print_entries(page: EntryPage) -> None:
    for row in page.rows:
        _print_summary(row)
    for kind, counts in page.counts.items():
        out.print(
            f"{display_name(kind)}: "
            + ", ".join(f"{_verdict_label(verdict)} {count}" for verdict, count in counts.items())
        )
    if not page.counts:
        out.print(_("Nothing to compare yet"))


def _print_corrections(corrections: Corrections) -> None:
    for row in corrections.rows:
        out.print(
            f"{row.id}  {display_name(row.correct_at)}  "
            f"{display_name(row.kind)} {format_key(row.key, lang())}  {_field_titles(row)}"
        )
    out.print(_(t"To correct: {len(corrections.rows)}"))


def _group_name(column: str, value: str) -> str:
    return localized(direction_label(value)) if column == "operation" else display_name(value)


def _print_statistics(rows: list[EntryCounts]) -> None:
    """Print the error rates of medmost and of users. Undecided comparisons count as medmost errors."""
    if not rows:
        out.print(_("Nothing to compare yet"))
        return
    statistics = table()
    keys = ("kind", "day", "operation", "organization", "field")
    group_columns = [name for name in keys if getattr(rows[0], name) is not UNSET]
    for column in group_columns:
        statistics.add_column(COLUMN_LABELS[lang()].get(column, column), overflow="fold")
    for column in (localized(_("compared")), "medmost", localized(pgettext("double entry", "staff"))):
        statistics.add_column(column, justify="right", no_wrap=True)
    for row in rows:
        medmost_errors = row.medmost + row.undecided
        user_errors = row.gosuslugi + row.emias
        error_cells = (
            f"{medmost_errors} ({row.medmost_rate:.2%})",
            f"{user_errors} ({row.people_rate:.2%})",
        )
        statistics.add_row(
            *(_group_name(name, getattr(row, name)) for name in group_columns),
            str(row.compared),
            *error_cells,
        )
    out.print(statistics)
