"""Console pages for reviewing comparisons and listing the required corrections."""

from collections import Counter
from typing import Any, Final

from litestar import Response, get, post
from litestar.response import Redirect
from msgspec import UNSET, to_builtins

from medmost.auth.roles import JUDGE, RECORDS, Right
from medmost.domain.errors import MedmostError
from medmost.features.common.views import kinds_of, record_names
from medmost.features.records.pairs.schemas import Clinic, ListClinics
from medmost.features.rollout.double_entry.schemas import (
    Entry,
    JudgeEntries,
    ListCorrections,
    ListEntries,
    ListPending,
    NameEntries,
    PendingPage,
    ShowEntry,
)
from medmost.features.rollout.double_entry.value_rows import value_rows
from medmost.i18n.formatting import compared, record_label
from medmost.i18n.labels import Choices, Label
from medmost.i18n.names import Lang
from medmost.web.confirmations import said
from medmost.web.filters import list_query
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import LIST_PAGE_SIZE, After, Id, Ports, current_user, is_htmx_request
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

ENTRIES_PER_PAGE: Final = 20
"""The number of comparisons per page. It is small because each one is displayed with its values."""
DAYS: Final = 30
PENDING_LABELS: Final = Choices(
    {"book": Label("Enter in EMIAS"), "move": Label("Move in EMIAS"), "cancel": Label("Cancel in EMIAS")}
)

REVIEWED_LABELS: Final = Choices(
    {
        "medmost": Label("medmost errors"),
        "gosuslugi": Label("Staff errors in Gosuslugi"),
        "emias": Label("Staff errors in EMIAS"),
        "both-fine": Label("Acceptable differences"),
    }
)
"""The lists of reviewed comparisons, by verdict."""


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
async def entries(request: WebRequest, ports: Ports, pending_after: After = None) -> Response[str]:
    """Render the clerk's daily work: the bookings to enter, and then the comparisons to review."""
    query = entries_query(request)
    page = await ports.run(ListEntries(**query, limit=ENTRIES_PER_PAGE))
    rows = [await _entry_context(request, ports, row.id) for row in page.rows]
    return render_screen(
        request,
        "entries.html",
        pending=await _pending(request, ports, query, pending_after),
        pending_labels=PENDING_LABELS,
        record_label=record_label,
        own_clinic=await _own_clinic(request, ports),
        listing=page,
        verdict_counts=sum(map(Counter, page.counts.values()), Counter[str]()),
        reviewed_labels=REVIEWED_LABELS,
        entries=rows,
        filters=query,
        kinds=await kinds_of(ports),
        record_names=await entry_names(request, ports, [row.pair for row in page.rows]),
        clinics=await _clinics(request, ports),
    )


async def _pending(
    request: WebRequest, ports: ConsolePorts, query: dict[str, Any], after: int | None
) -> PendingPage | None:
    """Return the bookings to enter, if the user may see them and this is the first page."""
    user = current_user(request)
    is_first_page = not (query.get("after") or query["verdict"])
    if not (user.may(Right.JUDGE) and is_first_page):
        return None
    return await view_pending(request, ports, ListPending(query.get("kind"), query["organization"], after))


async def view_pending(request: WebRequest, ports: ConsolePorts, query: ListPending) -> PendingPage:
    """Return the bookings to enter. Each shows a complete record, so it counts toward the view limit."""
    user = current_user(request)
    pending = await ports.run(query)
    for row in pending.rows:
        await ports.auth.count_record_view(
            user, f"/pairs/{row.pair}", by_program=ports.auth.cookie not in request.cookies
        )
    return pending


async def entry_names(request: WebRequest, ports: ConsolePorts, pairs: list[int]) -> dict[int, str]:
    """Return labels like `record_names`. A clerk also gets those of the entries that they may review."""
    user = current_user(request)
    if user.may(Right.VALUES) or not user.may(Right.JUDGE):
        return await record_names(request, ports, pairs)
    names = await ports.run(NameEntries(pairs, user.organization))
    return {name.pair: record_label(name.person, name.about, page_language(request)) for name in names}


async def _own_clinic(request: WebRequest, ports: ConsolePorts) -> Clinic | None:
    """Return the clinic to which the user is restricted, if any."""
    oid = current_user(request).organization
    return (await ports.run(ListClinics(oid)))[0] if oid else None


async def _clinics(request: WebRequest, ports: ConsolePorts) -> list[Clinic]:
    """Return the clinics for the filter, or an empty list if the user is restricted to one."""
    return [] if current_user(request).organization else await ports.run(ListClinics())


async def _entry_context(request: WebRequest, ports: ConsolePorts, id_: int) -> dict[str, Any]:
    user = current_user(request)
    entry = await ports.run(ShowEntry(id_, user.may(Right.JUDGE), user.organization))
    effects = await ports.effects(
        [JudgeEntries([id_], name, "", user.organization) for name in entry.answers]
    )
    return {
        **to_builtins(entry),
        "field_rows": _side_by_side(entry, page_language(request)),
        "effects": dict(zip(entry.answers, effects, strict=True)),
    }


def _side_by_side(entry: Entry, lang: Lang) -> list[tuple[str, Any, Any]]:
    """Return rows of (field, medmost's value, the user's value), with differing characters marked."""
    return [
        (title, compared(planned, entered), compared(entered, planned))
        if entry.entered
        else (title, [(planned, False)], [(entered, False)] if entered else [])
        for title, planned, entered in value_rows(entry, lang)
    ]


@post("/entries/{id_:int}", include_in_schema=False, opt=JUDGE, status_code=200)
async def judge(request: WebRequest, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """Record a verdict and return the updated row. The clerk can change the verdict later."""
    form = await request.form()
    user = current_user(request)
    failure = None
    verdict = str(form.get("verdict", ""))
    reason = str(form.get("reason", ""))
    operation = JudgeEntries([id_], verdict, reason, user.organization)
    try:
        await ports.run(operation)
    except MedmostError as error:
        if not is_htmx_request(request):
            raise
        failure = error
    if not is_htmx_request(request):
        return Redirect(f"/entries?said={said(operation, 'judged')}", status_code=303)
    row = await _entry_context(request, ports, id_)
    return render_screen(
        request,
        "entry.html",
        entry=row,
        error=failure,
        record_names=await entry_names(request, ports, [row["pair"]]),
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
        own_clinic=await _own_clinic(request, ports),
        filters=query,
        kinds=await kinds_of(ports),
        next_cursor=None if result.more is UNSET else result.more,
        clinics=await _clinics(request, ports),
        record_names=await entry_names(request, ports, [row.pair for row in result.rows]),
    )
