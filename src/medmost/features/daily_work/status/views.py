"""Console pages for the overview and the shift report, and the endpoints that update open pages."""

import asyncio
import time
from collections import Counter
from collections.abc import AsyncIterator
from datetime import UTC, datetime
from typing import Annotated, Any, Final, Literal

from litestar import Response, get
from litestar.params import FromPath, QueryParameter
from litestar.response import ServerSentEvent
from litestar.response.sse import ServerSentEventMessage

from medmost.auth.roles import AUTO_REFRESH, STATE, Right, SignedInUser
from medmost.features.common.views import fingerprint_of
from medmost.features.daily_work.clinics.schemas import ListClinicActivity
from medmost.features.daily_work.status import shift_tables
from medmost.features.daily_work.status.choices import HEALTH_LABELS
from medmost.features.daily_work.status.presenters import View, build_overview
from medmost.features.daily_work.status.schemas import ShowCounts, ShowShift
from medmost.features.daily_work.status.warnings import filter_for_user
from medmost.i18n.names import Lang
from medmost.store.history.monthly_counts import RETENTION_MONTHS, month_of
from medmost.web.banners import Banner, banners
from medmost.web.csv_export import CSV, as_sheet_csv
from medmost.web.guards import WebRequest, optional_user, page_language
from medmost.web.params import Ports, current_user
from medmost.web.ports import ConsolePorts, maybe_await
from medmost.web.rendering import page, render_screen, render_template

UPDATE_INTERVAL_SECONDS: Final = 2.0  # seconds between server-sent updates

LIVE_PARTS: Final = {"queue": "queue.html", "now": "summary.html", "kinds": "kinds.html"}
"""The template of each server-sent event."""

TONES: Final = {"all_paused": "bad", "unhealthy": "bad", "partly_paused": "busy"}
"""The color for each health state. It applies to every console page and its browser tab."""

COUNTED_PAGES: Final = (
    "tasks",
    "drift",
    "links",
    "notices",
    "conflicts",
    "waiting",
    "dead",
    "documents",
    "signing",
    "entries",
    "brakes",
)
"""The menu entries that display the number of items waiting for any user."""

APPROVAL_PAGES: Final = ("/bulk", "/clinics", "/stages", "/mappings")
"""The menu entries that display the number of proposals that the current user can approve."""

SPANS: Final = (8, 12, 24, 72)
"""The periods offered for the shift report, in hours."""

Hours = Annotated[float, QueryParameter(gt=0, le=744)]
Month = Annotated[str, QueryParameter(max_length=7)]
FileFormat = Annotated[Literal["csv"] | None, QueryParameter(name="format")]


async def overview(ports: ConsolePorts, lang: Lang, me: SignedInUser | None) -> View:
    """Return the overview, restricted to the information that the user may see."""
    status = await ports.status()
    attention = await maybe_await(ports.attention())
    reasons = await maybe_await(ports.ready())
    coverage = await maybe_await(ports.coverage())
    items = filter_for_user(attention, me)
    now = datetime.now(UTC)
    role = me.role if me and not me.organization else ""  # a limited user's menu counts only one clinic
    return build_overview(
        status,
        items,
        reasons,
        now,
        lang,
        titles=ports.titles,
        coverage=coverage,
        disconnected=await ports.disconnected(),
        role=role,
    )


async def _banners(ports: ConsolePorts, lang: Lang, me: SignedInUser | None) -> list[Banner]:
    return banners(await ports.conditions(), me, lang, ports.titles)


@get("/", include_in_schema=False, opt=STATE)
async def home(request: WebRequest, ports: Ports) -> Response[str]:
    return render_screen(
        request,
        "overview.html",
        overview=await overview(ports, page_language(request), optional_user(request)),
        clinics=await ports.run(ListClinicActivity(organization=current_user(request).organization)),
        support=ports.support,
    )


@get("/wall", include_in_schema=False, opt={"right": Right.OPEN})
async def wall(request: WebRequest, ports: Ports) -> Response[str]:
    """Show the overview for a wall display. It requires no sign-in and identifies no records."""
    lang = page_language(request)
    return page(
        "wall.html",
        lang,
        overview=await overview(ports, lang, None),
        banners=await _banners(ports, lang, None),
    )


