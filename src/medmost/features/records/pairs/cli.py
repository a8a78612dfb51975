"""The `medmost records` commands: list, inspect and release pairs."""

import sys
from pathlib import Path
from typing import Annotated, Final

import typer
from msgspec import UNSET
from rich.table import Table
from rich.text import Text

from medmost.domain.record import SYSTEM_NAMES
from medmost.domain.states import PairState
from medmost.domain.values.pair_ids import format_pair_id
from medmost.features.daily_work.patients.schemas import FindPatients, ShowPatient
from medmost.features.records.pairs.choices import SENT_BY_LABELS
from medmost.features.records.pairs.schemas import (
    Card,
    ListPairs,
    OutdatedCopy,
    PairDelivery,
    PairSummary,
    ReleasePair,
    ShowPairs,
)
from medmost.i18n.choices import FINDING_LABELS, HOLD_LABELS, PAIR_STATE_LABELS
from medmost.operations.base import LocalizedText
from medmost.terminal.execute import fetch, finish, perform, run_and_confirm, run_and_print
from medmost.terminal.formatting import at, table, translate
from medmost.terminal.options import Clinic, Config, Json, Kind, Values, pair_id
from medmost.terminal.output import lang, localized, out
from medmost.terminal.responses import typed
from medmost.translation import gettext as _

MAX_CARDS: Final = 3
"""The maximum number of records that are printed in full. More are printed as a summary table."""


def print_review_list(rows: list[PairSummary]) -> None:
    """Print the records that need review, with their invalid fields."""
    if not rows:
        out.print(_("No records need review"))
        return
    out.print(pairs_table(rows))
    out.print(
        _("Details: medmost records show ID; to check again: medmost records release --check --pair ID")
    )


def pairs_table(rows: list[PairSummary]) -> Table:
    """Return a table of records and their states."""
    pair_table = table("ID", translate("Data type"), translate("Record"), translate("State"))
    if any(row.outdated for row in rows):
        pair_table.add_column(translate("Reason"), overflow="fold")
        pair_table.add_column(translate("Outdated since"), overflow="fold")
    for row in rows:
        fields = ", ".join(problem.title[lang()] for problem in row.problems)
        state = PAIR_STATE_LABELS[lang()].get(row.shown_state, row.state)
        fields = fields or HOLD_LABELS[lang()].get(row.hold or "", "") or row.refused or _omitted(row)
        pair_table.add_row(
            format_pair_id(row.pair),
            row.kind_title[lang()],
            row.key or "–",
            f"{state}: {fields}" if fields else state,
            *(_outdated_cells(row.outdated) if row.outdated else ()),
        )
    return pair_table


def _outdated_cells(copy: OutdatedCopy) -> tuple[Text, str]:
    from medmost.i18n.formatting import short_duration

    return Text(copy.describe(lang())), f"{at(copy.since)} ({short_duration(copy.age_seconds, lang())})"


def _omitted(record: PairSummary | Card) -> str:
    fields = ", ".join(gap.title[lang()] for gap in record.gaps)
    return localized(_(t"omitted: {fields}")) if fields else ""


def _print_delivery(delivery: PairDelivery) -> None:
    reason = f": {delivery.why[lang()]}" if delivery.reason else ""
    next_at = localized(_(t"next attempt {at(delivery.next)}"))
    out.print(f"  → {localized(SYSTEM_NAMES[delivery.side])}{reason}; {next_at}")
    if delivery.response:
        out.print(f"    {delivery.response}", style="red")


def print_pair(cards: list[Card]) -> None:
    """Print each record in both systems, with its pending deliveries and conflicts.

    Field titles and code labels are taken from the mapping.
    """
    from medmost.i18n.field_errors import invalid_reason, invalid_value
    from medmost.i18n.formatting import format_value, translate_value_class

    if len(cards) > MAX_CARDS:
        out.print(_summary_table(cards))
        out.print(_("Details: medmost records show ID"))
        return

    def title(card: Card, field: str) -> str:
        return (
            translate("the whole record")
            if field == "*"
            else str(card.titles.get(field, {}).get(lang(), field))
        )

    for card in cards:
        state = _state(card)
        name = f"{card.kind_title[lang()]} {card.key or ''}".strip()
        out.print(f"{name} ({format_pair_id(card.pair)}): {state}", style="bold")
        if omitted := _omitted(card):
            out.print(f"  {omitted}", style="yellow")
        if count := card.waiting_records:
            out.print(_(t"  records waiting for this one: {count}"), style="yellow")
        if card.refused:
            out.print(f"  {card.refused}", style="red")
        if card.declined:
            out.print(_(t"  last declined request: {card.declined}"))
        for side, names in SYSTEM_NAMES.items():
            side_state = card.sides[side]
            version = localized(_(t"version {side_state.version}")) if side_state.ref else "–"
            out.print(f"  {localized(names)}: {side_state.ref or localized(_('no record'))}, {version}")
            for problem in (problem for problem in card.unfit if problem.side == side):
                reason = invalid_reason(problem.reason, problem.allowed, lang())
                value_text = invalid_value(
                    None if problem.value is UNSET else problem.value
                ) or translate_value_class(problem.value_class, lang())
                suffix = f" ({value_text})" if problem.reason != "missing" else ""
                out.print(f"    {problem.title[lang()]}: {reason}{suffix}", style="red")
            for name, value in (side_state.now or {}).items():
                out.print(
                    f"    {title(card, name)}: {format_value(value, card.codes.get(name, {}), lang()) or '–'}"
                )
        for row in card.history:
            when = format_value(row.at, {}, lang())
            channel = SENT_BY_LABELS[lang()][row.channel or "nobody"]
            out.print(f"  {row.status}, {when}: {channel}")
        for delivery in card.deliveries:
            _print_delivery(delivery)
        for field in card.conflicts:
            name = title(card, field)
            out.print(_(t"  conflict: {name}"), style="yellow")
        entry_count = len(card.story)
        out.print(_(t"  audit log entries: {entry_count} (--json)"))


