"""Console pages for mappings and schema drift."""

from typing import Any, Final

import orjson
from litestar import Response, get, post
from litestar.params import FromPath
from litestar.response import Redirect

from medmost.auth.roles import SETTINGS, STATE
from medmost.domain.errors import Fatal, MedmostError
from medmost.domain.record import Side
from medmost.features.common.views import kinds_of
from medmost.features.rollout.mappings.choices import DRIFT_LABELS, RISK_LABELS
from medmost.features.rollout.mappings.schemas import (
    AmendMapping,
    ApplyMappings,
    DiffMappings,
    EndDrift,
    ListCrosswalks,
    RejectMapping,
    ShowDrift,
    ShowTables,
    TryMapping,
)
from medmost.i18n.formatting import as_text
from medmost.operations.results import Tried
from medmost.translation import gettext as _
from medmost.web.confirmations import said
from medmost.web.filters import return_address
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import Id, Ports, paginate
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

MAX_CODES: Final = 10


@get("/drift", include_in_schema=False, opt=STATE)
async def drift(request: WebRequest, ports: Ports) -> Response[str]:
    """Display the drift findings and the most frequent unknown codes of each field."""
    drifted = await ports.run(ShowDrift())
    after = request.query_params.get("after", "")
    findings, next_cursor = paginate(drifted.findings, lambda finding: str(finding.id), after)
    codes: dict[tuple[str, str, str], list[str]] = {}
    for unknown in sorted(drifted.codes, key=lambda unknown: -unknown.count):
        codes.setdefault((unknown.system, unknown.kind, unknown.field), []).append(unknown.code)
    return render_screen(
        request,
        "drift.html",
        findings=findings,
        endings=await ports.effects([EndDrift([finding.id]) for finding in findings]),
        next_cursor=next_cursor,
        patches=drifted.patches,
        codes=codes,
        max_codes=MAX_CODES,
        drift_labels=DRIFT_LABELS,
        risk_labels=RISK_LABELS,
    )


@post("/drift/{id_:int}", include_in_schema=False, opt=SETTINGS, status_code=303)
async def drift_end(ports: Ports, id_: Id) -> Redirect:
    await ports.run(EndDrift([id_]))
    return Redirect("/drift?said=drift", status_code=303)


async def _render_mappings(
    request: WebRequest, ports: ConsolePorts, error: MedmostError | None = None
) -> Response[str]:
    # The effects are read first, so that none belongs to a later proposal than the displayed one.
    kinds = await kinds_of(ports)
    approvals = await ports.effects([ApplyMappings(kind=kind) for kind in kinds])
    rejections = await ports.effects([RejectMapping(kind) for kind in kinds])
    return render_screen(
        request,
        "mappings.html",
        approvals=dict(zip(kinds, approvals, strict=True)),
        rejections=dict(zip(kinds, rejections, strict=True)),
        error=error,
        tables=await ports.run(ShowTables(page_language(request))),
        pending_changes=await ports.run(DiffMappings()),
        crosswalks=await ports.run(ListCrosswalks()),
    )


@get("/mappings", include_in_schema=False, opt=STATE)
async def mappings(request: WebRequest, ports: Ports) -> Response[str]:
    return await _render_mappings(request, ports)


async def _decide(
    request: WebRequest, ports: ConsolePorts, operation: ApplyMappings | RejectMapping, wording: str
) -> Response[str] | Redirect:
    """Approve or reject a proposal. If that is refused, show the current proposals with the error."""
    try:
        await ports.run(operation)
    except MedmostError as error:
        return await _render_mappings(request, ports, error)
    return Redirect(f"/mappings?said={said(operation, wording)}", status_code=303)


@post("/mappings/apply", include_in_schema=False, opt=SETTINGS, status_code=200)
async def mapping_apply(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    kind = str((await request.form()).get("kind", "")) or None
    return await _decide(request, ports, ApplyMappings(kind=kind), "mapping")


@post("/mappings/{kind:str}/amend", include_in_schema=False, opt=SETTINGS, status_code=303)
async def mapping_amend(request: WebRequest, ports: Ports, kind: FromPath[str]) -> Redirect:
    """Propose a code's meaning or a field's new name or format, for a second user to approve.

    The form field `means` is selected from a list. `other` is free text for a value that is not listed.
    """
    form = await request.form()
    field, side, value, after = (str(form.get(name, "")) for name in ("field", "side", "value", "after"))
    means = str(form.get("other", "")).strip() or str(form.get("means", ""))
    is_code = "means" in form
    if is_code and not means:
        return Redirect(return_address(request, "/tasks?cause=invalid", said="code_none"), status_code=303)
    if side not in tuple(Side):
        raise Fatal("MM-CLI-SIDE", _("a side is gosuslugi or emias"))
    operation = AmendMapping(
        kind=kind, field=field, side=side, value=value, means=means, after=after, format="format" in form
    )
    await ports.run(operation)
    default = "/tasks?cause=invalid" if is_code else "/mappings"
    return Redirect(return_address(request, default, said=said(operation, "proposed")), status_code=303)


@post("/mappings/{kind:str}/reject", include_in_schema=False, opt=SETTINGS, status_code=200)
async def mapping_reject(request: WebRequest, ports: Ports, kind: FromPath[str]) -> Response[str] | Redirect:
    return await _decide(request, ports, RejectMapping(kind), "mapping_rejected")


@get("/mappings/{kind:str}/try", include_in_schema=False, opt=STATE)
async def mapping_try_page(request: WebRequest, kind: FromPath[str]) -> Response[str]:
    return render_screen(
        request, "try_mapping.html", kind=kind, text="", side="emias", result=None, as_text=as_text
    )


@post("/mappings/{kind:str}/try", include_in_schema=False, opt=STATE, status_code=200)
async def mapping_try(request: WebRequest, ports: Ports, kind: FromPath[str]) -> Response[str]:
    """Map a submitted record to the other system and back without storing it."""
    form = await request.form()
    text = str(form.get("text", ""))
    side = str(form.get("side", "emias"))
    result: Tried | None = None
    failure: MedmostError | None = None
    try:
        result = await ports.run(TryMapping(kind, side, _document(text), text))
    except MedmostError as error:
        failure = error
    return render_screen(
        request,
        "try_mapping.html",
        kind=kind,
        text=text,
        side=side,
        result=result,
        error=failure,
        as_text=as_text,
    )


def _document(text: str) -> Any:
    try:
        return orjson.loads(text)
    except orjson.JSONDecodeError as error:
        raise Fatal("MM-CLI-FILE", _(t"line {error.lineno}: this is no JSON record")) from error
