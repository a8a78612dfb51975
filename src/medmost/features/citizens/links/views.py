"""The console page on which a link officer manages links and enters paper consents."""

from typing import Any, Final

from litestar import Response, get, post
from litestar.response import Redirect

from medmost.auth.roles import Right
from medmost.domain.errors import Fatal, MedmostError
from medmost.features.citizens.links.choices import LINK_STATE_LABELS, last_day_of
from medmost.features.citizens.links.schemas import (
    STATES,
    ConfirmLink,
    ExplainLinks,
    FindLinks,
    ImportLinks,
    ListLinks,
    RevokeLink,
    ShowUpload,
)
from medmost.features.records.pairs.choices import ATTRIBUTE_LABELS
from medmost.features.records.pairs.schemas import ListClinics
from medmost.translation import Message
from medmost.web.filters import date_range_filter, integer_filter, list_address, parse_filters, return_address
from medmost.web.guards import WebRequest
from medmost.web.params import LIST_PAGE_SIZE, Id, Ports, current_user
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

LINKS: Final = {"right": Right.LINKS}


async def _page(
    request: WebRequest, ports: ConsolePorts, error: MedmostError | None = None, **form: Any
) -> Response[str]:
    """Render the list and the form.

    After an error, `entered` contains the input and `invalid_field` names the rejected field.
    """
    filters = _filters(request)
    query = ListLinks(
        filters.get("after"),
        LIST_PAGE_SIZE + 1,
        state=filters.get("state"),
        clinic=filters.get("clinic"),
        patient=integer_filter(filters, "patient"),
        **date_range_filter(filters),
    )
    rows = await ports.run(query)
    suspended = [link.id for link in rows if link.state == "suspended"]
    resume_effects = dict(zip(suspended, await ports.effects([*map(ConfirmLink, suspended)]), strict=True))
    exported = {
        "state": query.state,
        "clinic": query.clinic,
        "patient": query.patient,
        "since": query.since,
        "before": query.before,
    }
    return render_screen(
        request,
        "links.html",
        links=rows[:LIST_PAGE_SIZE],
        next_cursor=rows[LIST_PAGE_SIZE - 1].id if len(rows) > LIST_PAGE_SIZE else None,
        filters=filters,
        export_filters=exported,
        states=STATES,
        clinics=await ports.run(ListClinics()),
        error=error,
        search_text=form.get("search_text", ""),
        entered=form.get("entered") or {},
        invalid_field=form.get("invalid_field"),
        evidence=await ports.run(ExplainLinks([link.id for link in rows[:LIST_PAGE_SIZE]])),
        resume_effects=resume_effects,
        attribute_labels=ATTRIBUTE_LABELS,
        link_state_labels=LINK_STATE_LABELS,
        last_day_of=last_day_of,
        upload=await ports.run(ShowUpload(current_user(request).name)),
    )


def _filters(request: WebRequest) -> dict[str, Any]:
    """Return the list filters. `patient` is a link ID, so the URL contains no personal data."""
    filters = parse_filters(request, "clinic", "patient", "since", "until")
    if filters.get("state") not in STATES:
        filters.pop("state", None)
    return filters


@get("/links", include_in_schema=False, opt=LINKS)
async def links(request: WebRequest, ports: Ports) -> Response[str]:
    """Show a page of links, oldest first, with masked policy numbers."""
    return await _page(request, ports)


@post("/links", include_in_schema=False, opt=LINKS, status_code=200)
async def add(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    """Link one policy based on a paper consent. The birth date is verified with EMIAS."""
    form = await request.form()
    entered = {
        name: str(form.get(name, "")).strip() for name in ("oid", "policy_number", "birth_date", "paper")
    }
    row = entered | {"consent": {"paper": entered["paper"]}}
    linked = await ports.run(ImportLinks([row | {"explicit": True, "from_form": True}], deliver=True))
    if linked.refused:
        rejected = linked.refused[0]
        invalid_field = "paper" if rejected.field == "consent" else rejected.field or ""
        error = Fatal(rejected.code, Message.of(rejected))
        return await _page(request, ports, error, entered=entered, invalid_field=invalid_field)
    return Redirect("/links?said=linked", status_code=303)


@post("/links/search", include_in_schema=False, opt=LINKS, status_code=200)
async def search(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    """Filter the list by patient. The search text is sent in the body so that it never appears in a URL."""
    search_text = str((await request.form()).get("text", ""))
    try:
        consents = await ports.run(FindLinks(search_text))
    except MedmostError as error:
        return await _page(request, ports, error, search_text=search_text)
    address = list_address(_filters(request), patient=consents[0].id if consents else 0)
    return Redirect(f"/links{address}", status_code=303)


@post("/links/{id_:int}/confirm", include_in_schema=False, opt=LINKS, status_code=200)
async def confirm(request: WebRequest, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """Resume a suspended link, or explain why it cannot be resumed."""
    try:
        await ports.run(ConfirmLink(id_))
    except Fatal as error:
        return await _page(request, ports, error)
    return Redirect(return_address(request, "/links", said="link_confirmed"), status_code=303)


@post("/links/{id_:int}/revoke", include_in_schema=False, opt=LINKS, status_code=303)
async def revoke(request: WebRequest, ports: Ports, id_: Id) -> Redirect:
    """Revoke a link, which stops synchronization and erases the stored records."""
    await ports.run(RevokeLink(id_, str((await request.form()).get("reason", ""))))
    return Redirect(return_address(request, "/links", said="revoked"), status_code=303)
