"""Endpoints for other programs: health checks, metrics, status and webhooks."""

from typing import Any

from litestar import Request, Response, get, post
from litestar.datastructures import ResponseHeader
from litestar.exceptions import NotFoundException
from litestar.openapi import ResponseSpec
from litestar.params import FromPath

from medmost.console.error_handlers import default_problem
from medmost.domain.limits import MAX_MESSAGE_BYTES
from medmost.domain.record import Side
from medmost.features.daily_work.status.schemas import ShowStatus, Status
from medmost.metrics import CONTENT_TYPE
from medmost.web.params import OPEN, Ports
from medmost.web.ports import maybe_await
from medmost.web.responses import PROBLEM_JSON, ProblemDetails

METRICS_MEDIA_TYPE = CONTENT_TYPE.partition("; charset")[0]
"""The metrics media type without its charset, which Litestar adds to text responses automatically."""


@get("/health/live", opt=OPEN, security=[], tags=["health"], summary="Liveness: the process responds")
async def live() -> dict[str, bool]:
    return {"live": True}


@get(
    "/health/ready",
    opt=OPEN,
    security=[],
    tags=["health"],
    summary="Readiness: both systems respond and the state database is writable",
    responses={
        503: ResponseSpec(
            ProblemDetails,
            description="Not ready; `reasons` lists the causes",
            generate_examples=False,
            media_type=PROBLEM_JSON,
        )
    },
)
async def ready(request: Request[Any, Any, Any], ports: Ports) -> Response[dict[str, Any]]:
    reasons = await maybe_await(ports.ready())
    return default_problem(request, 503, reasons=reasons) if reasons else Response({"ready": True})


@get(
    "/metrics",
    opt=OPEN,
    security=[],
    tags=["health"],
    summary="Prometheus metrics",
    media_type=METRICS_MEDIA_TYPE,
)
async def metrics(ports: Ports) -> Response[bytes]:
    return Response(ports.metrics(), media_type=METRICS_MEDIA_TYPE)


@get(
    "/api/v1/status",
    opt=OPEN,
    security=[],
    tags=["status"],
    summary="Synchronization status, as printed by `medmost status --json`",
    responses={200: ResponseSpec(Status, description="The current status", generate_examples=False)},
)
async def status(ports: Ports) -> Status:
    return await ports.run(ShowStatus())


@post(
    "/hooks/{side:str}",
    opt=OPEN,
    security=[],
    tags=["webhooks"],
    summary="Receive a change notification signed according to Standard Webhooks",
    request_max_body_size=MAX_MESSAGE_BYTES,
    status_code=200,
    response_headers=[ResponseHeader(name="cache-control", value="no-store")],
    responses={
        code: ResponseSpec(ProblemDetails, description=text, generate_examples=False, media_type=PROBLEM_JSON)
        for code, text in (
            (401, "Invalid or expired signature"),
            (404, "Unknown system"),
            (413, "The body exceeds 1 MB"),
        )
    },
)
async def hook(request: Request[Any, Any, Any], side: FromPath[str], ports: Ports) -> Response[Any]:
    if side not in tuple(Side):
        raise NotFoundException
    headers = {name.lower(): value for name, value in request.headers.items()}
    status_code = await ports.receive_webhook(Side(side), headers, await request.body())
    return (
        Response(None, status_code=status_code)
        if status_code < 400
        else default_problem(request, status_code)
    )
