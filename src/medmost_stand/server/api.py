"""Route definitions and the request pipeline.

A request passes through fault injection, rate limiting and authentication before it reaches its handler. A
`RequestRejected` is converted to the system's error response.
"""

from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

from aiohttp import web

from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.faults import Faults, SelectedFaults
from medmost_stand.server.call import MAX_BODY_BYTES, Call
from medmost_stand.server.limits import CallLimit

Security = Literal["open", "token", "session", "account", "loopback"]
_CATCH_ALL_PATH = "/{unknown:(?s:.*)}"
FAULT_EXEMPT_PATHS = ("/health", "/openapi.json")


Handler = Callable[[Call], Awaitable[web.StreamResponse]]


@dataclass(frozen=True, slots=True)
class Parameter:
    """An OpenAPI query or header parameter. Path parameters are derived from the route's path."""

    name: str
    location: Literal["query", "header"]
    description: str
    required: bool = False
    schema: dict[str, Any] = field(default_factory=lambda: {"type": "string"})


@dataclass(frozen=True, slots=True)
class Route:
    """An endpoint definition, used both to register the handler and to generate the OpenAPI document."""

    method: str
    path: str
    handler: Handler
    summary: str
    security: Security = "token"
    collection: str = ""
    parameters: tuple[Parameter, ...] = ()
    body: dict[str, Any] | None = None
    answers: dict[int, str] = field(default_factory=dict)
    body_type: str = "application/json"
    response_type: str = "application/json"  # text/html for a page, including its error responses
    schemas: dict[int, dict[str, Any]] = field(default_factory=dict)  # JSON schemas of responses, by status
    gate: Callable[[web.Request], str] | None = None  # replaces the system's authentication and rate limit


@dataclass(frozen=True, slots=True)
class RequestGuards:
    """The authentication, fault injection, rate limiting and error handling around a system's handlers."""

    on_rejection: Callable[[RequestRejected], web.Response]
    gate: Callable[[web.Request], str]
    session: Callable[[web.Request], str] | None
    account: Callable[[web.Request], str] | None
    faults: Faults
    limit: CallLimit | None
    calls: Counter[tuple[str, str, int]]


def json_response(body: bytes, status: int = 200, headers: dict[str, str] | None = None) -> web.Response:
    """Return a response whose body is already serialized JSON."""
    return web.Response(body=body, status=status, content_type="application/json", headers=headers)


async def _add_environment_header(_: web.Request, response: web.StreamResponse) -> None:
    """Add a header that identifies the simulator, so that clients cannot mistake it for production.

    Every response has the header, including responses that a fault has modified.
    """
    response.headers["X-Environment"] = "stand"


def mount(routes: Sequence[Route], guards: RequestGuards) -> web.Application:
    """Create an application that serves `routes`.

    Requests with an unknown path or method receive an error in the system's own format.
    """
    app = web.Application(client_max_size=MAX_BODY_BYTES)
    app.on_response_prepare.append(_add_environment_header)
    for route in routes:
        app.router.add_route(route.method, route.path, _wrap_handler(route, guards))
    resources = list(app.router.resources())

    # This is a catch-all route because a middleware would take a fifth of the time of every request.
    async def handle_unmatched(request: web.Request) -> web.StreamResponse:
        allowed: set[str] = set()
        for resource in resources:
            _, methods = await resource.resolve(request)
            allowed |= methods
        if not allowed:
            return guards.on_rejection(
                RequestRejected(RejectionReason.NO_SUCH_ADDRESS, "Такого адреса нет, см. /openapi.json")
            )
        names = ", ".join(sorted(allowed))
        return guards.on_rejection(
            RequestRejected(RejectionReason.WRONG_METHOD, f"Здесь можно: {names}", headers={"Allow": names})
        )

    app.router.add_route("*", _CATCH_ALL_PATH, handle_unmatched)
    return app


def _wrap_handler(
    route: Route, guards: RequestGuards
) -> Callable[[web.Request], Awaitable[web.StreamResponse]]:
    path = route.path
    # Login endpoints and pages match only fault rules that specify a path, so that a rule about records does
    # not affect token requests.
    allows_faults = route.security != "loopback" and route.path not in FAULT_EXEMPT_PATHS
    named_only = route.security != "token"

    async def serve(request: web.Request) -> web.StreamResponse:
        if allows_faults and guards.faults.rules:
            draw = guards.faults.draw(route.method, request.path, route.collection, named_only=named_only)
            response = await draw.handle(request, lambda: respond(request, draw))
        else:
            response = await respond(request, None)
        guards.calls[route.method, path, response.status] += 1
        return response

    async def respond(request: web.Request, draw: SelectedFaults | None) -> web.StreamResponse:
        try:
            client = _authenticate(route, guards, request)
            call = Call(request, client, route.collection)
            return await route.handler(call if draw is None else draw.distort_request(call))
        except RequestRejected as rejection:
            return guards.on_rejection(rejection)

    return serve


def _authenticate(route: Route, guards: RequestGuards, request: web.Request) -> str:
    if route.security == "open":
        return ""
    if route.security == "loopback":
        if request.remote not in ("127.0.0.1", "::1"):
            raise RequestRejected(
                RejectionReason.NOT_ALLOWED, "Служебные адреса стенда доступны только с этой машины"
            )
        return ""
    if route.security == "session" and guards.session is not None:
        return guards.session(request)
    if route.security == "account" and guards.account is not None:
        return guards.account(request)
    if route.gate is not None:
        return route.gate(request)
    if guards.limit is not None:
        guards.limit.take()
    return guards.gate(request)
