"""The EMIAS REST API for all collections."""

from collections.abc import Callable

import orjson
from aiohttp import web

from medmost_stand.data.effects import Actor
from medmost_stand.data.record import Record
from medmost_stand.data.records import found_by_key
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.data.system import System
from medmost_stand.emias.pages import PageTokens, page_size
from medmost_stand.emias.wire import parse_since, stamp_text
from medmost_stand.server.api import json_response
from medmost_stand.server.call import Call
from medmost_stand.server.idempotency import StoredResponse, fingerprint

CreateCall = Callable[[Actor], Record]


def version_of(header: str | None) -> int | None:
    """Parse the version in an `If-Match` header (`"17"`, `17` or `W/"17"`), or return None if it is absent.

    Raises:
        RequestRejected: VERSION_MISMATCH if the header is malformed.
    """
    if header is None:
        return None
    text = header.strip().removeprefix("W/").strip('"')
    if not text.isascii() or not text.isdigit():
        raise RequestRejected(
            RejectionReason.VERSION_MISMATCH, 'If-Match: нужна версия записи в кавычках, например "3"'
        )
    return int(text)


def actor_of(call: Call) -> Actor:
    """Return the caller and the idempotency key of the request."""
    return Actor(call.client, call.request.headers.get("Idempotency-Key"))


class EmiasExchange:
    """The collection handlers. A write is committed before its response is sent."""

    def __init__(self, system: System, pages: PageTokens) -> None:
        self._system = system
        self._pages = pages

    async def list_records(self, call: Call) -> web.Response:
        """Return a page of records.

        `?updatedSince=` is inclusive. `?origin=` returns the records with that origin ID instead of a page.
        """
        query = call.request.query
        store = self._system.collections[call.collection]
        if "origin" in query:
            return self._page(store.by_origin(query["origin"]), None)
        size = page_size(query.get("pageSize"))
        if query.get("pageToken"):
            start = max(0, self._pages.position(store, query["pageToken"]) + call.shift)
        else:
            since = query.get("updatedSince")
            start = store.since(parse_since(since) if since else None)
        records = store.page(start, size)
        has_more = start + size < len(store)
        if call.miscount:
            has_more = bool(records) if call.miscount > 0 else start + 2 * size < len(store)
        return self._page(records, self._pages.write(records[-1]) if has_more else None)

    def _page(self, records: list[Record], token: str | None) -> web.Response:
        serialize = self._system.dialect.listed
        tail = orjson.dumps({"nextPageToken": token, "serverTime": stamp_text(self._system.clock.stamp())})
        return json_response(b'{"items":[' + b",".join(map(serialize, records)) + b"]," + tail[1:])

    async def read(self, call: Call) -> web.Response:
        """Return a record or its tombstone."""
        return self._record_response(self._system.get(call.collection, call.id))

    async def create(self, call: Call) -> web.Response:
        """Create a record and return 201 with `Location` and `ETag`.

        If the `Idempotency-Key` has already been used for this request, replay the original response.
        """
        body = await call.json()
        return await self._create_idempotently(
            call, body, lambda actor: self._system.create(call.collection, body, actor)
        )

    async def move(self, call: Call) -> web.Response:
        """Reschedule a booked visit and return 201 with the new record."""
        body = await call.json()
        expected = version_of(call.request.headers.get("If-Match"))
        return await self._create_idempotently(
            call, body, lambda actor: self._system.move(call.id, body, expected, actor)
        )

    async def _create_idempotently(self, call: Call, body: Body, write: CreateCall) -> web.Response:
        actor = actor_of(call)
        request_digest = fingerprint(call.request.method, call.request.path, body)
        response = self._system.idempotency.get(call.client, actor.key, request_digest) if actor.key else None
        if response is None:
            record = write(actor)
            location = f"/api/v1/{record.collection}/{record.id}"
            headers = {"Location": location, "ETag": f'"{record.version}"'}
            response = StoredResponse(201, headers, self._system.dialect.listed(record))
            if actor.key:
                self._system.idempotency.store(call.client, actor.key, request_digest, response)
        await self._system.storage.committed()
        return json_response(response.body, response.status, response.headers)

    async def replace(self, call: Call) -> web.Response:
        """Replace the body of a record. `If-Match` is required."""
        body = await call.json()
        expected = version_of(call.request.headers.get("If-Match"))
        if expected is None:
            raise RequestRejected(
                RejectionReason.VERSION_REQUIRED, "Нужен заголовок If-Match с версией записи"
            )
        record = self._system.replace(call.collection, call.id, body, expected, actor_of(call))
        await self._system.storage.committed()
        return self._record_response(record)

    async def delete(self, call: Call) -> web.Response:
        """Replace a record with a tombstone. `If-Match` is checked if it is present."""
        expected = version_of(call.request.headers.get("If-Match"))
        record = self._system.delete(call.collection, call.id, expected, actor_of(call))
        await self._system.storage.committed()
        return self._record_response(record)

    async def search(self, call: Call) -> web.Response:
        """Return the live records that have the natural key in the request body."""
        store = self._system.collections[call.collection]
        return self._page(found_by_key(store, await call.json()), None)

    def _record_response(self, record: Record) -> web.Response:
        return json_response(self._system.dialect.listed(record), 200, {"ETag": f'"{record.version}"'})
