"""Pages for listing, inspecting and releasing safety stops."""

import re
from typing import Any, Final, Literal, cast

from litestar import Response, get, post
from litestar.response import Redirect

from medmost.auth.roles import RECORDS, STATE, WORK, Right
from medmost.domain.errors import Fatal, MedmostError
from medmost.features.common.views import record_names
from medmost.features.daily_work.safety_stops.schemas import (
    HeldChange,
    HeldChanges,
    ListSafetyStops,
    ReleaseSafetyStops,
    ShowSafetyStop,
)
from medmost.i18n.formatting import format_value
from medmost.i18n.labels import Choices, Label
from medmost.i18n.safety_stops import REASONS
from medmost.operations.effects import Effect
from medmost.translation import gettext as _
from medmost.web.confirmations import said
from medmost.web.filters import list_query
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import Id, Ports, current_user
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

CHANGE_FILTERS: Final = ("all", "deletes", "others")

CHANGE_FILTER_LABELS: Final = Choices(
    {
        "all": Label("all"),
        "deletes": Label("deletions"),
        "others": Label("the rest"),
    }
)


@get("/brakes", include_in_schema=False, opt=STATE)
async def safety_stops(request: WebRequest, ports: Ports) -> Response[str]:
    """List the active safety stops with the number of changes that each one holds."""
    rows = []
    elsewhere = []
    for active in await ports.run(ListSafetyStops()):
        if not current_user(request).covers(active.clinics):
            elsewhere.append(active)
            continue
        try:
            rows.append(await ports.run(ShowSafetyStop(active.id, limit=1)))
        except MedmostError:  # the safety stop was released in the meantime
            continue
    return render_screen(
        request,
        "safety_stops.html",
        safety_stops=rows,
        elsewhere=elsewhere,
        releases=await _full_releases(ports, rows),
        reasons=REASONS,
    )


async def _full_releases(ports: ConsolePorts, stops: list[HeldChanges]) -> dict[int, Effect | None]:
    """Return the effect of resuming each stop, as its page lists it."""
    effects = await ports.effects([ReleaseSafetyStops([stop.id], as_of=stop.as_of) for stop in stops])
    return {stop.id: effect for stop, effect in zip(stops, effects, strict=True)}


async def _render_safety_stop(
    request: WebRequest, ports: ConsolePorts, id_: int, error: MedmostError | None = None
) -> Response[str]:
    """Render a safety stop with the changes that it holds and the affected patients."""
    show_values = current_user(request).may(Right.VALUES)
    lang = page_language(request)
    only = request.query_params.get("state", "")
    query: dict[str, Any] = list_query(request) | {"state": only if only in CHANGE_FILTERS else "all"}
    details = await ports.run(
        ShowSafetyStop(
            id_,
            only=cast(Literal["all"], query["state"]),
            kind=query.get("kind"),
            after=query.get("after"),
            values=show_values,
            circumstances=True,
        )
    )
    return render_screen(
        request,
        "safety_stop.html",
        safety_stop=details,
        releases=await _full_releases(ports, [details]),
        filters=query,
        changes={row.id: _format_fields(row, lang) for row in details.rows} if show_values else {},
        states=CHANGE_FILTERS,
        record_names=await record_names(request, ports, [row.pair for row in details.rows]),
        reasons=REASONS,
        error=error,
        change_filter_labels=CHANGE_FILTER_LABELS,
    )


def _format_fields(row: HeldChange, lang: Any) -> list[tuple[str, str, str]]:
    """Return the title, current value and new value of each field that would be updated."""
    return [
        (
            field.title[lang],
            format_value(field.present, field.codes, lang),
            format_value(field.next, field.codes, lang),
        )
        for field in row.fields or []
    ]


@get("/brakes/{id_:int}", include_in_schema=False, opt=RECORDS)
async def safety_stop(request: WebRequest, ports: Ports, id_: Id) -> Response[str]:
    return await _render_safety_stop(request, ports, id_)


@post("/brakes/{id_:int}", include_in_schema=False, opt=WORK, status_code=200)
async def release(request: WebRequest, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """Release all held changes, the selected changes or one kind. Deletions need a second user."""
    form = await request.form()
    scope = str(form.get("scope", "all"))
    reason = str(form.get("reason", "")).strip()
    operation = ReleaseSafetyStops([id_], reason=reason, as_of=0.0)  # without its time, nothing was listed
    if re.fullmatch(r"[0-9]{1,12}(\.[0-9]{1,20})?", as_of := str(form.get("as_of", ""))):
        operation.as_of = float(as_of)
    if scope == "marked":
        operation.only = [str(change) for change in form.getall("id", [])]
    elif scope == "kind":
        operation.kind = str(form.get("kind", ""))
    try:
        if not reason:
            raise Fatal("MM-BRAKE-WHY", _("explain why it is safe to resume synchronization"))
        if (scope == "marked" and not operation.only) or (scope == "kind" and not operation.kind):
            raise Fatal("MM-BULK-NOTHING", _("nothing is selected"))
        result = await ports.run(operation)
    except MedmostError as error:
        return await _render_safety_stop(request, ports, id_, error)
    if result.proposal is not None:
        return Redirect(f"/bulk/{result.proposal}?said={said(operation, 'brake_proposed')}", status_code=303)
    if result.released:
        return Redirect(f"/brakes?said={said(operation, 'brake')}", status_code=303)
    return Redirect(f"/brakes/{id_}?said={said(operation, 'brake_partly')}", status_code=303)
