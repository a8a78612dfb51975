"""The console page on which an operator decides citizens' reports."""

from __future__ import annotations

from typing import Final

from litestar import Response, get, post
from litestar.response import Redirect

from medmost.auth.roles import VALUES, WORK
from medmost.domain.errors import Fatal, MedmostError, Refused
from medmost.features.citizen.schemas import MAX_TEXT_LENGTH, STATES, DecideReport, ListReports
from medmost.features.common.views import record_names
from medmost.i18n.labels import Choices, Label
from medmost.web.filters import parse_filters
from medmost.web.guards import WebRequest
from medmost.web.params import LIST_PAGE_SIZE, Id, Ports
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

REPORT_STATE_LABELS: Final = Choices(
    {
        "open": Label("Open"),
        "confirmed": Label("Confirmed"),
        "rejected": Label("Rejected", context="report filter"),
    }
)

REPORT_TOPIC_LABELS: Final = Choices(
    {"error": Label("error in a record"), "not_mine": Label("not their record")}
)

REPORT_EFFECT_LABELS: Final = Choices(
    {
        "blocked": Label(
            "The record is blocked until the clinic deletes it or assigns it to another patient. If "
            "it turns out to be correct, unblock it."
        ),
        "error": Label(
            "The record is sent as usual. If the error is real, have it corrected in the source system."
        ),
        "not_mine": Label(
            "The record is hidden from the citizen and is not sent. Ask the clinic whose it is. Do "
            "not name another patient in your reply."
        ),
    }
)

CONFIRM_BUTTON_LABELS: Final = Choices(
    {"error": Label("Confirm the error"), "not_mine": Label("Not theirs: keep it blocked")}
)

REJECT_BUTTON_LABELS: Final = Choices(
    {"error": Label("No error found"), "not_mine": Label("It is theirs: unblock it")}
)


async def _page(
    request: WebRequest,
    ports: ConsolePorts,
    error: MedmostError | None = None,
    draft: tuple[int, str] = (0, ""),
) -> Response[str]:
    """Render the list. After an error, `draft` is the report ID and the reply that the operator entered."""
    filters = parse_filters(request)
    if filters.get("state") not in STATES:
        filters["state"] = STATES[0]
    rows = await ports.run(ListReports(filters["state"], filters.get("after"), LIST_PAGE_SIZE + 1))
    return render_screen(
        request,
        "reports.html",
        reports=rows[:LIST_PAGE_SIZE],
        next_cursor=rows[LIST_PAGE_SIZE - 1].id if len(rows) > LIST_PAGE_SIZE else None,
        record_names=await record_names(request, ports, [row.pair for row in rows]),
        filters=filters,
        states=STATES,
        max_length=MAX_TEXT_LENGTH,
        draft=draft,
        error=error,
        confirm_button_labels=CONFIRM_BUTTON_LABELS,
        reject_button_labels=REJECT_BUTTON_LABELS,
        report_effect_labels=REPORT_EFFECT_LABELS,
        report_state_labels=REPORT_STATE_LABELS,
        report_topic_labels=REPORT_TOPIC_LABELS,
    )


@get("/reports", include_in_schema=False, opt=VALUES)
async def reports(request: WebRequest, ports: Ports) -> Response[str]:
    return await _page(request, ports)


@post("/reports/{id_:int}/decide", include_in_schema=False, opt=WORK, status_code=200)
async def decide(request: WebRequest, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """Record a decision. A missing choice confirms the report, which never releases a record."""
    form = await request.form()
    confirmed, reply = form.get("decision") != "reject", str(form.get("reply", ""))
    try:
        await ports.run(DecideReport(id_, confirmed, reply))
    except (Fatal, Refused) as error:
        return await _page(request, ports, error, (id_, reply))
    return Redirect("/reports?said=report_decided", status_code=303)
