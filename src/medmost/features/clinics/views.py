"""The Clinics page."""

from __future__ import annotations

from typing import Annotated, Final

from litestar import Response, get
from litestar.params import QueryParameter

from medmost.auth.roles import STATE
from medmost.features.clinics.presenters import describe_last_result, describe_state, sends_no_results
from medmost.features.clinics.schemas import ListClinicActivity
from medmost.web.guards import WebRequest
from medmost.web.params import Ports
from medmost.web.rendering import render_screen

PAGE_SIZE: Final = 50


@get("/clinics", include_in_schema=False, opt=STATE)
async def clinic_list(
    request: WebRequest,
    ports: Ports,
    search: Annotated[str, QueryParameter(max_length=100)] = "",
    after: Annotated[int, QueryParameter(ge=0)] = 0,
) -> Response[str]:
    clinics = await ports.run(ListClinicActivity(search))
    start = after if after < len(clinics) else 0
    end = start + PAGE_SIZE
    return render_screen(
        request,
        "clinics.html",
        clinics=clinics,
        rows=clinics[start:end],
        next_cursor=end if end < len(clinics) else None,
        filters={"search": search} if search else {},
        describe_state=describe_state,
        describe_last_result=describe_last_result,
        sends_no_results=sends_no_results,
    )
