"""Console pages for reviewing comparisons and listing the required corrections."""

from __future__ import annotations

from typing import Any, Final

from litestar import Response, get, post
from litestar.response import Redirect
from msgspec import UNSET, to_builtins

from medmost.auth.roles import JUDGE, RECORDS, Right
from medmost.domain.errors import MedmostError
from medmost.domain.rollout.double_entry import RECORD
from medmost.features.common.views import kinds_of, record_names
from medmost.features.double_entry.schemas import Entry, JudgeEntries, ListCorrections, ListEntries, ShowEntry
from medmost.features.pairs.schemas import Clinic, ListClinics
from medmost.i18n.formatting import compared, format_value
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang
from medmost.web.filters import list_query
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import LIST_PAGE_SIZE, Id, Ports, current_user, is_htmx_request
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

ENTRIES_PER_PAGE: Final = 20
"""The number of comparisons per page. It is small because each one is displayed with its values."""
DAYS: Final = 30


def entries_query(request: WebRequest) -> dict[str, Any]:
    """Parse the list filters: `kind`, `verdict`, `after` and `organization`.

    A user who belongs to an organization is restricted to that organization.
    """
    query = list_query(request)
    query.pop("state", None)
    query |= {name: request.query_params.get(name, "") for name in ("verdict", "organization")}
    return query | (
        {"organization": user_organization}
        if (user_organization := current_user(request).organization)
        else {}
    )


@get("/entries", include_in_schema=False, opt=RECORDS)
async def entries(request: WebRequest, ports: Ports) -> Response[str]:
    """Render the clerk's daily list of comparisons to review."""
    query = entries_query(request)
    page = await ports.run(ListEntries(**query, limit=ENTRIES_PER_PAGE))
    rows = [await _entry_context(request, ports, row.id) for row in page.rows]
    return render_screen(
        request,
        "entries.html",
        listing=page,
        entries=rows,
        filters=query,
        kinds=await kinds_of(ports),
        record_names=await record_names(request, ports, [row.pair for row in page.rows]),
        clinics=await _clinics(request, ports),
    )


async def _clinics(request: WebRequest, ports: ConsolePorts) -> list[Clinic]:
    """Return the clinics for the filter, or an empty list if the user is restricted to one."""
    return [] if current_user(request).organization else await ports.run(ListClinics())


async def _entry_context(request: WebRequest, ports: ConsolePorts, id_: int) -> dict[str, Any]:
    user = current_user(request)
    entry = await ports.run(ShowEntry(id_, user.may(Right.JUDGE), user.organization))
    return {**to_builtins(entry), "field_rows": _side_by_side(entry, page_language(request))}


def _side_by_side(entry: Entry, lang: Lang) -> list[tuple[str, Any, Any]]:
    """Return rows of (field, medmost's value, the user's value), with differing characters marked."""
    planned = entry.would_write or {}
    entered = entry.entered or {}
    codes = entry.codes
    if entry.fields == [RECORD]:
        present = [(Label("the same record").text(lang), False)]
        missing = [(Label("no record").text(lang), False)]
        is_delete = entry.operation == "delete"
        return [
            (entry.titles[RECORD][lang], missing if is_delete else present, present if is_delete else missing)
        ]
    rows = []
    for name in entry.fields or planned:  # in the shadow stage, all fields of the planned write are displayed
        planned_text, entered_text = (
            format_value(values.get(name), codes.get(name, {}), lang) for values in (planned, entered)
        )
        segments = (
            (compared(planned_text, entered_text), compared(entered_text, planned_text))
            if entered
            else ([(planned_text, False)], [])
        )
        rows.append((entry.titles.get(name, {}).get(lang, name), *segments))
    return rows


@post("/entries/{id_:int}", include_in_schema=False, opt=JUDGE, status_code=200)
async def judge(request: WebRequest, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """Record a verdict and return the updated row. The clerk can change the verdict later."""
    form = await request.form()
    user = current_user(request)
    failure = None
    verdict = str(form.get("verdict", ""))
    reason = str(form.get("reason", ""))
    try:
        await ports.run(JudgeEntries([id_], verdict, reason, user.organization))
    except MedmostError as error:
        if not is_htmx_request(request):
            raise
        failure = error
    if not is_htmx_request(request):
        return Redirect("/entries", status_code=303)
    row = await _entry_context(request, ports, id_)
    return render_screen(
        request,
        "entry.html",
        entry=row,
        error=failure,
        record_names=await record_names(request, ports, [row["pair"]]),
    )


@get("/entries/corrections", include_in_schema=False, opt=RECORDS)
async def corrections(request: WebRequest, ports: Ports) -> Response[str]:
    """Render the incorrect entries, with the system in which each must be corrected."""
    query = entries_query(request)
    list_request = ListCorrections(
        query.get("kind"), query["organization"], after=query.get("after"), limit=LIST_PAGE_SIZE
    )
    result = await ports.run(list_request)
    return render_screen(
        request,
        "corrections.html",
        rows=result.rows,
        filters=query,
        kinds=await kinds_of(ports),
        next_cursor=None if result.more is UNSET else result.more,
        clinics=await _clinics(request, ports),
        record_names=await record_names(request, ports, [row.pair for row in result.rows]),
    )
