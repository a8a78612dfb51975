"""The overview, alive by server-sent events; the report for the next shift; the documentation."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from datetime import UTC, datetime
from typing import Annotated, Any, Final

from litestar import Response, get
from litestar.params import FromPath, QueryParameter
from litestar.response import ServerSentEvent
from litestar.response.sse import ServerSentEventMessage

from medmost.auth.roles import BY_ITSELF, STATE, Right, SignedInUser
from medmost.features.common.views import mark_of
from medmost.features.status.attention import addressed
from medmost.features.status.presenters import View, view_of
from medmost.features.status.schemas import ShowCounts, ShowShift
from medmost.i18n.names import Lang
from medmost.i18n.texts import TEXTS
from medmost.web.guards import Asked, page_language, signed_in
from medmost.web.params import Ports
from medmost.web.ports import ConsolePorts, told
from medmost.web.rendering import page, rendered, screen

EVERY: Final = 2.0  # seconds between two looks of an open overview


TONES: Final = {"all_paused": "bad", "unhealthy": "bad", "partly_paused": "busy"}


"""What colours every page of the console, its tab included."""


COUNTED: Final = ("conflicts", "waiting", "dead", "documents", "entries", "brakes")


"""Pages of the menu with the number of what waits there for anybody."""


APPROVED: Final = ("/bulk", "/stages", "/mappings")


"""Pages of the menu with the number of what waits for the approval of who looks."""


SPANS: Final = (8, 12, 24, 72)


"""Hours that the report for a shift is offered for."""


Hours = Annotated[float, QueryParameter(gt=0, le=744)]


async def overview(ports: ConsolePorts, lang: Lang, me: SignedInUser | None) -> View:
    """Returns the state of the exchange as this person may see it."""
    status = await ports.status()
    waiting, reasons = await told(ports.attention()), await told(ports.ready())
    return view_of(status, addressed(waiting, me), reasons, datetime.now(UTC), lang, ports.titles)


@get("/", include_in_schema=False, opt=STATE)
async def home(request: Asked, ports: Ports) -> Response[str]:
    return screen(
        request,
        "home.html",
        view=await overview(ports, page_language(request), signed_in(request)),
        support=ports.support,
    )


@get("/wall", include_in_schema=False, opt={"right": Right.OPEN})
async def wall(request: Asked, ports: Ports) -> Response[str]:
    """The overview for a screen on the wall: nobody signs in there, and no record is named."""
    return page("wall.html", page_language(request), view=await overview(ports, page_language(request), None))


@get("/shift", include_in_schema=False, opt=STATE)
async def shift(request: Asked, ports: Ports, hours: Hours = 12.0) -> Response[str]:
    view = await overview(ports, page_language(request), signed_in(request))
    return screen(
        request, "shift.html", view=view, report=await ports.run(ShowShift(hours)), hours=hours, spans=SPANS
    )


@get("/events", include_in_schema=False, opt={"right": Right.OPEN})
async def events(request: Asked, ports: Ports) -> ServerSentEvent:
    """Streams the overview until the browser goes; it outlives the session, for a screen on the wall."""
    lang, token = page_language(request), request.cookies.get(ports.gate.cookie, "")

    async def stream() -> AsyncIterator[ServerSentEventMessage]:
        while True:
            me = await ports.gate.who(token, person=False) if token else None
            view = await overview(ports, lang, me)
            for part in ("now", "kinds"):
                yield ServerSentEventMessage(
                    event=part, data=rendered(f"{part}.html", lang, view=view, me=me)
                )
            await asyncio.sleep(EVERY)

    return ServerSentEvent(stream())


@get("/events/{of:str}", include_in_schema=False, opt=BY_ITSELF)
async def changes(request: Asked, ports: Ports, of: FromPath[str]) -> ServerSentEvent:
    """Streams a fingerprint of the page; when it changes, the browser reloads."""
    token, pair = request.cookies.get(ports.gate.cookie, ""), request.query_params.get("pair", "")

    async def stream() -> AsyncIterator[ServerSentEventMessage]:
        while await ports.gate.who(token, person=False) is not None:
            yield ServerSentEventMessage(event="mark", data=await mark_of(ports, of, pair))
            await asyncio.sleep(EVERY)

    return ServerSentEvent(stream())


@get("/counts", include_in_schema=False, opt=BY_ITSELF)
async def counts(request: Asked, ports: Ports) -> dict[str, Any]:
    """How much waits behind each page of the menu, and how the exchange fares: each tab shows it."""
    me = signed_in(request)
    found = await ports.run(ShowCounts(me.organization if me is not None else ""))
    health = (await overview(ports, page_language(request), me)).health
    waiting = addressed(await told(ports.attention()), me)
    approvals = Counter(item["page"] for item in waiting if item.get("what") == "approval")
    tone = TONES.get(health, "")
    exchange = {"tone": tone, "word": TEXTS[page_language(request)][health] if tone else ""}
    counted = {f"/{name}": found.get(name, 0) for name in COUNTED}
    return counted | {page: approvals[page] for page in APPROVED} | {"exchange": exchange}
