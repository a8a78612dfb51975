"""Loads the records that a task's page or a filter of the task list displays, with their actions."""

from typing import Any, Final, NamedTuple

from msgspec import to_builtins

from medmost.auth.roles import Right
from medmost.features.citizens.citizen.schemas import (
    MAX_TEXT_LENGTH,
    DecideReport,
    ListRecordReports,
    ListReports,
)
from medmost.features.citizens.links.schemas import ConfirmLink
from medmost.features.common.views import findings_context, record_names
from medmost.features.daily_work.tasks.causes import (
    CAUSE_LABELS,
    DISMISSIBLE,
    FINDING,
    FORMER_DOCTOR,
    LOSS_LABELS,
    Party,
)
from medmost.features.daily_work.tasks.letters import REPORT_CAUSES
from medmost.features.daily_work.tasks.schemas import AcceptRecords, ListAccepted, TaskDetails
from medmost.features.reconciliation.audit.schemas import ListFindings
from medmost.features.records.conflicts.schemas import ListConflictPage, ListDisputedFields
from medmost.features.records.conflicts.views import conflict_context
from medmost.features.records.failed_deliveries.schemas import CountFailedDeliveries, ListFailedDeliveries
from medmost.features.records.pairs.schemas import ListCauses, ListPairs, UnreadCause
from medmost.i18n.labels import Choices, Label
from medmost.operations.base import WriteOperation
from medmost.operations.effects import Effect
from medmost.web.filters import to_operation_fields
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import LIST_PAGE_SIZE, current_user
from medmost.web.ports import ConsolePorts

Context = dict[str, Any]


class RecordList(NamedTuple):
    """The records behind a filter. `name` and `state` are the same as in exports."""

    name: str
    state: str | None = None


_PAIR_FILTERS: Final = ("quarantined", "ambiguous", "refused", "invalid", "insurance", "foreign")
RECORD_LISTS: Final = {
    **{state: RecordList("waiting", state) for state in (*_PAIR_FILTERS, "gap", "withheld", "outdated")},
    **{state: RecordList("conflicts", state) for state in ("resolved", "decided", "void")},
    **{state: RecordList("reports", state) for state in ("confirmed", "rejected")},
    "held": RecordList("waiting"),
    "in_conflict": RecordList("waiting", "conflict"),
    "conflict": RecordList("conflicts", "open"),
    "report": RecordList("reports", "open"),
    "dead": RecordList("dead"),
    "accepted": RecordList("accepted"),
}
"""The values of the `cause` filter that also list records."""
RECORD_FILTER_LABELS: Final = Choices(
    {
        "held": Label("all held records"),
        "outdated": Label("outdated copies on display"),
        "in_conflict": Label("records that a conflict holds"),
        "gap": Label("records sent with a gap"),
        "withheld": Label("withheld records"),
        "accepted": Label("accepted as they are"),
        "resolved": Label("conflicts resolved by an operator"),
        "decided": Label("conflicts resolved automatically"),
        "void": Label("conflicts that have ended"),
        "confirmed": Label("confirmed reports"),
        "rejected": Label("rejected reports"),
    }
)
"""The filters that are not the cause of a task."""
REPORT_LABELS: Final = {
    "report_topic_labels": Choices(
        {"error": Label("error in a record"), "not_mine": Label("not their record")}
    ),
    "report_effect_labels": Choices(
        {
            "blocked": Label(
                "The record is blocked until the clinic deletes it or assigns it to another patient. If "
                "it turns out to be correct, unblock it."
            ),
            "error": Label(
                "The record is sent as usual. If the error is real, have it corrected in the source system."
            ),
            "not_mine": Label(
                "Changes to the record are not sent. Ask the clinic whose it is. Do "
                "not name another patient in your reply."
            ),
        }
    ),
    "confirm_button_labels": Choices(
        {"error": Label("Confirm the error"), "not_mine": Label("Not theirs: remove from Gosuslugi")}
    ),
    "reject_button_labels": Choices(
        {"error": Label("No error found"), "not_mine": Label("It is theirs: unblock it")}
    ),
}
EMPTY: Final[Context] = {
    "list_name": "",
    "list_filters": {},
    "conflicts": [],
    "failed_deliveries": [],
    "rows": [],
    "items": [],
    "dismissible": set(),
    "links": {},
    "reports": [],
    "fixes": [],
    "accepted": [],
    "open_findings": [],
    "effects": {},
    "fields": None,
    "total": 0,
    "is_single": False,
    "next_cursor": None,
    "max_reply_length": MAX_TEXT_LENGTH,
    "cause_labels": CAUSE_LABELS,
    "loss_labels": LOSS_LABELS,
    **REPORT_LABELS,
}
"""The variables of `evidence.html`."""
_SUPPORTED_FILTERS: Final = {
    "conflicts": ("kind", "field", "clinic", "older", "whose", "order", "after"),
    "dead": ("kind", "clinic", "older", "whose", "after"),
    "waiting": ("kind", "clinic", "whose", "after"),
}


