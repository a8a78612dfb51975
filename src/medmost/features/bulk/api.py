"""Calls of the JSON API that look at who asks, or answer in another form than their request."""

from __future__ import annotations

from typing import TypeVar

from litestar import get
from msgspec import structs

from medmost.auth.roles import Right
from medmost.features.bulk.schemas import Bulk, BulkPreview, ListBulks, ShowBulk
from medmost.web.guards import Asked
from medmost.web.params import After, Id, Ports, asker
from medmost.web.responses import described

Shown = TypeVar("Shown", bound=Bulk)


@get("/api/v1/bulk", **described(ListBulks, "bulk"))
async def proposals(request: Asked, ports: Ports) -> list[Bulk]:
    return [_for(request, bulk) for bulk in await ports.run(ListBulks())]


@get("/api/v1/bulk/{id_:int}", **described(ShowBulk, "bulk"))
async def proposal(request: Asked, ports: Ports, id_: Id, after: After = None) -> BulkPreview:
    return _for(request, await ports.run(ShowBulk(id_, after)))


def _for(request: Asked, bulk: Shown) -> Shown:
    """Leaves out how and why, which may name people, for who may not see values."""
    return bulk if asker(request).may(Right.VALUES) else structs.replace(bulk, how={})
