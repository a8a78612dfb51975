"""The task list, the page of one task and their forms."""

import re
import time
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime
from typing import Any, Final

from litestar import Response, get, post
from litestar.exceptions import PermissionDeniedException
from litestar.params import FromPath
from litestar.response import Redirect

from medmost.auth.roles import RECORDS, WORK, Right, SignedInUser
from medmost.domain.errors import Fatal, MedmostError, Refused
from medmost.domain.reasons import RULES
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.citizens.citizen.schemas import DecideReport
from medmost.features.common.views import fingerprint_of, kinds_of
from medmost.features.daily_work.safety_stops.schemas import HeldChanges, ShowSafetyStop
from medmost.features.daily_work.tasks import evidence
from medmost.features.daily_work.tasks.causes import (
    CAUSE_LABELS,
    CAUSES,
    LETTER_REQUESTS,
    PARTY_LABELS,
    REVIEWS,
    SEVERITY_LABELS,
    Party,
    advice_for,
    can_work_on,
    is_for,
)
from medmost.features.daily_work.tasks.evidence import RECORD_FILTER_LABELS, RECORD_LISTS
from medmost.features.daily_work.tasks.schemas import (
    LETTER_WAIT_DAYS,
    MAX_NOTE_LENGTH,
    URGENT_WAIT_DAYS,
    AcceptRecords,
    ListTasks,
    Recipient,
    ReopenRecord,
    ShowLetter,
    ShowTask,
    Task,
    UpdateTask,
    WriteLetter,
)
from medmost.features.records.conflicts.views import last_decision
from medmost.features.records.pairs.choices import ATTRIBUTE_LABELS
from medmost.features.records.pairs.schemas import ListClinics
from medmost.i18n.safety_stops import REASONS
from medmost.web.confirmations import said
from medmost.web.filters import (
    MAX_DIGITS,
    TASK_FILTERS,
    integer_filter,
    parse_filters,
    task_address,
    to_operation_fields,
)
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import EMPTY_MAPPING, LIST_PAGE_SIZE, Id, Ports, current_user
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

MIN_TASKS_FOR_FILTERS: Final = 10
"""The filters of a shorter list are collapsed."""
_TASK_ID: Final = re.compile(r"t[0-9a-f]{9}")
_SHARED: Final[dict[str, Any]] = {
    "attribute_labels": ATTRIBUTE_LABELS,
    "party_labels": PARTY_LABELS,
    "severity_labels": SEVERITY_LABELS,
    "reason_actions": {reason.value: rule.actions for reason, rule in RULES.items()},
}
_LIVE_LISTS: Final = ("conflicts", "waiting", "dead")


def _filters(request: WebRequest) -> dict[str, Any]:
    filters = parse_filters(request, *TASK_FILTERS)
    filters.pop("state", None)
    if filters.get("cause") not in (*CAUSES, *RECORD_LISTS):
        filters.pop("cause", None)
    return filters


