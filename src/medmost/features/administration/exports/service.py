"""Export complete lists with masked keys and without record values.

Only the corrections can name their patients. Every export is recorded in the journal.
"""

import asyncio
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from typing import Any, Final

import msgspec
import orjson

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.features.administration.exports.review_columns import (
    REVIEW_COLUMNS,
    add_review_columns,
    review_columns,
)
from medmost.features.administration.exports.schemas import Export, ExportResult, NotePrint
from medmost.features.administration.journal.schemas import ListJournal
from medmost.features.administration.journal.service import list_journal
from medmost.features.administration.users.schemas import ListUsers
from medmost.features.administration.users.service import list_users
from medmost.features.citizens.links.schemas import ListLinks
from medmost.features.citizens.links.service import list_links
from medmost.features.common.service import append_journal_entry
from medmost.features.daily_work.tasks.schemas import ShowTask
from medmost.features.daily_work.tasks.service import show_task
from medmost.features.records.conflicts.schemas import ListConflictPage
from medmost.features.records.conflicts.service import list_conflict_page
from medmost.features.records.failed_deliveries.schemas import ListFailedDeliveries
from medmost.features.records.failed_deliveries.service import list_failed_deliveries
from medmost.features.records.pairs.schemas import ListPairs
from medmost.features.records.pairs.service import list_pairs
from medmost.features.rollout.double_entry.clerk_service import name_entries
from medmost.features.rollout.double_entry.schemas import ListCorrections, NameEntries
from medmost.features.rollout.double_entry.service import list_corrections
from medmost.i18n.formatting import record_label
from medmost.i18n.names import Lang
from medmost.operations.base import Request
from medmost.translation import gettext as _

MAX_ROWS: Final = 100_000
BATCH_SIZE: Final = 1000
_PAPER_COLUMNS: Final = {
    "consent": "text",
    "signed_on": "signed_on",
    "last_day": "last_day",
    "until_age": "until_age",
}
"""The columns that come from a link's paper consent, and its field for each."""
LISTS: Final[dict[str, tuple[type[Request[Any]], Callable[[App, Any], Awaitable[Any]], tuple[str, ...]]]] = {
    "conflicts": (
        ListConflictPage,
        list_conflict_page,
        ("id", "kind", "field", "key", "state", "since", "decided_by", "how", "decided_at"),
    ),
    "waiting": (ListPairs, list_pairs, tuple(REVIEW_COLUMNS["en"])),
    "dead": (
        ListFailedDeliveries,
        list_failed_deliveries,
        ("id", "kind", "attempts", "since", "reason", "side", "key"),
    ),
    "journal": (ListJournal, list_journal, ("at", "writer", "seq", "act", "actor", "more")),
    "corrections": (
        ListCorrections,
        list_corrections,
        ("id", "kind", "key", "correct_at", "fields", "organization", "since"),
    ),
    "links": (ListLinks, list_links, ("id", "state", "policy_number", "created_at", *_PAPER_COLUMNS)),
    "users": (ListUsers, list_users, ("name", "role", "since", "by", "disabled")),
}
"""The request type, handler and columns of each list."""
FILTERS: Final = (
    "kind",
    "state",
    "act",
    "actor",
    "way",
    "organization",
    "field",
    "clinic",
    "older",
    "assigned_to",
    "since",
    "before",
    "by_people",
    "patient",
    "task",
)
_TIMES: Final = ("since", "at", "created_at", "decided_at")
_CURSOR: Final = {
    "conflicts": ("after", "id"),
    "waiting": ("after", "pair"),
    "dead": ("after", "pair"),
    "journal": ("before", "at"),
    "corrections": ("after", "id"),
    "links": ("after", "id"),
}


