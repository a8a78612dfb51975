"""The JSON API endpoint that releases a safety stop."""

from typing import Annotated

from litestar import Response, post
from litestar.params import JSONBody
from msgspec import Meta, Struct, structs

from medmost.features.daily_work.safety_stops.schemas import (
    ReleaseAccepted,
    ReleaseSafetyStops,
    SafetyStopReleased,
)
from medmost.operations.base import Short
from medmost.web.guards import WebRequest
from medmost.web.params import Id, Ports
from medmost.web.responses import response_specs, route_options


class LetThrough(Struct, forbid_unknown_fields=True, kw_only=True):
    """The scope of a release. If `only` and `kind` are omitted, all held changes are released."""

    reason: Short = ""
    only: Annotated[list[Short], Meta(max_length=5000)] = []
    kind: Short | None = None
    as_of: float | None = None


_OPTIONS = route_options(
    ReleaseSafetyStops,
    "work",
    responses=response_specs(SafetyStopReleased, 202, "Pending approval by a second user"),
)


@post("/api/v1/brakes/{id_:int}/release", status_code=200, **_OPTIONS)
async def release(
    request: WebRequest, ports: Ports, id_: Id, data: JSONBody[LetThrough | None] = None
) -> Response[SafetyStopReleased]:
    """Release a safety stop. If deletions need approval by a second user, return the ID of the proposal."""
    by_token = request.app.state.auth.cookie not in request.cookies
    result = await ports.run(
        ReleaseSafetyStops([id_], **structs.asdict(data or LetThrough()), by_token=by_token)
    )
    return Response(result, status_code=202 if isinstance(result, ReleaseAccepted) else 200)
