"""When the systems are read, how much is asked of them, when they rest: a page to see it and to change it."""

from __future__ import annotations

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
from medmost.config.limits import PLACES
from medmost.domain.errors import MedmostError
from medmost.domain.values.maintenance_windows import DAYS
from medmost.features.schedule.schemas import ReadNow, ResetLimits, SetLimits, ShowSchedule
from medmost.i18n.names import Lang
from medmost.i18n.texts import TEXTS
from medmost.web.guards import Asked
from medmost.web.params import Ports
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import screen

_SHORT_DAYS: Final = dict(zip(("пн", "вт", "ср", "чт", "пт", "сб", "вс"), DAYS, strict=True))
_WINDOW: Final = re.compile(r"(\S+) (\S+)-(\S+)")


def window_in_words(text: str, lang: Lang) -> str:
    """`sun 01:00-05:00` as people say it."""
    found, words = _WINDOW.fullmatch(text), TEXTS[lang]
    if found is None:
        return text
    day = words.get(f"day_{found[1]}") or (
        ".".join(reversed(found[1].split("-"))) if lang == "ru" else found[1]
    )
    return f"{day} {found[2]}–{found[3]}"


def window_typed(text: str, lang: Lang) -> str:
    """`по воскресеньям 01:00–05:00`, or «вс», as settings write it; other texts are refused later."""
    day, _, hours = text.strip().rpartition(" ")
    names = {TEXTS[lang][f"day_{one}"]: one for one in ("daily", *DAYS)} | _SHORT_DAYS
    return f"{names.get(day.lower(), day)} {hours.replace('–', '-')}"


async def _page(
    request: Asked,
    ports: ConsolePorts,
    *,
    place: str = "",
    trouble: MedmostError | None = None,
    entered: Mapping[str, Any] = MappingProxyType({}),
) -> Response[str]:
    """`place`: whose form was refused; it stays open, with what was `entered`."""
    plan = await ports.run(ShowSchedule())
    return screen(
        request, "schedule.html", told=plan, days=DAYS,
        window=window_in_words, place=place, trouble=trouble, entered=entered,
    )  # fmt: skip


@get("/schedule", include_in_schema=False, opt={"right": Right.STATE})
async def schedule(request: Asked, ports: Ports) -> Response[str]:
    return await _page(request, ports)


@post("/schedule/{kind:str}", include_in_schema=False, opt={"right": Right.WORK}, status_code=303)
async def read_now(ports: Ports, kind: FromPath[str]) -> Redirect:
    """Reads a kind at both systems now, as if its time had come."""
    await ports.run(ReadNow(kind))
    return Redirect("/schedule?said=hurried", status_code=303)


@post("/limits/{place:str}", include_in_schema=False, opt={"right": Right.SETTINGS}, status_code=200)
async def limit(request: Asked, ports: Ports, place: FromPath[str]) -> Response[str] | Redirect:
    """Changes the limits of one place, or lets the configuration's hold again."""
    if place not in PLACES:
        raise NotFoundException
    form = await request.form()
    reason = str(form.get("reason", ""))
    try:
        if form.get("act") == "reset":
            await ports.run(ResetLimits(place))
        else:
            await ports.run(SetLimits(place, _values(place, form), reason))
    except MedmostError as error:
        return await _page(request, ports, place=place, trouble=error, entered=form)
    return Redirect("/schedule?said=limits", status_code=303)


def _values(place: str, form: FormMultiDict) -> dict[str, Any]:
    """What a form says; whether it may be so, the operation knows.

    People count minutes, the settings seconds.
    """
    names = [name for name in PLACES[place].__struct_fields__ if name != "maintenance"]
    values: dict[str, Any] = {name: str(form.get(name, "")).strip() for name in names}
    if place == "poll":
        return {name: _seconds(text) for name, text in values.items()}
    if place == "brakes":
        return values
    windows, begin, end = [str(one) for one in form.getall("window", [])], form.get("begin"), form.get("end")
    if begin or end:
        windows.append(f"{form.get('date') or form.get('day')} {begin}-{end}")
    return values | {"maintenance": windows}


def _seconds(minutes: str) -> float | str:
    try:
        return float(minutes.replace(",", ".")) * 60
    except ValueError:
        return minutes