async def of_filter(
    request: WebRequest, ports: ConsolePorts, listed: RecordList, filters: Context
) -> Context:
    """Return one page of the records that match the filters."""
    chosen = {
        name: filters[name] for name in _SUPPORTED_FILTERS.get(listed.name, ["after"]) if name in filters
    }
    chosen |= {"state": listed.state} if listed.state else {}
    load = {
        "conflicts": _conflicts,
        "dead": _failed_deliveries,
        "waiting": _pairs,
        "reports": _reports,
        "accepted": _accepted,
    }[listed.name]
    context = await load(request, ports, to_operation_fields(request, chosen))
    return await _complete(request, ports, context | {"list_name": listed.name, "list_filters": chosen})


async def of_task(
    request: WebRequest, ports: ConsolePorts, details: TaskDetails, filters: Context
) -> Context:
    """Return one page of a task's records. A single record needs no selection, bulk action or export."""
    context = await _task_records(request, ports, details, filters)
    count = sum(len(context[name]) for name in ("conflicts", "failed_deliveries", "rows", "reports"))
    has_other_pages = context["next_cursor"] or filters.get("after")
    return context | {"is_single": count == 1 and not has_other_pages}


async def _task_records(
    request: WebRequest, ports: ConsolePorts, details: TaskDetails, filters: Context
) -> Context:
    task = details.task
    show_values = current_user(request).may(Right.VALUES)
    if task.cause in ("conflict", "dead"):
        return await of_filter(request, ports, RECORD_LISTS[task.cause], filters) | {"fields": None}
    if task.cause == FINDING:
        chosen = ListFindings(task.kind, task.detail, filters.get("clinic"))
        return EMPTY | await findings_context(request, ports, chosen, filters)
    reported = {item.pair for item in details.items if item.cause in REPORT_CAUSES and show_values}
    reports = [
        report
        for pair in sorted(reported)
        for report in await ports.run(ListRecordReports(pair, values=True))
        if report.state != "rejected"
    ]
    others = {item.pair for item in details.items if item.cause not in REPORT_CAUSES or not show_values}
    context: Context = {
        "list_name": "waiting",
        "list_filters": {name: filters[name] for name in ("task", "clinic") if name in filters},
        "rows": [row for row in details.records if row.pair in others],
        "items": details.items,
        "dismissible": {
            item.pair for item in details.items if item.cause in DISMISSIBLE or task.detail == FORMER_DOCTOR
        },
        "links": details.links,
        "reports": reports,
        "next_cursor": details.more,
        "total": task.count,
    }
    if "correction_held" in task.causes or (task.cause == "invalid" and Party.SHIFT_LEAD in task.parties):
        errors = {
            (row.kind, problem.side, problem.title["en"])
            for row in details.records
            for problem in row.problems
        }
        fixes = await _fixes(ports, task.kind or None)
        context["fixes"] = [fix for fix in fixes if (fix.kind, fix.side, fix.title["en"]) in errors]
    return await _complete(request, ports, context)


