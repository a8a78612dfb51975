from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Annotated, Any, Final

import msgspec
from litestar import MediaType, Response, get, post
from litestar.params import JSONBody, QueryParameter
from litestar.response import Stream

from medmost.features.links.schemas import STATES, ImportLinks, Link, Linked, ListLinks
from medmost.operations.base import Short
from medmost.web.params import A_PAGE, Ports
from medmost.web.ports import ConsolePorts
from medmost.web.responses import answers, described

_PART: Final = 500


"""Links that are read at once: whatever else the process has to do goes on in between."""


class PaperLink(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    """A consent on paper: `consent` says which, nothing is linked without one.

    With `birth_date` EMIAS has to confirm the person.
    """

    oid: Short
    policy_number: Short
    birth_date: Short | None = None
    consent: dict[str, Any] = {}


class PaperLinks(msgspec.Struct, forbid_unknown_fields=True):
    rows: Annotated[list[PaperLink], msgspec.Meta(min_length=1, max_length=200)]


# ---------------------------------------------------------------- links
@get("/api/v1/links", **described(ListLinks, "links") | {"responses": answers(list[Link])})
async def links(
    ports: Ports,
    after: Annotated[
        int | None, QueryParameter(ge=0, le=2**53, description="Behind this id: the last one had")
    ] = None,
    limit: Annotated[
        int | None, QueryParameter(ge=1, le=_PART, description="So many at most; 50 with `after`")
    ] = None,
    state_: Annotated[str | None, QueryParameter(name="state", pattern=f"^({'|'.join(STATES)})$")] = None,
    clinic: Annotated[
        str | None, QueryParameter(max_length=100, description="Only of patients of this clinic: an OID")
    ] = None,
    patient: Annotated[
        int | None, QueryParameter(ge=0, le=2**53, description="The id of a link: only of the same person")
    ] = None,
    since: Annotated[
        float | None, QueryParameter(ge=0, le=1e12, description="Not older than this, seconds since 1970")
    ] = None,
    before: Annotated[
        float | None, QueryParameter(ge=0, le=1e12, description="Older than this, seconds since 1970")
    ] = None,
) -> Response[Any]:
    """All of them, or a page where `after` or `limit` is given."""
    wish = ListLinks(
        after or 0, limit or A_PAGE, state=state_, clinic=clinic, patient=patient, since=since, before=before
    )
    if after is None and limit is None:
        wish.limit = _PART
        return Stream(_all_links(ports, wish, await ports.run(wish)), media_type=MediaType.JSON)
    return Response(await ports.run(wish), media_type=MediaType.JSON)


async def _all_links(ports: ConsolePorts, wish: ListLinks, part: list[Link]) -> AsyncIterator[bytes]:
    """Gives the list as JSON, `part` first; the next part is read when the one before has been sent."""
    opening = b"["
    while part:
        yield opening + msgspec.json.encode(part)[1:-1]
        opening = b","
        wish.after = part[-1].id
        part = await ports.run(wish) if len(part) == wish.limit else []
    yield b"]" if opening == b"," else b"[]"


@post("/api/v1/links", status_code=200, **described(ImportLinks, "links"))
async def link(ports: Ports, data: JSONBody[PaperLinks]) -> Linked:
    return await ports.run(ImportLinks(msgspec.to_builtins(data.rows)))
