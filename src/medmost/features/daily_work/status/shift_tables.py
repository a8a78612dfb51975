"""The shift report as tables of text, which the page, the command and the CSV file share."""

from collections.abc import Iterator
from math import ceil
from typing import Final, NamedTuple

from medmost.features.daily_work.status.schemas import MonthTotals, ShiftReport, ShiftTrouble, SystemTotals
from medmost.i18n.choices import EVENT_LABELS
from medmost.i18n.formatting import at
from medmost.i18n.journal_entries import action_name, actor_name
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang, Titles, duration, kind_name, system_name

Cell = str | int
UNKNOWN: Final = Label("unknown")
TOTALS_COLUMNS: Final = (Label("Figure"), Label("System"), Label("Data type"), Label("Value"))
_INCIDENT_COLUMNS: Final = (
    Label("Event"),
    Label("System"),
    Label("Data type"),
    Label("Since"),
    Label("Duration"),
    Label("Code"),
)
_ACTION_COLUMNS: Final = (Label("Action"), Label("Count"), Label("User"), Label("Last time"))
EXPIRED_NOTE: Final = Label(
    "An incident is listed for 31 days after its end, so this list may be incomplete."
)
TRUNCATED_NOTE: Final = Label("Not everything is shown: the rest is in the journal.")


class TotalsRow(NamedTuple):
    figure: str
    system: str
    kind: str
    value: Cell


def totals_rows(totals: MonthTotals, lang: Lang, titles: Titles) -> list[TotalsRow]:
    """Return one row for each figure of a month."""

    def rows(*figures: tuple[Label, Cell | None]) -> list[TotalsRow]:
        return [TotalsRow(label.text(lang), "", "", _or_unknown(value, lang)) for label, value in figures]

    outage = totals.remd_outage_seconds
    return [
        *rows(
            (Label("Linked citizens at the end of the period"), totals.linked_citizens),
            (Label("New links"), totals.new_links),
            (Label("Withdrawn consents"), totals.withdrawals),
            (Label("Documents registered in REMD"), totals.registered_documents),
            (Label("Registered documents that Gosuslugi hides"), totals.hidden_documents),
            (Label("Documents rejected by REMD"), totals.rejected_documents),
            (Label("Duration of REMD's outages"), None if outage is None else duration(outage, lang)),
            (Label("Appointments booked by citizens"), totals.bookings),
            (Label("Appointments canceled by citizens"), totals.cancellations),
        ),
        *(row for name, system in totals.systems.items() for row in _system_rows(name, system, lang, titles)),
        *rows(
            (Label("Open tasks at the end of the period"), totals.open_tasks),
            (Label("Urgent tasks at the end of the period"), totals.urgent_tasks),
            (Label("Highest number of open tasks"), totals.peak_tasks),
        ),
    ]


def _or_unknown(value: Cell | None, lang: Lang) -> Cell:
    return UNKNOWN.text(lang) if value is None else value


def _system_rows(system: str, totals: SystemTotals, lang: Lang, titles: Titles) -> Iterator[TotalsRow]:
    def row(label: Label, value: Cell | None, kind: str = "") -> TotalsRow:
        return TotalsRow(label.text(lang), system_name(system, lang), kind, _or_unknown(value, lang))

    def delay(seconds: float | None) -> str | None:
        if seconds is None:
            return None if totals.delivered is None else "–"
        return duration(ceil(seconds), lang)  # rounded up, because it is an upper bound

    yield row(Label("Delivered records, in total"), totals.delivered)
    for entry in totals.kinds:
        yield row(Label("Delivered records"), entry.count, kind_name(entry.kind, lang, titles))
    yield row(Label("Half were delivered within"), delay(totals.median_delay_seconds))
    yield row(Label("95 in 100 were delivered within"), delay(totals.p95_delay_seconds))
    yield row(Label("Number of outages"), totals.outages)
    seconds = totals.outage_seconds
    yield row(Label("Duration of outages"), None if seconds is None else duration(seconds, lang))


def describe_gap(report: ShiftReport, lang: Lang) -> str:
    """Return a warning if the totals do not cover the whole period, and otherwise an empty string."""
    if report.totals is None or (since := report.totals.counted_since) == report.since:
        return ""
    if since is None:
        return Label("No totals are stored for this month.").text(lang)
    message = Label("The totals start at {time}. The figures before that time are unknown.")
    return message.text(lang).format(time=at(since, lang))


def csv_rows(report: ShiftReport, lang: Lang, titles: Titles) -> list[list[Cell]]:
    """Return the period and the page's tables, each with its column names, separated by empty rows."""

    def header(columns: tuple[Label, ...]) -> list[Cell]:
        return [column.text(lang) for column in columns]

    period = f"{at(report.since, lang)} – {at(report.until, lang)}"
    rows: list[list[Cell]] = [[Label("Period").text(lang), period, Label("Moscow time").text(lang)]]
    if gap := describe_gap(report, lang):
        rows.append([gap])
    if report.totals:
        rows += [[], header(TOTALS_COLUMNS), *([*row] for row in totals_rows(report.totals, lang, titles))]
    rows += [[], header(_INCIDENT_COLUMNS)]
    rows += (_incident_row(incident, lang, titles) for incident in report.troubles)
    if report.expired:
        rows.append([EXPIRED_NOTE.text(lang)])
    rows += [[], header(_ACTION_COLUMNS)]
    rows += (
        [action_name({"act": row.act}, lang), row.count, actor_name(row.actor, lang), at(row.last, lang)]
        for row in report.acts
    )
    if report.more:
        rows.append([TRUNCATED_NOTE.text(lang)])
    return rows


def _incident_row(incident: ShiftTrouble, lang: Lang, titles: Titles) -> list[Cell]:
    length = Label("ongoing").text(lang)
    if incident.until is not None:
        length = duration(incident.until - incident.since, lang) if incident.until > incident.since else ""
    return [
        EVENT_LABELS[lang][incident.event] + (f" × {incident.count}" if incident.count > 1 else ""),
        system_name(incident.system, lang) if incident.system else "",
        kind_name(incident.kind, lang, titles) if incident.kind else "",
        at(incident.since, lang),
        length,
        incident.code,
    ]
