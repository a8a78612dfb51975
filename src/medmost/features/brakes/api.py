"""The JSON API endpoint that releases a brake."""

from __future__ import annotations

from typing import Annotated

from litestar import post
from litestar.params import JSONBody
from msgspec import Meta, Struct, structs

from medmost.features.brakes.schemas import BrakeReleased, ReleaseBrakes
from medmost.operations.base import Short
from medmost.web.params import Id, Ports
from medmost.web.responses import route_options


class LetThrough(Struct, forbid_unknown_fields=True, kw_only=True):
    """The scope of a release. If `only` and `kind` are omitted, all held changes are released."""

    reason: Short = ""
    only: Annotated[list[Short], Meta(max_length=5000)] = []
    kind: Short | None = None


@post("/api/v1/brakes/{id_:int}/release", status_code=200, **route_options(ReleaseBrakes, "work"))
async def release(ports: Ports, id_: Id, data: JSONBody[LetThrough | None] = None) -> BrakeReleased:
    """Release a brake. If deletions need approval by a second user, return the ID of the proposal."""
    return await ports.run(ReleaseBrakes([id_], **structs.asdict(data or LetThrough())))