async def _complete(request: WebRequest, ports: ConsolePorts, context: Context) -> Context:
    context = EMPTY | context
    context["effects"] = await _effects(ports, context)
    pairs = [row.pair for name in ("failed_deliveries", "rows", "reports") for row in context[name]]
    pairs += [row["pair"] for row in context["conflicts"]] + [row.record.pair for row in context["accepted"]]
    return context | {"record_names": await record_names(request, ports, sorted(set(pairs))[:LIST_PAGE_SIZE])}


async def _effects(ports: ConsolePorts, context: Context) -> dict[tuple[str, int], Effect | None]:
    """Return the effects of the rows' buttons, by action and ID. `("accept", 0)` covers the whole task."""
    operations: dict[tuple[str, int], WriteOperation[Any]] = {
        ("accept", row.pair): AcceptRecords([row.pair], "")
        for row in context["rows"]
        if row.state == "foreign" or row.pair in context["dismissible"]
    }
    filters = context["list_filters"]
    if operations and "task" in filters:
        operations["accept", 0] = AcceptRecords([], "", filters["task"], filters.get("clinic"))
    operations |= {("link", link.id): ConfirmLink(link.id) for link in context["links"].values()}
    operations |= {("report", report.id): DecideReport(report.id, False, "") for report in context["reports"]}
    return dict(zip(operations, await ports.effects(list(operations.values())), strict=True))


async def _conflicts(request: WebRequest, ports: ConsolePorts, query: Context) -> Context:
    page = await ports.run(ListConflictPage(**query, values=current_user(request).may(Right.VALUES)))
    return {
        "conflicts": [conflict_context(row, page_language(request)) for row in to_builtins(page.rows)],
        "total": page.count,
        "next_cursor": page.more,
        "fields": await ports.run(ListDisputedFields(query["state"], query.get("kind"))),
    }


async def _failed_deliveries(_: WebRequest, ports: ConsolePorts, query: Context) -> Context:
    rows = await ports.run(ListFailedDeliveries(**query, limit=LIST_PAGE_SIZE))
    return {
        "failed_deliveries": rows,
        "total": await ports.run(
            CountFailedDeliveries(**{name: query[name] for name in query.keys() - {"after"}})
        ),
        "next_cursor": rows[-1].pair if len(rows) >= LIST_PAGE_SIZE else None,
    }


async def _pairs(request: WebRequest, ports: ConsolePorts, query: Context) -> Context:
    show_values = current_user(request).may(Right.VALUES)
    rows = await ports.run(ListPairs(**query, limit=LIST_PAGE_SIZE + 1, values=show_values))
    return {
        "rows": rows[:LIST_PAGE_SIZE],
        "next_cursor": rows[LIST_PAGE_SIZE - 1].pair if len(rows) > LIST_PAGE_SIZE else None,
    }


async def _reports(request: WebRequest, ports: ConsolePorts, query: Context) -> Context:
    if not current_user(request).may(Right.VALUES):
        return {}
    rows = await ports.run(ListReports(**query, limit=LIST_PAGE_SIZE + 1))
    return {
        "reports": rows[:LIST_PAGE_SIZE],
        "next_cursor": rows[LIST_PAGE_SIZE - 1].id if len(rows) > LIST_PAGE_SIZE else None,
    }


async def _accepted(_: WebRequest, ports: ConsolePorts, query: Context) -> Context:
    rows = await ports.run(ListAccepted(**query, limit=LIST_PAGE_SIZE + 1))
    return {
        "accepted": rows[:LIST_PAGE_SIZE],
        "next_cursor": rows[LIST_PAGE_SIZE - 1].record.pair if len(rows) > LIST_PAGE_SIZE else None,
    }


async def _fixes(ports: ConsolePorts, kind: str | None) -> list[UnreadCause]:
    """Return the errors that a change of the mapping can fix."""
    causes = await ports.run(ListCauses(kind))
    return [cause for cause in causes if cause.moved_to or (cause.code and cause.codes)]
