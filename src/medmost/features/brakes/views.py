"""Safety stops: what stands still, what waits behind it, and letting all or some of it go on."""

from __future__ import annotations

from typing import Any, Final, Literal, cast

from litestar import Response, get, post
from litestar.response import Redirect

from medmost.auth.roles import RECORDS, STATE, WORK, Right
from medmost.domain.errors import Fatal, MedmostError
from medmost.features.brakes.schemas import HeldChange, ListBrakes, ReleaseBrakes, ShowBrake
from medmost.features.common.views import record_names
from medmost.i18n.brakes import REASONS
from medmost.i18n.formatting import in_words
from medmost.web.filters import list_query
from medmost.web.guards import Asked, page_language
from medmost.web.params import Id, Ports, asker
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import screen

ONLY: Final = ("all", "deletes", "others")


@get("/brakes", include_in_schema=False, opt=STATE)
async def brakes(request: Asked, ports: Ports) -> Response[str]:
    """Every stop, with how much it holds."""
    rows = []
    for stop in await ports.run(ListBrakes()):
        try:
            rows.append(await ports.run(ShowBrake(stop.id, limit=1)))
        except MedmostError:  # released this very moment
            continue
    return screen(request, "brakes.html", rows=rows, reasons=REASONS)


async def _held(
    request: Asked, ports: ConsolePorts, id_: int, trouble: MedmostError | None = None
) -> Response[str]:
    """Shows who and what a stop holds."""
    values, lang = asker(request).may(Right.VALUES), page_language(request)
    only = request.query_params.get("state", "")
    query: dict[str, Any] = list_query(request) | {"state": only if only in ONLY else "all"}
    stop = await ports.run(
        ShowBrake(
            id_, only=cast(Literal["all"], query["state"]), kind=query.get("kind"), after=query.get("after"),
            values=values,
        )
    )  # fmt: skip
    return screen(
        request, "brake.html", stop=stop, asked=query,
        changes={row.id: _in_words(row, lang) for row in stop.rows} if values else {}, states=ONLY,
        names=await record_names(request, ports, [row.pair for row in stop.rows]), reasons=REASONS,
        trouble=trouble,
    )  # fmt: skip


def _in_words(row: HeldChange, lang: Any) -> list[tuple[str, str, str]]:
    """Returns the title of each field that would be written, with its present and its next value."""
    return [
        (
            field.title[lang],
            in_words(field.present, field.codes, lang),
            in_words(field.next, field.codes, lang),
        )
        for field in row.fields or []
    ]


@get("/brakes/{id_:int}", include_in_schema=False, opt=RECORDS)
async def brake(request: Asked, ports: Ports, id_: Id) -> Response[str]:
    return await _held(request, ports, id_)


@post("/brakes/{id_:int}", include_in_schema=False, opt=WORK, status_code=200)
async def release(request: Asked, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """Lets go all that a stop holds, the marked changes, or one kind. Deletions wait for a second person."""
    form = await request.form()
    scope, reason = str(form.get("scope", "all")), str(form.get("reason", "")).strip()
    wish = ReleaseBrakes([id_], reason=reason)
    if scope == "marked":
        wish.only = [str(change) for change in form.getall("id", [])]
    elif scope == "kind":
        wish.kind = str(form.get("kind", ""))
    try:
        if not reason:
            raise Fatal("MM-BRAKE-WHY", "Напишите, почему обмен можно продолжить",
                        "say why the exchange may go on")  # fmt: skip
        if (scope == "marked" and not wish.only) or (scope == "kind" and not wish.kind):
            raise Fatal("MM-BULK-NOTHING", "Ничего не отмечено", "nothing is marked")
        done = await ports.run(wish)
    except MedmostError as error:
        return await _held(request, ports, id_, error)
    if done.proposal is not None:
        return Redirect(f"/bulk/{done.proposal}?said=brake_proposed", status_code=303)
    if done.released:
        return Redirect("/brakes?said=brake", status_code=303)
    return Redirect(f"/brakes/{id_}?said=brake_partly", status_code=303)
