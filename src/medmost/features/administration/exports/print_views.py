"""Printable pages that display a filtered list as a plain table."""

import time
from collections.abc import Awaitable, Callable
from typing import Any, Final, NamedTuple

from litestar import Response, get
from litestar.exceptions import NotFoundException
from litestar.params import FromPath
from msgspec import UNSET

from medmost.auth.roles import RECORDS, Right
from medmost.features.administration.exports.schemas import NotePrint
from medmost.features.common.views import record_names
from medmost.features.daily_work.tasks.schemas import ShowTask
from medmost.features.records.conflicts.schemas import ConflictLine, ListConflictPage
from medmost.features.records.conflicts.views import STATES
from medmost.features.records.failed_deliveries.schemas import ListFailedDeliveries
from medmost.features.records.pairs.schemas import ListClinics, ListPairs, PairSummary
from medmost.features.rollout.double_entry.schemas import ListCorrections
from medmost.features.rollout.double_entry.views import entry_names
from medmost.i18n.choices import CONFLICT_STATE_LABELS, HOLD_LABELS, PAIR_STATE_LABELS
from medmost.i18n.field_errors import invalid_reason
from medmost.i18n.formatting import at, delivery_reason, format_value
from medmost.i18n.labels import Choices, Label
from medmost.i18n.names import Lang, kind_name, system_name
from medmost.web.filters import parse_filters, to_operation_fields
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import Ports, current_user
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import field_name, render_screen

MAX_ROWS: Final = 500
"""The maximum number of rows in a printout, about ten pages."""
NAME_BATCH_SIZE: Final = 50
MAX_VALUE_LENGTH: Final = 60
"""The maximum number of characters displayed for a value."""

AGE_LABELS: Final = Choices(
    {
        "1": Label("over an hour"),
        "24": Label("over a day"),
        "72": Label("over three days"),
        "168": Label("over a week"),
    }
)

ASSIGNEE_LABELS: Final = Choices({"free": Label("unassigned"), "mine": Label("me")})


class PrintRow(NamedTuple):
    """A row of a printout. `key` is the masked record key, for users who may not see names."""

    pair: int
    kind: str
    key: str
    cells: list[str]


Filters = dict[str, Any]
Reader = Callable[[WebRequest, ConsolePorts, Filters], Awaitable[list[PrintRow]]]


async def _conflicts(request: WebRequest, ports: ConsolePorts, filters: Filters) -> list[PrintRow]:
    values = current_user(request).may(Right.VALUES)
    lang = page_language(request)
    if filters.get("state") not in STATES:
        filters["state"] = "open"
    page = await ports.run(ListConflictPage(**filters, limit=MAX_ROWS + 1, values=values))
    return [PrintRow(row.pair, row.kind, row.key, _conflict_cells(row, lang)) for row in page.rows]


def _conflict_cells(row: ConflictLine, lang: Lang) -> list[str]:
    codes = row.codes or {}
    hidden = Label("hidden").text(lang)
    values = (row.gosuslugi, row.emias)
    sides = [hidden if value is UNSET else format_value(value, codes, lang) for value in values]
    return [row.title[lang], *(text[:MAX_VALUE_LENGTH] for text in sides), at(row.since, lang)]


async def _waiting(request: WebRequest, ports: ConsolePorts, filters: Filters) -> list[PrintRow]:
    if task := filters.get("task"):
        rows = (
            await ports.run(ShowTask(task, filters.get("clinic"), limit=MAX_ROWS + 1, by_urgency=True))
        ).records
    else:
        rows = await ports.run(ListPairs(**filters, limit=MAX_ROWS + 1))
    return [PrintRow(row.pair, row.kind, row.key, _pair_cells(row, page_language(request))) for row in rows]


def _pair_cells(row: PairSummary, lang: Lang) -> list[str]:
    problems = [
        f"{problem.title[lang]}: {invalid_reason(problem.reason, problem.allowed, lang)}"
        for problem in row.problems[:3]
    ]
    side, _, rejection = (row.refused or "").partition(" ")
    rejections = [f"{system_name(side, lang)}: {rejection}"] if rejection else []
    held = [HOLD_LABELS[lang].get(row.hold, row.hold)] if row.hold else []
    state = PAIR_STATE_LABELS[lang].get(row.withheld_for or row.state, row.state)
    outdated = [row.outdated.describe(lang)] if row.outdated else []
    if row.outdated and row.outdated.since:
        outdated.append(f"{Label('Outdated since').text(lang)} {at(row.outdated.since, lang)}")
    return [state, "; ".join([*outdated, *rejections, *held, *problems])]


async def _failed_deliveries(request: WebRequest, ports: ConsolePorts, filters: Filters) -> list[PrintRow]:
    filters.pop("state", None)
    lang = page_language(request)
    return [
        PrintRow(
            row.pair,
            row.kind,
            row.key,
            [system_name(row.side, lang), at(row.since, lang), delivery_reason(row.reason, lang)],
        )
        for row in await ports.run(ListFailedDeliveries(**filters, limit=MAX_ROWS + 1))
    ]


