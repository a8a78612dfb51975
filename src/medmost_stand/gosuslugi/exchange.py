"""The Gosuslugi exchange API for all collections except requests.

No public specification exists, so the API is the simulator's own design.
"""

from collections.abc import Collection

import orjson
from aiohttp import web

from medmost_stand.data.effects import Actor
from medmost_stand.data.record import Record
from medmost_stand.data.records import found_by_key
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.data.system import System
from medmost_stand.gosuslugi.wire import format_timestamp, parse_since
from medmost_stand.server.api import json_response
from medmost_stand.server.call import Call
from medmost_stand.server.idempotency import StoredResponse, fingerprint

MAX_PAGE_SIZE = 500


def version_of(header: str | None) -> int | None:
    """Parse the version («редакция») in an `If-Match` header such as `"17"`. Return None for no header.

    Raises:
        RequestRejected: BAD_REQUEST if the header is malformed.
    """
    if header is None:
        return None
    text = header.strip().strip('"')
    if not text.isascii() or not text.isdigit():
        raise RequestRejected(
            RejectionReason.BAD_REQUEST,
            'If-Match: нужна редакция записи в кавычках, например "17"',
            "If-Match",
        )
    return int(text)


def actor_of(call: Call) -> Actor:
    """Return the calling client and its request ID."""
    return Actor(call.client, call.request.headers.get("X-Request-Id"))


def parse_integer(text: str | None, default: int, minimum: int, maximum: int, name: str) -> int:
    """Parse an integer query parameter.

    Raises:
        RequestRejected: BAD_REQUEST if the value is not an integer or is out of range.
    """
    if text is None:
        return default
    if not text.isascii() or not text.isdigit() or not minimum <= int(text) <= maximum:
        raise RequestRejected(
            RejectionReason.BAD_REQUEST, f"{name}: нужно число от {minimum} до {maximum}", name
        )
    return int(text)


class GosuslugiExchange:
    """Request handlers for the collections. A write is committed before its response is sent.

    Pagination is by page number over records sorted by («изменено», ID), and the timestamp has a resolution
    of one second. Records can therefore move between two page requests, and records with the same timestamp
    can span a page boundary.
    """

    def __init__(self, system: System) -> None:
        self._system = system

    async def list_records(self, call: Call, exclude: Collection[str] = ()) -> web.Response:
        """Return a page of records, or the records created with `?origin=`.

        `?changedAfter=` is inclusive and has a resolution of one second.
        """
        query = call.request.query
        collection = self._system.collections[call.collection]
        if "origin" in query:
            records = collection.by_origin(query["origin"])
            return self.page(records, 0, MAX_PAGE_SIZE, len(records))
        page = parse_integer(query.get("page"), 0, 0, 10**9, "page")
        size = parse_integer(query.get("size"), MAX_PAGE_SIZE, 1, MAX_PAGE_SIZE, "size")
        since = query.get("changedAfter")
        start = collection.since(parse_since(since) if since else None)
        if exclude:
            visible = [
                record for record in collection.page(start, len(collection)) if record.id not in exclude
            ]
            total = max(0, len(visible) + call.miscount - call.shift)
            return self.page(visible[max(0, page * size + call.shift) :][:size], page, size, total)
        first = max(start, start + page * size + call.shift)
        return self.page(
            collection.page(first, size),
            page,
            size,
            max(0, len(collection) - start + call.miscount - call.shift),
        )

    def page(self, records: list[Record], page: int, size: int, total: int) -> web.Response:
        """Build a page response. «время» is the current time on the portal's clock."""
        now = format_timestamp(self._system.clock.stamp())
        tail = orjson.dumps({"page": page, "size": size, "total": total, "время": now})
        serialized = map(self._system.dialect.listed, records)
        return json_response(b'{"content":[' + b",".join(serialized) + b"]," + tail[1:])

    async def read(self, call: Call) -> web.Response:
        """Return the record or its tombstone, or 204 if the record never existed."""
        return self.record_response(self._system.get(call.collection, call.id))

    async def create(self, call: Call) -> web.Response:
        """Create a record and return 201. A repeated `X-Request-Id` returns the original response."""
        body = await call.json()
        actor = actor_of(call)
        response = self.create_idempotent(call.collection, body, actor)
        await self._system.storage.committed()
        return json_response(response.body, response.status, response.headers)

    def create_idempotent(self, collection: str, body: Body, actor: Actor) -> StoredResponse:
        """Create a record and return the response. A repeated request ID returns the cached response."""
        path = f"/api/exchange/v1/{collection}"
        request_hash = fingerprint("POST", path, body)
        idempotency = self._system.idempotency
        cached = idempotency.get(actor.client, actor.key, request_hash) if actor.key else None
        if cached is not None:
            return cached
        record = self._system.create(collection, body, actor)
        headers = {"Location": f"{path}/{record.id}", "ETag": f'"{record.version}"'}
        response = StoredResponse(201, headers, self._system.dialect.listed(record))
        if actor.key:
            idempotency.store(actor.client, actor.key, request_hash, response)
        return response

    async def replace(self, call: Call) -> web.Response:
        """Replace the full record. `If-Match` is required, and a version mismatch returns 409."""
        body = await call.json()
        expected = version_of(call.request.headers.get("If-Match"))
        if expected is None:
            raise RequestRejected(
                RejectionReason.VERSION_REQUIRED, "Нужен заголовок If-Match с редакцией записи"
            )
        record = self._system.replace(call.collection, call.id, body, expected, actor_of(call))
        await self._system.storage.committed()
        return self.record_response(record)

    async def delete(self, call: Call) -> web.Response:
        """Replace the record with a tombstone. `If-Match` is checked if it is present."""
        expected = version_of(call.request.headers.get("If-Match"))
        record = self._system.delete(call.collection, call.id, expected, actor_of(call))
        await self._system.storage.committed()
        return self.record_response(record)

    async def search(self, call: Call) -> web.Response:
        """Return the live records that match the natural key in the request body."""
        records = found_by_key(self._system.collections[call.collection], await call.json())
        return self.page(records, 0, MAX_PAGE_SIZE, len(records))

    def record_response(self, record: Record) -> web.Response:
        """Build the response for one record, with its version as the ETag."""
        return json_response(self._system.dialect.listed(record), 200, {"ETag": f'"{record.version}"'})
