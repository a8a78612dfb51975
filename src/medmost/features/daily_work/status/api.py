"""HTTP API routes for traffic statistics and change detection."""

from typing import Annotated

from litestar import get
from litestar.params import FromPath, QueryParameter

from medmost.features.daily_work.status.schemas import ShowMark, ShowTraffic, Traffic
from medmost.web.guards import WebRequest
from medmost.web.params import Ports
from medmost.web.responses import route_options


@get("/api/v1/traffic", security=[], **route_options(ShowTraffic, "status"))
async def traffic(request: WebRequest, ports: Ports) -> Traffic:
    return await ports.run(ShowTraffic(request.query_params.get("span")))


@get("/api/v1/marks/{of:str}", **route_options(ShowMark, "status", automatic=True))
async def mark(
    ports: Ports, of: FromPath[str], pair: Annotated[int | None, QueryParameter(ge=0, le=2**53)] = None
) -> dict[str, str]:
    return {"mark": await ports.run(ShowMark(of, pair))}
