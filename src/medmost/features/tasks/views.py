"""The task list and the page of one task."""

from __future__ import annotations

import time
from collections.abc import Mapping
from datetime import datetime
from typing import Any, Final

from litestar import Response, get, post
from litestar.params import FromPath
from litestar.response import Redirect

from medmost.auth.roles import RECORDS, WORK, Right
from medmost.domain.errors import Fatal
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.common.views import kinds_of, record_names
from medmost.features.pairs.schemas import ListClinics
from medmost.features.tasks.causes import (
    CAUSE_ADVICE,
    CAUSE_LABELS,
    CAUSES,
    GROUP_VISIT_ADVICE,
    SEVERITY_LABELS,
    is_group_visit,
)
from medmost.features.tasks.schemas import (
    MAX_NOTE_LENGTH,
    ListTaskRefs,
    ListTasks,
    ShowTask,
    Task,
    UpdateTask,
)
from medmost.web.filters import parse_filters, to_operation_fields
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import EMPTY_MAPPING, Ports, current_user
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

_LABELS: Final[dict[str, Any]] = {
    "cause_labels": CAUSE_LABELS,
    "cause_advice": CAUSE_ADVICE,
    "group_visit_advice": GROUP_VISIT_ADVICE,
    "is_group_visit": is_group_visit,
    "severity_labels": SEVERITY_LABELS,
}


@get("/tasks", include_in_schema=False, opt=RECORDS)
async def task_list(request: WebRequest, ports: Ports) -> Response[str]:
    filters = parse_filters(request, "clinic", "whose", "cause")
    filters = {name: value for name, value in filters.items() if name not in ("state", "after")}
    tasks = await ports.run(ListTasks(**to_operation_fields(request, filters | {"cause": None})))
    cause, present = filters.get("cause"), {task.cause for task in tasks}
    return render_screen(
        request,
        "tasks.html",
        tasks=[task for task in tasks if cause in (None, task.cause)],
        causes=[
            (name, CAUSE_LABELS[page_language(request)][name])
            for name in CAUSES
            if name in present or name == cause
        ],
        now=time.time(),
        filters=filters,
        kinds=await kinds_of(ports),
        clinics=await ports.run(ListClinics()),
        **_LABELS,
    )


@get("/tasks/{task:str}", include_in_schema=False, opt=RECORDS)
async def task_page(request: WebRequest, ports: Ports, task: FromPath[str]) -> Response[str]:
    return await _page(request, ports, task)


@post("/tasks/{task:str}", include_in_schema=False, opt=WORK, status_code=200)
async def update(request: WebRequest, ports: Ports, task: FromPath[str]) -> Response[str] | Redirect:
    """Save the fields that the user has changed, so that a note does not undo a colleague's edit."""
    form = await request.form()
    entered = {name: str(form.get(name, "")).strip() for name in ("owner", "waiting_until", "note")}
    if form.get("take"):
        entered["owner"] = current_user(request).name
    owner, until = (
        None if entered[name] == form.get(f"previous_{name}", "") else entered[name]
        for name in ("owner", "waiting_until")
    )
    try:
        saved = await ports.run(UpdateTask(task, owner, until, entered["note"].replace("\r\n", "\n")))
    except Fatal as error:
        return await _page(request, ports, task, error, entered)
    return Redirect(f"/tasks/{saved.id}?said=task_saved", status_code=303)


async def _page(
    request: WebRequest,
    ports: ConsolePorts,
    id_: str,
    error: Fatal | None = None,
    entered: Mapping[str, str] = EMPTY_MAPPING,
) -> Response[str]:
    filters, show_values = parse_filters(request, "clinic", "letter"), current_user(request).may(Right.VALUES)
    details = await ports.run(ShowTask(id_, filters.get("clinic"), filters.get("after"), show_values))
    clinics = await ports.run(ListClinics()) if len(details.clinics) > 1 else []
    until = details.task.waiting_until
    stored = {
        "owner": details.task.owner,
        "waiting_until": datetime.fromtimestamp(until, MOSCOW).date().isoformat() if until else "",
    }
    return render_screen(
        request,
        "task.html",
        details=details,
        error=error,
        stored=stored,
        entered={**stored, **entered},
        filters=filters,
        clinics=[clinic for clinic in clinics if clinic.oid in details.clinics],
        list_page=_list_page(details.task),
        letter_refs=await ports.run(ListTaskRefs(id_, filters.get("clinic"))) if "letter" in filters else [],
        record_names=await record_names(request, ports, [row.pair for row in details.records]),
        max_note_length=MAX_NOTE_LENGTH,
        **_LABELS,
    )


def _list_page(task: Task) -> str:
    """Return the URL of the list that has the actions for a task, or an empty string."""
    page = CAUSES[task.cause].page
    return "" if page.startswith("/tasks") else f"{page}{'&' if '?' in page else '?'}kind={task.kind}"