@get("/shift", include_in_schema=False, opt=STATE)
async def shift(
    request: WebRequest, ports: Ports, hours: Hours = 12.0, month: Month = "", file_format: FileFormat = None
) -> Response[str] | Response[bytes]:
    """Show the shift report, or return it as a file. A month's report omits the present state."""
    lang = page_language(request)
    report = await ports.run(ShowShift(hours, month))
    month = report.totals.month if report.totals else ""
    if file_format:
        period, *rows = shift_tables.csv_rows(report, lang, ports.titles)
        content = as_sheet_csv([str(cell) for cell in period], rows, ";" if lang == "ru" else ",")
        disposition = f'attachment; filename="medmost-{month or "shift"}.csv"'
        return Response(content, media_type=CSV, headers={"content-disposition": disposition})
    months = [month_of(time.time(), -age) for age in range(RETENTION_MONTHS + 1)]
    return render_screen(
        request,
        "shift.html",
        overview=None if month else await overview(ports, lang, optional_user(request)),
        report=report,
        totals=shift_tables.totals_rows(report.totals, lang, ports.titles) if report.totals else [],
        gap=shift_tables.describe_gap(report, lang),
        hours=hours,
        spans=SPANS,
        month=month,
        months=months if not month or month in months else [*months, month],
    )


@get("/events", include_in_schema=False, opt={"right": Right.OPEN})
async def events(request: WebRequest, ports: Ports) -> ServerSentEvent:
    """Stream the overview until the browser disconnects.

    The stream continues after the session expires, so that it can be used on a wall display.
    """
    lang = page_language(request)
    token = request.cookies.get(ports.auth.cookie, "")

    async def stream() -> AsyncIterator[ServerSentEventMessage]:
        while True:
            me = await ports.auth.authenticate(token, person=False) if token else None
            view = await overview(ports, lang, me)
            inline_banners = [] if me else await _banners(ports, lang, None)  # a wall display has no header
            for system in view.systems:
                yield ServerSentEventMessage(
                    event=system.side, data=render_template("system.html", lang, system=system)
                )
            for channel in view.channels:
                yield ServerSentEventMessage(
                    event=channel.key, data=render_template("channel.html", lang, channel=channel)
                )
            for event, template in LIVE_PARTS.items():
                yield ServerSentEventMessage(
                    event=event,
                    data=render_template(template, lang, overview=view, me=me, banners=inline_banners),
                )
            await asyncio.sleep(UPDATE_INTERVAL_SECONDS)

    return ServerSentEvent(stream())


@get("/events/{of:str}", include_in_schema=False, opt=AUTO_REFRESH)
async def changes(request: WebRequest, ports: Ports, of: FromPath[str]) -> ServerSentEvent:
    """Stream a fingerprint of the page's data. The browser reloads the page when the fingerprint changes."""
    token = request.cookies.get(ports.auth.cookie, "")
    pair = request.query_params.get("pair", "")

    async def stream() -> AsyncIterator[ServerSentEventMessage]:
        while await ports.auth.authenticate(token, person=False) is not None:
            yield ServerSentEventMessage(event="mark", data=await fingerprint_of(ports, of, pair))
            await asyncio.sleep(UPDATE_INTERVAL_SECONDS)

    return ServerSentEvent(stream())


@get("/counts", include_in_schema=False, opt=AUTO_REFRESH)
async def counts(request: WebRequest, ports: Ports) -> dict[str, Any]:
    """Return the count for each menu entry, the overall health and the banners, which every tab displays."""
    me = optional_user(request)
    by_list = await ports.run(
        ShowCounts(me.organization, me.snils, me.role) if me is not None else ShowCounts()
    )
    attention = filter_for_user(await maybe_await(ports.attention()), me)
    reasons = await maybe_await(ports.ready())
    health = build_overview(await ports.status(), attention, reasons, datetime.now(UTC), "en").health
    approvals = Counter(item["page"] for item in attention if item.get("what") == "approval")
    tone = TONES.get(health, "")
    lang = page_language(request)
    current = await _banners(ports, lang, me)
    exchange = {
        "tone": tone,
        "word": current[0].title if current else HEALTH_LABELS[lang][health] if tone else "",
        "banners": render_template("banners.html", lang, me=me, banners=current).strip(),
    }
    advice_for_console = {f"/{name}": by_list.get(name, 0) for name in COUNTED_PAGES}
    return advice_for_console | {page: approvals[page] for page in APPROVAL_PAGES} | {"exchange": exchange}
