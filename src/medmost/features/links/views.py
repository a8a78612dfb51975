"""Links between accounts and policies on consents given on paper: the link officer's page."""

from __future__ import annotations

from typing import Any, Final

from litestar import Response, get, post
from litestar.response import Redirect

from medmost.auth.roles import Right
from medmost.domain.errors import Fatal, MedmostError
from medmost.features.links.schemas import STATES, ConfirmLink, FindLinks, ImportLinks, ListLinks, RevokeLink
from medmost.features.pairs.schemas import ListClinics
from medmost.web.filters import choice_of, chosen_days, chosen_number, list_address
from medmost.web.guards import Asked
from medmost.web.params import A_PAGE, Id, Ports
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import screen

LINKS: Final = {"right": Right.LINKS}


async def _page(
    request: Asked, ports: ConsolePorts, trouble: MedmostError | None = None, **form: Any
) -> Response[str]:
    """The list and the form. `entered` and `wrong`: what a refused form held, and the field to put right."""
    chosen = _choice(request)
    wish = ListLinks(
        chosen.get("after"),
        A_PAGE + 1,
        state=chosen.get("state"),
        clinic=chosen.get("clinic"),
        patient=chosen_number(chosen, "patient"),
        **chosen_days(chosen),
    )
    rows = await ports.run(wish)
    exported = {"state": wish.state, "clinic": wish.clinic, "patient": wish.patient,
                "since": wish.since, "before": wish.before}  # fmt: skip
    return screen(
        request, "links.html", rows=rows[:A_PAGE], more=rows[A_PAGE - 1].id if len(rows) > A_PAGE else None,
        asked=chosen, exported=exported, states=STATES, clinics=await ports.run(ListClinics()),
        trouble=trouble, wanted=form.get("wanted", ""),
        entered=form.get("entered") or {}, wrong=form.get("wrong"),
    )  # fmt: skip


def _choice(request: Asked) -> dict[str, Any]:
    """Returns the filters of the list. `patient` is the id of a consent: no address names a person."""
    chosen = choice_of(request, "clinic", "patient", "since", "until")
    if chosen.get("state") not in STATES:
        chosen.pop("state", None)
    return chosen


@get("/links", include_in_schema=False, opt=LINKS)
async def links(request: Asked, ports: Ports) -> Response[str]:
    """A page of links, oldest first; policy numbers are masked."""
    return await _page(request, ports)


@post("/links", include_in_schema=False, opt=LINKS, status_code=200)
async def add(request: Asked, ports: Ports) -> Response[str] | Redirect:
    """Links one policy on a paper consent; EMIAS confirms the person by the birth date."""
    form = await request.form()
    entered = {
        name: str(form.get(name, "")).strip() for name in ("oid", "policy_number", "birth_date", "paper")
    }
    row = entered | {"consent": {"paper": entered["paper"]}}
    linked = await ports.run(ImportLinks([row], deliver=True))
    if linked.refused:
        refused = linked.refused[0]
        wrong = "paper" if refused.field == "consent" else refused.field or ""
        error = Fatal(refused.code, refused.ru, refused.en)
        return await _page(request, ports, error, entered=entered, wrong=wrong)
    return Redirect("/links?said=linked", status_code=303)


@post("/links/search", include_in_schema=False, opt=LINKS, status_code=200)
async def search(request: Asked, ports: Ports) -> Response[str] | Redirect:
    """Narrows the list to one person; what was typed goes in the body, never in an address."""
    wanted = str((await request.form()).get("text", ""))
    try:
        consents = await ports.run(FindLinks(wanted))
    except MedmostError as error:
        return await _page(request, ports, error, wanted=wanted)
    address = list_address(_choice(request), patient=consents[0].id if consents else 0)
    return Redirect(f"/links{address}", status_code=303)


@post("/links/{id_:int}/confirm", include_in_schema=False, opt=LINKS, status_code=200)
async def confirm(request: Asked, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """Resume a suspended link, or explain why it cannot be resumed."""
    try:
        await ports.run(ConfirmLink(id_))
    except Fatal as error:
        return await _page(request, ports, error)
    return Redirect("/links?said=link_confirmed", status_code=303)


@post("/links/{id_:int}/revoke", include_in_schema=False, opt=LINKS, status_code=303)
async def revoke(ports: Ports, id_: Id) -> Redirect:
    """The consent is withdrawn: nothing more is carried, what was kept is erased."""
    await ports.run(RevokeLink(id_))
    return Redirect("/links?said=revoked", status_code=303)
