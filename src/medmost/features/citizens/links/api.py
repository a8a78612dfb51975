"""HTTP API for listing links and for creating them from paper consents."""

from collections.abc import AsyncIterator
from typing import Annotated, Any, Final

import msgspec
from litestar import MediaType, Response, get, post
from litestar.params import JSONBody, QueryParameter
from litestar.response import Stream

from medmost.features.citizens.links.row_dates import ListedWithdrawals
from medmost.features.citizens.links.schemas import STATES, ImportLinks, Link, Linked, ListLinks
from medmost.operations.base import Short
from medmost.web.params import LIST_PAGE_SIZE, Ports
from medmost.web.ports import ConsolePorts
from medmost.web.responses import response_specs, route_options

_PART: Final = 500
"""The number of links per read. Other tasks can run between reads."""


class PaperLink(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    """A link that is based on a paper consent. `consent` identifies the document and is required.

    If `birth_date` is given, EMIAS must confirm the patient's identity. With it, only the exchange API
    needs `oid`.
    """

    oid: Short = ""
    policy_number: Short
    birth_date: Short | None = None
    consent: dict[str, Any] = {}
    signed_on: Short | None = None
    expires_on: Short | None = None
    withdrawn_on: Short | None = None


class PaperLinks(msgspec.Struct, forbid_unknown_fields=True):
    rows: Annotated[list[PaperLink], msgspec.Meta(min_length=1, max_length=200)]


# Links
@get("/api/v1/links", **route_options(ListLinks, "links", responses=response_specs(list[Link])))
async def links(
    ports: Ports,
    *,
    after: Annotated[
        int | None, QueryParameter(ge=0, le=2**53, description="Only links after this ID")
    ] = None,
    limit: Annotated[
        int | None, QueryParameter(ge=1, le=_PART, description="Page size; 50 with `after`")
    ] = None,
    state_: Annotated[str | None, QueryParameter(name="state", pattern=f"^({'|'.join(STATES)})$")] = None,
    clinic: Annotated[
        str | None, QueryParameter(max_length=100, description="Only patients of the clinic with this OID")
    ] = None,
    patient: Annotated[
        int | None, QueryParameter(ge=0, le=2**53, description="A link ID: only that patient's links")
    ] = None,
    since: Annotated[
        float | None, QueryParameter(ge=0, le=1e12, description="Only links since this Unix timestamp")
    ] = None,
    before: Annotated[
        float | None, QueryParameter(ge=0, le=1e12, description="Only links before this Unix timestamp")
    ] = None,
) -> Response[Any]:
    """List all links, or one page if `after` or `limit` is given."""
    query = ListLinks(
        after or 0,
        limit or LIST_PAGE_SIZE,
        state=state_,
        clinic=clinic,
        patient=patient,
        since=since,
        before=before,
    )
    if after is None and limit is None:
        query.limit = _PART
        return Stream(_all_links(ports, query, await ports.run(query)), media_type=MediaType.JSON)
    return Response(await ports.run(query), media_type=MediaType.JSON)


async def _all_links(ports: ConsolePorts, query: ListLinks, part: list[Link]) -> AsyncIterator[bytes]:
    """Stream the list as JSON, starting with `part`. Each page is read after the previous one is sent."""
    opening = b"["
    while part:
        yield opening + msgspec.json.encode(part)[1:-1]
        opening = b","
        query.after = part[-1].id
        part = await ports.run(query) if len(part) == query.limit else []
    yield b"]" if opening == b"," else b"[]"


@post("/api/v1/links", status_code=200, **route_options(ImportLinks, "links"))
async def link(ports: Ports, data: JSONBody[PaperLinks]) -> Linked:
    rows = [msgspec.to_builtins(row) | {"row": number} for number, row in enumerate(data.rows, 1)]
    withdrawals = ListedWithdrawals()
    for row in rows:
        withdrawals.collect(row)
    return await ports.run(ImportLinks(list(withdrawals.import_rows(rows))))
