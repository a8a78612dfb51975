"""The API route that closes a schema drift finding."""

from litestar import post

from medmost.features.rollout.mappings.schemas import EndDrift
from medmost.web.params import Id, Ports
from medmost.web.responses import route_options


@post("/api/v1/drift/{id_:int}/end", status_code=200, **route_options(EndDrift, "mappings"))
async def drift_end(ports: Ports, id_: Id) -> dict[str, list[int]]:
    return await ports.run(EndDrift([id_]))
