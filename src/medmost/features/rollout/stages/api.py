"""The HTTP API route for promotion criteria."""

from litestar import get
from litestar.params import FromPath

from medmost.features.rollout.stages.schemas import Gate, ShowGates
from medmost.web.params import Ports
from medmost.web.responses import route_options


@get(
    "/api/v1/gates/{kind:str}",
    **route_options(ShowGates, "launch", "Get the criteria for a data type's next stage"),
)
async def gate(ports: Ports, kind: FromPath[str]) -> Gate:
    return (await ports.run(ShowGates(kind)))[0]
