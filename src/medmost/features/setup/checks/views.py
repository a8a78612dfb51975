"""The systems page: connection status, diagnostic checks and pausing of writes."""

from datetime import UTC, datetime
from typing import Any, Final

from litestar import Response, get, post
from litestar.exceptions import NotFoundException
from litestar.params import FromPath
from litestar.response import Redirect

from medmost.auth.roles import STATE, WORK
from medmost.domain.record import Side
from medmost.features.common.views import apply_pause_form
from medmost.features.daily_work.schedule.schemas import ShowSchedule
from medmost.features.daily_work.status.presenters import build_overview
from medmost.features.federal.booking.schemas import Bookings, ShowBookings
from medmost.features.rollout.stages.schemas import SetPause
from medmost.features.setup.checks.schemas import CheckSystems, ShowUnverified
from medmost.i18n.labels import Choices, Label
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import Ports
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

ENVIRONMENT_LABELS: Final = Choices(
    {
        "production": Label("production"),
        "stand": Label("simulator"),
        "test": Label("test"),
    }
)

BOOKING_ACTION_LABELS: Final = Choices(
    {"book": Label("Book"), "cancel": Label("Cancel"), "identify": Label("Identify the patient")}
)

BOOKING_OUTCOME_LABELS: Final = Choices(
    {
        "done": Label("done"),
        "hung_up": Label("Gosuslugi did not wait for the response"),
        "late": Label("EMIAS timed out"),
        "lost": Label("medmost was interrupted"),
        "overlap": Label("the patient has another visit at that time"),
        "refused": Label("rejected by EMIAS"),
        "same_position": Label("the patient has another visit to this position"),
        "taken": Label("slot already taken"),
        "too_many_attempts": Label("too many failed attempts"),
        "unknown_patient": Label("no patient with these details"),
    }
)

GROUP_LABELS: Final = Choices(
    {"upcoming": Label("upcoming"), "recent": Label("recently changed"), "all": Label("all records")}
)

SEVERITY_LABELS: Final = Choices(
    {
        "ok": Label("OK"),
        "problem": Label("error"),
        "warning": Label("warning"),
    }
)


async def _render_page(request: WebRequest, ports: ConsolePorts, check_result: Any) -> Response[str]:
    resumptions = {side.value: await ports.effect(SetPause(paused=False, kind=side.value)) for side in Side}
    schedule = await ports.run(ShowSchedule())
    view = build_overview(
        await ports.status(),
        [],
        [],
        datetime.now(UTC),
        page_language(request),
        titles=ports.titles,
        disconnected=await ports.disconnected(),
    )
    bookings: Bookings | None = None
    if ports.soap:
        bookings = await ports.run(ShowBookings())
    return render_screen(
        request,
        "systems.html",
        overview=view,
        connections=schedule.systems,
        check_result=check_result,
        resumptions=resumptions,
        unverified=(await ports.run(ShowUnverified())).groups,
        group_labels=GROUP_LABELS,
        bookings=bookings,
        booking_action_labels=BOOKING_ACTION_LABELS,
        booking_outcome_labels=BOOKING_OUTCOME_LABELS,
        environment_labels=ENVIRONMENT_LABELS,
        severity_labels=SEVERITY_LABELS,
    )


@get("/systems", include_in_schema=False, opt=STATE)
async def systems(request: WebRequest, ports: Ports) -> Response[str]:
    return await _render_page(request, ports, None)


@post("/systems", include_in_schema=False, opt=STATE, status_code=200)
async def check(request: WebRequest, ports: Ports) -> Response[str]:
    """Check both systems now, like `medmost check`."""
    return await _render_page(request, ports, await ports.run(CheckSystems()))


@post("/systems/{side:str}/pause", include_in_schema=False, opt=WORK, status_code=303)
async def pause(request: WebRequest, ports: Ports, side: FromPath[str]) -> Redirect:
    """Pause or resume writes to one system. Changes stay queued during a pause."""
    if side not in tuple(Side):
        raise NotFoundException
    return Redirect(f"/systems?said={await apply_pause_form(request, ports, side)}", status_code=303)
