"""HTTP API routes for requesting runs and reading their progress and results."""

from typing import Annotated, Final, Literal

from litestar import Response, get, post
from litestar.exceptions import PermissionDeniedException
from litestar.openapi import ResponseSpec
from litestar.params import JSONBody, PathParameter
from msgspec import Struct, structs

from medmost.auth.roles import Right
from medmost.features.reconciliation.audit.schemas import Lang
from medmost.features.reconciliation.runs.schemas import (
    FieldValues,
    ListRuns,
    MakeReport,
    ReportedRun,
    Run,
    ShowFindingValues,
    ShowRun,
    SignedRun,
    SignRun,
    StartRun,
)
from medmost.operations.base import Short
from medmost.web.csv_export import XLSX
from medmost.web.filters import MAX_DIGITS
from medmost.web.guards import WebRequest
from medmost.web.params import Id, Ports, current_user
from medmost.web.responses import PROBLEMS, route_options

What = Annotated[str, PathParameter(pattern="^(audit|plan|migration)s$")]
"""The type of run: audits, plans (migration dry runs) or migrations."""
_PAGE_PARAMS: Final = ("before", "limit")
HTML: Final = "text/html"
FILE: Final = {
    200: ResponseSpec(bytes, description="The file", generate_examples=False, media_type=HTML),
}


class RunWish(Struct, forbid_unknown_fields=True, kw_only=True):
    """The options for a run.

    If `kind` is omitted, the run covers all data types. `repair` repairs the findings of an audit and has no
    effect on a plan.
    """

    kind: Short | None = None
    repair: bool = False


@get("/api/v1/runs/{what:str}", **route_options(ListRuns, "runs"))
async def listed(request: WebRequest, ports: Ports, what: What) -> list[Run]:
    query = {name: request.query_params.get(name, "") for name in _PAGE_PARAMS}
    page = {
        name: int(text)
        for name, text in query.items()
        if text.isascii() and text.isdigit() and len(text) < MAX_DIGITS
    }
    return await ports.run(ListRuns(what[:-1], **page))


@get("/api/v1/runs/{what:str}/{id_:int}", **route_options(ShowRun, "runs"))
async def shown(ports: Ports, what: What, id_: Id) -> ReportedRun:
    return await ports.run(ShowRun(what[:-1], id_))


@get("/api/v1/runs/{what:str}/{id_:int}/findings/{number:int}", **route_options(ShowFindingValues, "runs"))
async def finding(ports: Ports, what: What, id_: Id, number: Id) -> list[FieldValues]:
    return await ports.run(ShowFindingValues(what[:-1], id_, number))


@post("/api/v1/runs/{what:str}", status_code=202, **route_options(StartRun, "runs"))
async def ask(request: WebRequest, ports: Ports, what: What, data: JSONBody[RunWish]) -> dict[str, int]:
    if not current_user(request).may(Right.SETTINGS if what == "migrations" else Right.WORK):
        raise PermissionDeniedException
    return await ports.run(StartRun(what=what[:-1], **structs.asdict(data)))


class ReportWish(Struct, forbid_unknown_fields=True, kw_only=True):
    """The format and language of an exported report."""

    format: Literal["html", "xlsx"] = "html"
    lang: Lang = "ru"


@post(
    "/api/v1/runs/{what:str}/{id_:int}/report",
    status_code=200,
    **route_options(MakeReport, "runs", responses=FILE | PROBLEMS),
)
async def report(ports: Ports, what: What, id_: Id, data: JSONBody[ReportWish]) -> Response[bytes]:
    file = await ports.run(MakeReport(what=what[:-1], id=id_, format=data.format, lang=data.lang))
    headers = {"content-disposition": f'attachment; filename="{file.name}"'}
    return Response(file.content, media_type=XLSX if data.format == "xlsx" else HTML, headers=headers)


@post("/api/v1/runs/{what:str}/{id_:int}/sign", status_code=200, **route_options(SignRun, "runs"))
async def sign(ports: Ports, what: What, id_: Id) -> SignedRun:
    return await ports.run(SignRun(what[:-1], id_))
