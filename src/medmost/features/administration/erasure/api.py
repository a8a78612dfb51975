"""API routes for erasing a patient's data and retrieving the certificate."""

import msgspec
from litestar import get, post
from litestar.params import FromPath, FromQuery, JSONBody

from medmost.features.administration.erasure.schemas import (
    ErasedPerson,
    ErasePerson,
    ErasurePage,
    ListErasures,
    ShowErasureCertificate,
)
from medmost.operations.base import Short
from medmost.web.params import Ports
from medmost.web.responses import route_options


class Erasure(msgspec.Struct, forbid_unknown_fields=True):
    """An erasure request. `reason` is printed on the erasure certificate."""

    policy: Short
    reason: Short = ""


@post("/api/v1/links/erase", status_code=200, **route_options(ErasePerson, "links", sensitive=True))
async def erase(ports: Ports, data: JSONBody[Erasure]) -> ErasedPerson:
    return await ports.run(ErasePerson(data.policy, reason=data.reason))


@get("/api/v1/links/acts", **route_options(ListErasures, "links"))
async def acts(ports: Ports, before: FromQuery[Short] = "") -> ErasurePage:
    return await ports.run(ListErasures(before))


@get("/api/v1/links/acts/{name:str}", **route_options(ShowErasureCertificate, "links"))
async def act(ports: Ports, name: FromPath[str]) -> dict[str, str]:
    return {"act": await ports.run(ShowErasureCertificate(name))}
