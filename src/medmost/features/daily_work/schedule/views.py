"""The page for viewing and editing the polling schedule, limits and maintenance windows."""

import re
from collections.abc import Mapping
from types import MappingProxyType
from typing import Any, Final

from litestar import Response, get, post
from litestar.datastructures import FormMultiDict
from litestar.exceptions import NotFoundException
from litestar.params import FromPath
from litestar.response import Redirect

from medmost.auth.roles import Right
from medmost.config.limits import LIMIT_GROUPS
from medmost.domain.errors import Fatal, MedmostError
from medmost.domain.values.maintenance_windows import DAYS
from medmost.features.daily_work.schedule.schemas import ReadNow, ResetLimits, SetLimits, ShowSchedule
from medmost.i18n.choices import LIMIT_LABELS
from medmost.i18n.labels import Choices, Label
from medmost.i18n.names import Lang
from medmost.operations.base import WriteOperation
from medmost.translation import gettext as _
from medmost.web.confirmations import said
from medmost.web.guards import WebRequest
from medmost.web.params import Ports
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

_SHORT_DAYS: Final = dict(zip(("пн", "вт", "ср", "чт", "пт", "сб", "вс"), DAYS, strict=True))
_WINDOW: Final = re.compile(r"(\S+) (\S+)-(\S+)")

DAY_LABELS: Final = Choices(
    {
        "daily": Label("daily"),
        "mon": Label("Mondays"),
        "tue": Label("Tuesdays"),
        "wed": Label("Wednesdays"),
        "thu": Label("Thursdays"),
        "fri": Label("Fridays"),
        "sat": Label("Saturdays"),
        "sun": Label("Sundays"),
    }
)


def format_window(text: str, lang: Lang) -> str:
    """Format a time window such as `sun 01:00-05:00` for display."""
    match = _WINDOW.fullmatch(text)
    if match is None:
        return text
    day = DAY_LABELS[lang].get(match[1]) or (
        ".".join(reversed(match[1].split("-"))) if lang == "ru" else match[1]
    )
    return f"{day} {match[2]}–{match[3]}"


def parse_window_input(text: str, lang: Lang) -> str:
    """Convert a window such as `по воскресеньям 01:00–05:00` or `вс 01:00–05:00` to the settings format.

    This does not validate the text. Invalid windows are rejected later.
    """
    day, _, hours = text.strip().rpartition(" ")
    names = {DAY_LABELS[lang][day_code]: day_code for day_code in ("daily", *DAYS)} | _SHORT_DAYS
    return f"{names.get(day.lower(), day)} {hours.replace('–', '-')}"


async def _render_page(
    request: WebRequest,
    ports: ConsolePorts,
    *,
    section: str = "",
    error: MedmostError | None = None,
    entered: Mapping[str, Any] = MappingProxyType({}),
) -> Response[str]:
    """Render the page. If the form of `section` was rejected, it stays open with the `entered` values."""
    # Saving and resetting have the same digest, which names the displayed version of a section.
    effects = await ports.effects([ResetLimits(place) for place in LIMIT_GROUPS])
    current_schedule = await ports.run(ShowSchedule())
    return render_screen(
        request,
        "schedule.html",
        schedule=current_schedule,
        effects=dict(zip(LIMIT_GROUPS, effects, strict=True)),
        days=DAYS,
        format_window=format_window,
        rejected_section=section,
        error=error,
        entered=entered,
        day_labels=DAY_LABELS,
        limit_labels=LIMIT_LABELS,
    )


@get("/schedule", include_in_schema=False, opt={"right": Right.STATE})
async def schedule(request: WebRequest, ports: Ports) -> Response[str]:
    return await _render_page(request, ports)


@post("/schedule/{kind:str}", include_in_schema=False, opt={"right": Right.WORK}, status_code=303)
async def read_now(ports: Ports, kind: FromPath[str]) -> Redirect:
    """Poll both systems for a kind now, without waiting for its scheduled time."""
    await ports.run(ReadNow(kind))
    return Redirect("/schedule?said=hurried", status_code=303)


@post("/limits/{place:str}", include_in_schema=False, opt={"right": Right.SETTINGS}, status_code=200)
async def limit(request: WebRequest, ports: Ports, place: FromPath[str]) -> Response[str] | Redirect:
    """Override the limits of one section, or reset them to the configured values."""
    if place not in LIMIT_GROUPS:
        raise NotFoundException
    form = await request.form()
    reason = str(form.get("reason", ""))
    operation: WriteOperation[Any] = ResetLimits(place)
    try:
        if form.get("act") != "reset":
            operation = SetLimits(place, _parse_limits(place, form), reason)
        await ports.run(operation)
    except MedmostError as error:
        return await _render_page(request, ports, section=place, error=error, entered=form)
    return Redirect(f"/schedule?said={said(operation, 'limits')}", status_code=303)


def _parse_limits(section: str, form: FormMultiDict) -> dict[str, Any]:
    """Extract the limits of a section from a form. The operation validates them.

    Polling intervals are entered in minutes and converted to seconds.
    """
    names = [name for name in LIMIT_GROUPS[section].__struct_fields__ if name != "maintenance"]
    values: dict[str, Any] = {name: str(form.get(name, "")).strip() for name in names}
    if section == "poll":
        return {name: _minutes_to_seconds(text) for name, text in values.items()}
    if section == "brakes":
        return values | {"changes_most": values["changes_most"] or None}  # shown only if it is set
    windows = [str(window) for window in form.getall("window", [])]
    start = form.get("begin")
    end = form.get("end")
    day = form.get("date") or form.get("day", "daily")
    if start and end:
        windows.append(f"{day} {start}-{end}")
    elif start or end or day != "daily":  # "daily" is preselected
        raise Fatal("MM-LIMIT-VALUE", _("enter the start and the end of the maintenance window"))
    return values | {"maintenance": windows}


def _minutes_to_seconds(minutes: str) -> float | str:
    try:
        return float(minutes.replace(",", ".")) * 60
    except ValueError:
        return minutes