@get("/tasks", include_in_schema=False, opt=RECORDS)
async def task_list(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    """List the tasks. `next` instead opens the user's open task that follows the given one."""
    if "next" not in request.query_params:
        return await _list_page(request, ports)
    user = current_user(request)
    tasks = await ports.run(ListTasks())
    ids = [task.id for task in tasks]
    start = ids.index(request.query_params["next"]) + 1 if request.query_params["next"] in ids else 0
    candidates = [
        task
        for task in _own(user, tasks[start:] + tasks[: max(start - 1, 0)])
        if task.waiting_until is None and (task.owner in ("", user.name) or task.unassigned)
    ]
    return Redirect(f"/tasks/{candidates[0].id}" if candidates else "/tasks", status_code=303)


def _own(user: SignedInUser, tasks: list[Task]) -> list[Task]:
    return [task for task in tasks if is_for(user.role, task.parties)]


def _has_cause(task: Task, cause: str | None) -> bool:
    """Return whether a task belongs above the records that the `cause` filter lists."""
    if cause == "outdated":
        return task.exposed > 0
    return cause is None or ("conflict" if cause == "in_conflict" else cause) in task.causes


async def _list_page(
    request: WebRequest, ports: ConsolePorts, error: MedmostError | None = None, **entered: str
) -> Response[str]:
    filters = _filters(request)
    lang = page_language(request)
    filters.pop("task", None)
    cause = filters.get("cause")
    kind = filters.get("kind")
    listed = RECORD_LISTS.get(filters.get("cause", ""))
    live = await _live_updates(ports, listed.name if listed else "")
    query: dict[str, Any] = {name: filters[name] for name in ("clinic", "whose") if name in filters}
    tasks = await ports.run(ListTasks(**to_operation_fields(request, query)))
    present = {cause, *(name for task in tasks for name in task.causes)}
    tasks = [
        task for task in tasks if _has_cause(task, cause) and (kind in (None, *task.kinds) or not task.kinds)
    ]
    own = tasks if cause else _own(current_user(request), tasks)
    return render_screen(
        request,
        "tasks.html",
        tasks=own,
        other_tasks=[task for task in tasks if task not in own],
        causes=[(name, label) for name, label in CAUSE_LABELS[lang].items() if name in present]
        + list(RECORD_FILTER_LABELS[lang].items()),
        now=time.time(),
        show_filters=bool(filters) or len(tasks) >= MIN_TASKS_FOR_FILTERS,
        filters=filters,
        kinds=await kinds_of(ports),
        clinics=await ports.run(ListClinics()),
        error=error,
        entered=entered,
        undo_offer=await last_decision(request, ports),
        **(await evidence.of_filter(request, ports, listed, filters) if listed else evidence.EMPTY),
        **live,
        **_SHARED,
    )


async def _live_updates(ports: ConsolePorts, list_name: str) -> dict[str, Any]:
    """Return the variables that make a page follow a list. Call it before reading the list."""
    if list_name not in _LIVE_LISTS:
        return {}
    return {"events_url": f"/events/{list_name}", "fingerprint": await fingerprint_of(ports, list_name)}


@get("/tasks/{task:str}", include_in_schema=False, opt=RECORDS)
async def task_page(request: WebRequest, ports: Ports, task: FromPath[str]) -> Response[str]:
    return await _task_page(request, ports, task)


async def _task_page(
    request: WebRequest,
    ports: ConsolePorts,
    id_: str,
    error: MedmostError | None = None,
    entered: Mapping[str, str] = EMPTY_MAPPING,
) -> Response[str]:
    filters = {name: value for name, value in _filters(request).items() if name in ("clinic", "after")}
    show_values = current_user(request).may(Right.VALUES)
    undo_offer = await last_decision(request, ports)
    try:
        task = (await ports.run(ShowTask(id_, filters.get("clinic"), limit=0))).task
    except Fatal as missing:
        if missing.code != "MM-TASK-NONE" or not _TASK_ID.fullmatch(id_):
            raise
        return render_screen(request, "task.html", details=None, error=error, undo_offer=undo_offer)
    list_name = {"conflict": "conflicts", "dead": "dead"}.get(task.cause, "waiting")
    live = await _live_updates(ports, list_name)
    limit = LIST_PAGE_SIZE if list_name == "waiting" else 0
    details = await ports.run(
        ShowTask(id_, filters.get("clinic"), filters.get("after"), show_values, limit, by_urgency=True)
    )
    filters |= {"task": task.id} | (
        {"kind": task.kind, "field": task.detail} if task.cause == "conflict" else {}
    )
    clinics = await ports.run(ListClinics()) if len(details.clinics) > 1 else []
    stored = {"owner": task.owner, "waiting_until": _day(task.waiting_until)}
    return render_screen(
        request,
        "task.html",
        details=details,
        error=error,
        stored=stored,
        entered={**_proposed_dates(details.recipients), **stored, **entered},
        safety_stops=await _safety_stops(ports, details.safety_stops),
        reasons=REASONS,
        can_own=can_work_on(current_user(request).role, task.parties),
        review_page=f"/reviews?task={task.detail}" if task.cause in REVIEWS else "",
        approver=Party.SHIFT_LEAD,
        filters=filters,
        clinics=[clinic for clinic in clinics if clinic.oid in details.clinics],
        advice=advice_for(task, page_language(request)),
        cause_page=CAUSES[task.cause].page,
        letter_requests=LETTER_REQUESTS,
        max_note_length=MAX_NOTE_LENGTH,
        undo_offer=undo_offer,
        **await _letter(request, ports, id_, details.recipients),
        **await evidence.of_task(request, ports, details, filters),
        **live,
        **_SHARED,
    )


async def _letter(
    request: WebRequest, ports: ConsolePorts, task: str, recipients: list[Recipient]
) -> dict[str, Any]:
    """Return the requested letter. A new one has only its own records, and any other all waiting records.

    `displayed_recipient` is set if the page needs no link to the rest of that recipient's records.
    """
    recipient = request.query_params.get("letter", "")
    waiting = sum(item.waiting for item in recipients if item.id == recipient)
    if not waiting or not current_user(request).may(Right.VALUES):
        return {"letter": [], "displayed_recipient": ""}
    is_new = request.query_params.get("said") == "letter_written"
    letter = await ports.run(ShowLetter(task, recipient, page_language(request), all_waiting=not is_new))
    has_more = is_new and sum(len(group.refs) for group in letter) < waiting
    return {"letter": letter, "displayed_recipient": "" if has_more else recipient}


def _proposed_dates(recipients: list[Recipient]) -> dict[str, str]:
    """Return the reply dates of the letter form. It has two only if it has both kinds of records."""
    soon = _day(time.time() + URGENT_WAIT_DAYS * 86_400)
    later = _day(time.time() + LETTER_WAIT_DAYS * 86_400)
    if not any(recipient.urgent for recipient in recipients):
        return {"until": later}
    if all(recipient.urgent == recipient.open for recipient in recipients):
        return {"until": soon}
    return {"until": later, "urgent_until": soon}


async def _safety_stops(ports: ConsolePorts, ids: list[int]) -> list[HeldChanges]:
    stops = []
    for id_ in ids:
        with suppress(Fatal, PermissionDeniedException):  # it was released, or also holds other clinics
            stops.append(await ports.run(ShowSafetyStop(id_, limit=1)))
    return stops


def _day(moment: float | None) -> str:
    return datetime.fromtimestamp(moment, MOSCOW).date().isoformat() if moment else ""


async def _page_with_error(
    request: WebRequest, ports: ConsolePorts, error: MedmostError, **entered: str
) -> Response[str]:
    """Render the page from which a form was submitted, with the user's input."""
    if task := _filters(request).get("task"):
        return await _task_page(request, ports, task, error, entered)
    return await _list_page(request, ports, error, **entered)


@post("/tasks/{task:str}", include_in_schema=False, opt=WORK, status_code=200)
async def update(request: WebRequest, ports: Ports, task: FromPath[str]) -> Response[str] | Redirect:
    """Save the fields that the user has changed, so that a note does not undo a colleague's edit."""
    form = await request.form()
    clinic = _filters(request).get("clinic")
    entered = {name: str(form.get(name, "")).strip() for name in ("owner", "waiting_until", "note")}
    owner, until = (
        None if entered[name] == form.get(f"previous_{name}", "") else entered[name]
        for name in ("owner", "waiting_until")
    )
    if form.get("take"):
        owner = current_user(request).name
    operation = UpdateTask(task, owner, until, entered["note"].replace("\r\n", "\n"), clinic)
    try:
        saved = await ports.run(operation)
    except Fatal as error:
        return await _task_page(request, ports, task, error, entered)
    address = task_address({"task": saved.id, "clinic": clinic}, said=said(operation, "task_saved"))
    return Redirect(address, status_code=303)


@post("/tasks/{task:str}/letter", include_in_schema=False, opt=WORK, status_code=200)
async def write_letter(request: WebRequest, ports: Ports, task: FromPath[str]) -> Response[str] | Redirect:
    form = await request.form()
    recipient = str(form.get("recipient", ""))
    dates = {name: str(form[name]) for name in ("until", "urgent_until") if name in form}
    clinic = _filters(request).get("clinic")
    operation = WriteLetter(task, recipient, dates.get("until", ""), dates.get("urgent_until", ""), clinic)
    with suppress(ValueError):
        operation.listed_at = float(str(form.get("listed_at")))
    try:
        saved = await ports.run(operation)
    except Fatal as error:
        return await _task_page(request, ports, task, error, dates)
    confirmation = said(operation, "letter_written")
    address = task_address(_filters(request) | {"task": saved.id}, said=confirmation, letter=recipient)
    return Redirect(address, status_code=303)


@post("/pairs/accept", include_in_schema=False, opt=WORK, status_code=200)
async def accept(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    """Accept the selected records that are not in the source system, or all of the task's records."""
    form = await request.form()
    texts = [str(id_) for id_ in form.getall("id", [])]
    reason = str(form.get("reason", ""))
    ids = [int(text) for text in texts if text.isascii() and text.isdigit() and len(text) < MAX_DIGITS]
    operation = AcceptRecords(ids, reason)
    if count := integer_filter({"all": form.get("all", "")}, "all"):
        filters = _filters(request)
        operation = AcceptRecords([], reason, filters.get("task"), filters.get("clinic"), count)
    elif not ids:
        return Redirect(task_address(_filters(request), said="bulk_none"), status_code=303)
    try:
        await ports.run(operation)
    except Fatal as error:
        return await _page_with_error(request, ports, error, reason=reason)
    return Redirect(task_address(_filters(request), said=said(operation, "accepted")), status_code=303)


@post("/pairs/{pair:int}/reopen", include_in_schema=False, opt=WORK, status_code=303)
async def reopen(ports: Ports, pair: Id) -> Redirect:
    operation = ReopenRecord(pair)
    await ports.run(operation)
    return Redirect(f"/tasks?cause=accepted&said={said(operation, 'reopened')}", status_code=303)


@post("/reports/{id_:int}/decide", include_in_schema=False, opt=WORK, status_code=200)
async def decide_report(request: WebRequest, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """Record a decision. A missing choice confirms the report, which never releases a record."""
    form = await request.form()
    confirmed = form.get("decision") != "reject"
    reply = str(form.get("reply", ""))
    try:
        report = await ports.run(DecideReport(id_, confirmed, reply))
    except (Fatal, Refused) as error:
        return await _page_with_error(request, ports, error, **{f"reply-{id_}": reply})
    outcome = "report_unseen" if report.filed_by or report.is_author_excluded else "report_decided"
    address = task_address({"cause": "report"} | _filters(request), said=outcome)
    return Redirect(address, status_code=303)