async def export(app: App, request: Export) -> ExportResult:
    """Return the rows of a list, up to a limit of 100,000.

    Raises:
        Fatal: MM-CLI-EXPORT if the list name is unknown.
    """
    what = request.what
    if what not in LISTS:
        names = ", ".join(LISTS)
        raise Fatal("MM-CLI-EXPORT", _(t"unknown export; available: {names}"))
    columns = LISTS[what][2]
    filters = {
        name: value
        for name in FILTERS
        if (value := getattr(request, name)) or (name == "assigned_to" and value is not None)
    }
    all_rows = await _all_pages(app, what, filters)
    rows = all_rows[:MAX_ROWS]
    headers = columns
    if what == "waiting":
        await add_review_columns(app, rows, request.lang, labels=request.labels)
        labels = review_columns(request.state, request.lang)
        columns = tuple(labels)
        headers = tuple(labels.values()) if request.labels else columns
    if what == "corrections" and request.names:
        await _add_names(app, rows, request)
        columns = (*columns, "record")
        headers = columns
    entry = {"act": "export", "what": what, "count": len(rows), "actor": request.by} | _journal_filters(
        filters
    )
    await app.database.write(lambda tx: append_journal_entry(tx, app, entry))
    lang = request.lang if request.labels else "ru"
    cells = await asyncio.to_thread(
        lambda: [[_cell(row, name, columns, lang) for name in columns] for row in rows]
    )
    return ExportResult(headers, cells, len(all_rows) > MAX_ROWS)


async def _add_names(app: App, rows: list[dict[str, Any]], request: Export) -> None:
    for start in range(0, len(rows), BATCH_SIZE):
        batch = rows[start : start + BATCH_SIZE]
        query = NameEntries([row["pair"] for row in batch], request.organization, actor=request.by)
        names = {name.pair: name for name in await name_entries(app, query)}
        for row in batch:
            if name := names.get(row["pair"]):
                row["record"] = record_label(name.person, name.about, request.lang)


async def note_print(app: App, request: NotePrint) -> None:
    """Record a printout in the journal, because it may contain names and values."""
    entry = {"act": "export", "what": request.what, "count": request.count, "actor": request.actor}
    await app.database.write(lambda tx: append_journal_entry(tx, app, entry))


async def _all_pages(app: App, what: str, filters: dict[str, Any]) -> list[dict[str, Any]]:
    """Fetch pages until the list ends or exceeds the export limit.

    A list without a cursor is fetched in a single request.
    """
    request, function, __ = LISTS[what]
    if what == "waiting" and "task" in filters:
        request = ShowTask
        function = _task_records
    query = {
        name: value
        for name, value in (filters | {"limit": BATCH_SIZE}).items()
        if name in request.__struct_fields__
    }
    cursor = _CURSOR.get(what)
    rows = list[dict[str, Any]]()
    while len(rows) <= MAX_ROWS:
        response = msgspec.to_builtins(await function(app, request(**query)))
        page = response["rows"] if isinstance(response, dict) else response
        rows += page
        if cursor is None:
            break
        if isinstance(response, dict):  # a page with its own cursor can be short without being the last
            position = response.get("more")
        else:
            position = page[-1][cursor[1]] if len(page) >= BATCH_SIZE else None
        if position is None:
            break
        query[cursor[0]] = position
    return rows


async def _task_records(app: App, request: ShowTask) -> dict[str, Any]:
    details = await show_task(app, request)
    return {"rows": details.records, "more": details.more}


def _journal_filters(query: dict[str, Any]) -> dict[str, Any]:
    """Prefix the filter names so that they do not overwrite the journal entry's `act` and `actor`."""
    return {f"of_{name}": value for name, value in query.items()}


def _cell(row: dict[str, Any], name: str, columns: tuple[str, ...], lang: Lang) -> Any:
    if name == "more":
        return _json({key: value for key, value in row.items() if key not in columns})
    value = row.get("paper", {}).get(_PAPER_COLUMNS[name]) if name in _PAPER_COLUMNS else row.get(name)
    if name == "fields" and isinstance(value, list):
        return ", ".join(row["titles"].get(field, {}).get(lang, field) for field in value)
    if name in _TIMES and isinstance(value, int | float):
        return datetime.fromtimestamp(value, UTC).isoformat(timespec="seconds")
    return value if isinstance(value, str | int | float | None) else _json(value)


def _json(value: Any) -> str:
    return orjson.dumps(value).decode()