def _state(card: Card) -> str:
    state = PAIR_STATE_LABELS[lang()].get(card.shown_state, card.state)
    reason = ", ".join(FINDING_LABELS[lang()][what] for what in card.findings) or card.explanation.get(lang())
    # `no_consent` is also the state of the records of a suspended link.
    if reason and (card.state == PairState.NO_CONSENT or card.withheld_for):
        return reason
    return state if reason in (None, state) else f"{state}: {reason}"


def _summary_table(cards: list[Card]) -> Table:
    """Return a table with one row per record."""
    pair_table = table("ID", translate("Data type"), translate("Record"), translate("State"))
    for card in cards:
        state = _state(card)
        pair_table.add_row(format_pair_id(card.pair), card.kind_title[lang()], card.key or "–", state)
    return pair_table


pairs_app = typer.Typer(no_args_is_help=True, help="Inspect and release records")


@pairs_app.command("show")
def pairs_show(
    kind: Annotated[
        str,
        typer.Argument(
            metavar="NUMBER", help="policy number, record ID in either system, pair ID or data type"
        ),
    ],
    key: Annotated[
        str | None, typer.Argument(help="after a data type: parts of the key, joined by |")
    ] = None,
    config: Config = None,
    json: Json = False,
    values: Values = False,
) -> None:
    """Show a record in both systems, the planned action and the history."""
    request = ShowPairs(kind=kind, key=key or "", values=values, titles=not json and sys.stdout.isatty())
    code, cards = perform(config, request)
    if any(card["state"] != PairState.IN_SYNC for card in cards):
        explanations = _explanations(config, format_pair_id(cards[0]["pair"]))
        cards = [card | {"explanation": explanations.get(card["pair"], {})} for card in cards]
    finish((code, cards), json, at_terminal=typed(list[Card], print_pair))


def _explanations(config: Path | None, record: str) -> dict[int, LocalizedText]:
    """Return the reasons that `medmost patient show` gives for the records of a record's patient."""
    reasons: dict[int, LocalizedText] = {}
    for pair in fetch(config, FindPatients(record)):
        after: int | None = 0
        while after is not None:
            patient = fetch(config, ShowPatient(pair, after))
            reasons |= {item.record.pair: item.cause.text for item in patient.records if item.cause}
            if patient.obstacle:
                reasons |= {policy.pair: patient.obstacle.text for policy in patient.policies}
            after = patient.more
    return reasons


@pairs_app.command("list")
def pairs_list(
    *,
    config: Config = None,
    json: Json = False,
    kind: Kind = None,
    state: Annotated[
        str | None,
        typer.Option(
            help="ambiguous, quarantined, refused, invalid, conflict, foreign, gap, withheld, outdated, "
            "behind …"
        ),
    ] = None,
    limit: Annotated[int, typer.Option(help="maximum number of results")] = 200,
    clinic: Clinic = None,
    values: Values = False,
) -> None:
    """List the records that need review: duplicate, quarantined, rejected or invalid.

    Exit with 1 if there are any.
    """
    request = ListPairs(kind=kind, state=state, limit=limit, clinic=clinic, values=values)
    run_and_print(config, request, json, at_terminal=print_review_list)


@pairs_app.command("release")
def pairs_release(
    kind: Annotated[str | None, typer.Argument(help="data type, such as policy")] = None,
    key: Annotated[str | None, typer.Argument(help="parts of the key, separated by |")] = None,
    config: Config = None,
    json: Json = False,
    pair: Annotated[
        int | None,
        typer.Option("--pair", parser=pair_id, metavar="ID", help="pair ID from medmost records list"),
    ] = None,
    *,
    check: Annotated[bool, typer.Option("--check", help="only read again; accept no identity")] = False,
    same_person: Annotated[
        bool,
        typer.Option("--same-person", help="confirm that a corrected card has always described one person"),
    ] = False,
    withdrawn: Annotated[
        bool, typer.Option("--withdrawn", help="confirm that the copy was withdrawn by other means")
    ] = False,
) -> None:
    """Release a held record (a duplicate or patient mismatch) after fixing the cause.

    Exit with 1 if it still needs review.
    """
    if pair is None and (kind is None or key is None):
        raise typer.BadParameter(localized(_("specify KIND and KEY, or --pair")))
    run_and_confirm(
        config,
        ReleasePair(
            kind=kind, key=key, pair=pair, check_only=check, same_person=same_person, withdrawn=withdrawn
        ),
        json,
    )
