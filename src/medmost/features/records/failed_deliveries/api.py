"""The JSON API endpoint that retries or drops failed deliveries."""

from typing import Annotated

from litestar import post
from litestar.params import JSONBody, PathParameter
from msgspec import Meta, Struct

from medmost.features.records.failed_deliveries.schemas import DropFailedDeliveries, RetryFailedDeliveries
from medmost.operations.base import Short
from medmost.web.params import Ports
from medmost.web.responses import route_options


class FailedDeliveryIds(Struct, forbid_unknown_fields=True):
    ids: Annotated[list[Short], Meta(min_length=1, max_length=1000)]


@post(
    "/api/v1/dead/{act:str}",
    status_code=200,
    **route_options(RetryFailedDeliveries, "work", summary="Retry or drop the specified dead letters"),
)
async def failed_delivery_action(
    ports: Ports,
    act: Annotated[str, PathParameter(pattern="^(retry|drop)$")],
    data: JSONBody[FailedDeliveryIds],
) -> dict[str, list[str]]:
    return await ports.run((RetryFailedDeliveries if act == "retry" else DropFailedDeliveries)(data.ids))
