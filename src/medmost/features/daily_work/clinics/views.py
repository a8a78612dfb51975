"""The Clinics page, and its form that connects and disconnects clinics."""

from collections.abc import Sequence
from typing import Annotated, Final, Literal

from litestar import Response, get, post
from litestar.params import QueryParameter
from litestar.response import Redirect

from medmost.auth.roles import SETTINGS, STATE
from medmost.domain.errors import MedmostError
from medmost.features.common.connection_texts import describe_disconnected, describe_waiting
from medmost.features.daily_work.clinics.presenters import (
    APPROVAL_EFFECT,
    CONNECTION_FILTERS,
    describe_disconnection,
    describe_last_result,
    describe_state,
    sends_no_results,
)
from medmost.features.daily_work.clinics.schemas import (
    ConnectClinics,
    ConnectionChange,
    DisconnectClinics,
    ListClinicActivity,
    ListClinicConnections,
    ListConnectionProposals,
    RejectConnection,
)
from medmost.operations.base import LocalizedText
from medmost.web.confirmations import said
from medmost.web.filters import list_address
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import Ports, current_user
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

PAGE_SIZE: Final = 50
Search = Annotated[str, QueryParameter(max_length=100)]
Connection = Annotated[Literal["", "connected", "disconnected", "proposed"], QueryParameter()]
After = Annotated[int, QueryParameter(ge=0)]


@get("/clinics", include_in_schema=False, opt=STATE)
async def clinic_list(
    request: WebRequest, ports: Ports, search: Search = "", connection: Connection = "", after: After = 0
) -> Response[str]:
    return await _render(request, ports, {"search": search, "connection": connection}, after)


@post("/clinics", include_in_schema=False, opt=SETTINGS, status_code=200)
async def change_connection(
    request: WebRequest, ports: Ports, search: Search = "", connection: Connection = "", after: After = 0
) -> Response[str] | Redirect:
    """Apply an action to the selected clinics, and return to the same part of the list."""
    form = await request.form()
    filters = {"search": search, "connection": connection}
    oids = [str(oid) for oid in form.getall("id", [])]
    kind = str(form.get("kind", "")) or None
    outcome = "bulk_none"
    if oids:
        try:
            change, outcome = await _apply(ports, str(form.get("act")), oids, kind)
        except MedmostError as error:
            return await _render(request, ports, filters, after, error=error)
        if change.warnings:
            return await _render(request, ports, filters, after, outcome=outcome, warnings=change.warnings)
    return Redirect("/clinics" + list_address(filters, after=after or None, said=outcome), status_code=303)


async def _apply(
    ports: ConsolePorts, action: str, oids: list[str], kind: str | None
) -> tuple[ConnectionChange, str]:
    """Run the form's action. Return its result and the key of its confirmation."""
    if action == "connect":
        connection = ConnectClinics(oids, kind)
        change = await ports.run(connection)
        return change, said(connection, _connection_result(change, oids, kind))
    if action == "reject":
        return await ports.run(RejectConnection(oids, kind)), "clinics_rejected"
    disconnection = DisconnectClinics(oids, kind)
    return await ports.run(disconnection), said(disconnection, "clinics_disconnected")


def _connection_result(change: ConnectionChange, oids: list[str], kind: str | None) -> str:
    """Return the key of the confirmation. Proposals for other clinics and data types do not count."""
    is_waiting = any(
        state.proposed_by
        for clinic in change.clinics
        for name, state in clinic.kinds.items()
        if clinic.oid in oids and kind in (None, name)
    )
    return "proposed" if is_waiting else "clinics_connected"


async def _render(
    request: WebRequest,
    ports: ConsolePorts,
    filters: dict[str, str],
    after: int,
    *,
    error: MedmostError | None = None,
    outcome: str = "",
    warnings: Sequence[LocalizedText] = (),
) -> Response[str]:
    connections = await ports.run(ListClinicConnections())
    own = current_user(request).organization
    proposals = await ports.run(ListConnectionProposals())
    rejections = await ports.effects([RejectConnection(list(row.clinics), row.kind) for row in proposals])
    approvals = await ports.effects([ConnectClinics(list(row.clinics), row.kind) for row in proposals])
    found = await ports.run(ListClinicActivity(filters["search"], own))
    clinics = list(filter(CONNECTION_FILTERS[filters["connection"]], found))
    start = after if after < len(clinics) else 0
    end = start + PAGE_SIZE
    return render_screen(
        request,
        "clinics.html",
        clinics=clinics,
        rows=clinics[start:end],
        next_cursor=end if end < len(clinics) else None,
        filters={name: value for name, value in filters.items() if value},
        form_action="/clinics" + list_address(filters, after=start or None),
        others=connections[0],
        proposals=[
            (row, approval if approval and approval.digest == row.id else None, rejection)
            for row, approval, rejection in zip(proposals, approvals, rejections, strict=True)
        ],
        disconnected=describe_disconnected(await ports.disconnected(), page_language(request)),
        approval_effect=APPROVAL_EFFECT,
        describe_disconnection=describe_disconnection,
        describe_waiting=describe_waiting,
        describe_state=describe_state,
        describe_last_result=describe_last_result,
        sends_no_results=sends_no_results,
        error=error,
        outcome=outcome,
        warnings=warnings,
    )
