"""JSON API endpoints for proposals. The response depends on the rights of the current user."""

from litestar import get
from msgspec import structs

from medmost.auth.roles import Right
from medmost.features.daily_work.bulk.schemas import Bulk, BulkPreview, ListBulks, ShowBulk
from medmost.web.guards import WebRequest
from medmost.web.params import After, Id, Ports, current_user
from medmost.web.responses import route_options


@get("/api/v1/bulk", **route_options(ListBulks, "bulk"))
async def proposals(request: WebRequest, ports: Ports) -> list[Bulk]:
    return [_redact(request, bulk) for bulk in await ports.run(ListBulks())]


@get("/api/v1/bulk/{id_:int}", **route_options(ShowBulk, "bulk"))
async def proposal(request: WebRequest, ports: Ports, id_: Id, after: After = None) -> BulkPreview:
    return _redact(request, await ports.run(ShowBulk(id_, after)))


def _redact[BulkT: Bulk](request: WebRequest, bulk: BulkT) -> BulkT:
    """Remove the decision and its reason unless the user may view values. They can contain personal data."""
    return bulk if current_user(request).may(Right.VALUES) else structs.replace(bulk, how={})
