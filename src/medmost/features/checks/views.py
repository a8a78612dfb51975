"""The systems page: connection status, diagnostic checks and pausing of writes."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

from litestar import Response, get, post
from litestar.exceptions import NotFoundException
from litestar.params import FromPath
from litestar.response import Redirect

from medmost.auth.roles import STATE, WORK
from medmost.domain.record import Side
from medmost.features.booking.schemas import Bookings, ShowBookings
from medmost.features.checks.schemas import CheckSystems
from medmost.features.common.views import pause_as_asked
from medmost.features.schedule.schemas import ShowSchedule
from medmost.features.status.presenters import view_of
from medmost.web.guards import Asked, page_language
from medmost.web.params import Ports
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import screen


async def _render_page(request: Asked, ports: ConsolePorts, check_result: Any) -> Response[str]:
    schedule = await ports.run(ShowSchedule())
    view = view_of(await ports.status(), [], [], datetime.now(UTC), page_language(request), ports.titles)
    bookings: Bookings | None = None
    if ports.soap:
        bookings = await ports.run(ShowBookings())
    return screen(
        request, "systems.html", view=view, ends=schedule.systems, told=check_result, booked=bookings
    )


@get("/systems", include_in_schema=False, opt=STATE)
async def systems(request: Asked, ports: Ports) -> Response[str]:
    return await _render_page(request, ports, None)


@post("/systems", include_in_schema=False, opt=STATE, status_code=200)
async def check(request: Asked, ports: Ports) -> Response[str]:
    """Check both systems now, like `medmost check`."""
    return await _render_page(request, ports, await ports.run(CheckSystems()))


@post("/systems/{side:str}/pause", include_in_schema=False, opt=WORK, status_code=303)
async def pause(request: Asked, ports: Ports, side: FromPath[str]) -> Redirect:
    """Pause or resume writes to one system. Changes stay queued during a pause."""
    if side not in tuple(Side):
        raise NotFoundException
    return Redirect(f"/systems?said={await pause_as_asked(request, ports, side)}", status_code=303)
