"""The JSON API endpoint that retries or drops dead letters."""

from __future__ import annotations

from typing import Annotated

from litestar import post
from litestar.params import JSONBody, PathParameter
from msgspec import Meta, Struct

from medmost.features.dead_letters.schemas import DropDead, RetryDead
from medmost.operations.base import Short
from medmost.web.params import Ports
from medmost.web.responses import route_options


class DeadLetterIds(Struct, forbid_unknown_fields=True):
    ids: Annotated[list[Short], Meta(min_length=1, max_length=1000)]


@post(
    "/api/v1/dead/{act:str}",
    status_code=200,
    **route_options(RetryDead, "work", summary="Retry or drop the specified dead letters"),
)
async def dead_act(
    ports: Ports, act: Annotated[str, PathParameter(pattern="^(retry|drop)$")], data: JSONBody[DeadLetterIds]
) -> dict[str, list[str]]:
    return await ports.run((RetryDead if act == "retry" else DropDead)(data.ids))