async def _corrections(request: WebRequest, ports: ConsolePorts, filters: Filters) -> list[PrintRow]:
    lang = page_language(request)
    user = current_user(request)
    organization = user.organization or filters.get("organization")
    matches = await ports.run(ListCorrections(filters.get("kind"), organization, limit=MAX_ROWS + 1))
    return [
        PrintRow(
            row.pair,
            row.kind,
            row.key,
            [
                system_name(row.correct_at, lang),
                ", ".join(title[lang] for title in row.titles.values()),
                row.organization,
                at(row.since, lang),
            ],
        )
        for row in matches.rows
    ]


SHEETS: Final[dict[str, tuple[Label, tuple[Label, ...], Reader]]] = {
    "conflicts": (
        Label("Conflicts"),
        (Label("Field"), Label("Gosuslugi"), Label("EMIAS"), Label("Since")),
        _conflicts,
    ),
    "waiting": (Label("Held records"), (Label("State"), Label("Reason")), _waiting),
    "dead": (
        Label("Failed deliveries"),
        (Label("Target"), Label("Since"), Label("Reason")),
        _failed_deliveries,
    ),
    "corrections": (
        Label("To fix"),
        (Label("Fix in"), Label("Fields"), Label("Organization"), Label("Since")),
        _corrections,
    ),
}
"""The title, the columns after the record column and the query function of each list."""

_FILTERS: Final = {
    "conflicts": ("kind", "state", "field", "clinic", "older", "whose", "order"),
    "waiting": ("task", "kind", "state", "clinic", "whose"),
    "dead": ("kind", "clinic", "older", "whose"),
    "corrections": ("kind", "organization"),
}
"""The filters that each list supports."""


@get("/print/{sheet:str}", include_in_schema=False, opt=RECORDS)
async def print_sheet(request: WebRequest, ports: Ports, sheet: FromPath[str]) -> Response[str]:
    """Render up to `MAX_ROWS` rows of a list for printing, and record the export in the journal."""
    if sheet not in SHEETS:
        raise NotFoundException
    title, columns, read = SHEETS[sheet]
    lang = page_language(request)
    query = parse_filters(request, "task", "field", "clinic", "older", "whose", "order", "organization")
    query.pop("after", None)
    supported = {name for name in query if name in _FILTERS[sheet]}
    matches = await read(
        request, ports, to_operation_fields(request, {name: query[name] for name in supported})
    )
    rows = matches[:MAX_ROWS]
    names = dict[int, str]()
    read_names = entry_names if sheet == "corrections" else record_names
    for start in range(0, len(rows), NAME_BATCH_SIZE):
        batch = rows[start : start + NAME_BATCH_SIZE]
        names |= await read_names(request, ports, [row.pair for row in batch])
    await ports.run(NotePrint(what=sheet, count=len(rows)))
    kinds = {row.kind: kind_name(row.kind, lang, ports.titles) for row in rows}
    lines = [
        [f"{names.get(row.pair) or row.key or f'№ {row.pair}'} · {kinds[row.kind]}", *row.cells]
        for row in rows
    ]
    heading = title.text(lang)
    if "task" in supported:
        heading = (await ports.run(ShowTask(query["task"], query.get("clinic"), limit=0))).task.title[lang]
    headers = [column.text(lang) for column in (Label("Record"), *columns)]
    return render_screen(
        request,
        "printout.html",
        title=heading,
        columns=headers,
        is_truncated=len(matches) > MAX_ROWS,
        now=time.time(),
        filter_descriptions=await _describe_filters(request, ports, query),
        rows=lines,
    )


async def _describe_filters(request: WebRequest, ports: ConsolePorts, query: Filters) -> list[str]:
    """Return the active filters, labeled as they are on the list page."""
    lang = page_language(request)
    clinic = query.get("clinic") or query.get("organization")
    names = {entry.oid: entry.name for entry in await ports.run(ListClinics())} if clinic else {}
    formatters: dict[str, Callable[[str], str]] = {
        "kind": lambda kind: kind_name(kind, lang, ports.titles),
        "state": lambda state: {**PAIR_STATE_LABELS[lang], **CONFLICT_STATE_LABELS[lang]}.get(state, state),
        "field": lambda field: field_name(ports.kinds, lang, query.get("kind", ""), field),
        "clinic": lambda oid: names.get(oid, oid),
        "organization": lambda oid: names.get(oid, oid),
        "older": lambda hours: f"{Label('Waiting').text(lang)}: {AGE_LABELS[lang][hours]}",
        "whose": lambda whose: f"{Label('Assigned to').text(lang)}: {ASSIGNEE_LABELS[lang][whose]}",
    }
    return [formatters[name](value) for name, value in query.items() if name in formatters]
