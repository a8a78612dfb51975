"""Both systems of the city: lists, reads, searches and writes, with the bodies in a file instead of memory.

Nothing is validated or rate limited. A create is never rejected, so a duplicate shows up in the counts.
"""

import asyncio
import sqlite3
import time
from array import array
from bisect import bisect_left
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

import orjson
from aiohttp import web
from aiohttp.typedefs import Handler

from benchmarks.city.population import KINDS, MOSCOW, Population, mappings
from medmost.domain.record import Doc, Side

METADATA_FIELDS: Final = {
    Side.GOSUSLUGI: ("редакция", "изменено", "внешнийИд"),
    Side.EMIAS: ("version", "updatedAt", "originId"),
}
"""The members in which each system returns a record's version, modification time and origin ID."""
HEADERS: Final = {"Content-Type": "application/json", "X-Environment": "stand"}
RUSSIAN_TIME: Final = "%d.%m.%Y %H:%M:%S"
SCHEMA: Final = """
PRAGMA journal_mode = off; PRAGMA synchronous = off;
CREATE TABLE record (id INTEGER PRIMARY KEY, modified INTEGER, key TEXT, origin TEXT, body BLOB);
CREATE INDEX record_key ON record (key);
CREATE INDEX record_origin ON record (origin) WHERE origin IS NOT NULL;
"""


class Collection:
    """The records of one kind in one system, ordered by modification time in microseconds."""

    def __init__(self, folder: Path, side: Side, kind: str) -> None:
        self.side = side
        self.kind = kind
        self._mapping = mappings()[kind]
        self._file = sqlite3.connect(folder / f"{side}-{kind}.db")
        self._file.executescript(SCHEMA)
        self._times = array("q")
        self._ids = array("q")

    def __len__(self) -> int:
        return len(self._ids)

    def __iter__(self) -> Iterator[Doc]:
        return (orjson.loads(body) for (body,) in self._file.execute("SELECT body FROM record ORDER BY id"))

    def close(self) -> None:
        self._file.close()

    def put(self, doc: Doc, id_: int | None = None, at: float | None = None) -> Doc:
        """Create a record, or replace the record `id_`, and return it with the system's own members."""
        version_name, time_name, origin_name = METADATA_FIELDS[self.side]
        version = 1
        if id_ is None:
            id_ = len(self)
        else:
            query = "SELECT modified, body FROM record WHERE id = ?"
            modified, body = self._file.execute(query, (id_,)).fetchone()
            position = bisect_left(self._times, modified)
            version = orjson.loads(body)[version_name] + 1
            del self._times[position], self._ids[position]
        modified = max(int((at or time.time()) * 1e6), self._times[-1] + 1 if self._times else 0)
        self._times.append(modified)
        self._ids.append(id_)
        doc = {
            **doc,
            "id": f"r{id_}",
            version_name: version,
            time_name: format_time(self.side, modified / 1e6),
        }
        values = (id_, modified, self._key(doc), doc.get(origin_name), orjson.dumps(doc))
        self._file.execute("INSERT OR REPLACE INTO record VALUES (?,?,?,?,?)", values)
        return doc

    def _key(self, doc: Doc) -> str | None:
        return self._mapping.kind.key_of(self._mapping.read(self.side, doc).fields)

    def where(self, column: str, value: object) -> list[orjson.Fragment]:
        rows = self._file.execute(f"SELECT body FROM record WHERE {column} = ?", (value,))
        return [orjson.Fragment(body) for (body,) in rows]

    def with_key(self, doc: Doc) -> list[orjson.Fragment]:
        return self.where("key", self._key(doc))

    def page(self, since: int, offset: int, size: int) -> tuple[list[orjson.Fragment], int, int | None]:
        """Return a page of the records modified since a time, their total and the time of the next record."""
        first = bisect_left(self._times, since)
        start = first + offset
        end = first + offset + size
        query = "SELECT body FROM json_each(?) AS ids JOIN record ON record.id = ids.value ORDER BY ids.key"
        rows = self._file.execute(query, (orjson.dumps(self._ids[start:end].tolist()).decode(),))
        following = self._times[end] if end < len(self) else None
        return [orjson.Fragment(body) for (body,) in rows], len(self) - first, following

    def duplicates(self) -> int:
        return int(self._file.execute("SELECT COUNT(*) - COUNT(DISTINCT key) FROM record").fetchone()[0])


def format_time(side: Side, timestamp: float) -> str:
    if side is Side.GOSUSLUGI:
        return datetime.fromtimestamp(timestamp, MOSCOW).strftime(RUSSIAN_TIME)
    return datetime.fromtimestamp(timestamp, UTC).isoformat(timespec="milliseconds")


def _parse_time(side: Side, text: str | None) -> int:
    if not text:
        return 0
    if side is Side.GOSUSLUGI:
        return int(datetime.strptime(text, RUSSIAN_TIME).replace(tzinfo=MOSCOW).timestamp() * 1e6)
    return int(datetime.fromisoformat(text).timestamp() * 1e6)


def _json(body: Any, status: int = 200) -> web.Response:
    return web.Response(body=orjson.dumps(body), status=status, headers=HEADERS)


class System:
    """One system of the city. `calls` and `writes` count its requests and written records by kind."""

    def __init__(self, folder: Path, side: Side, population: Population) -> None:
        self.side = side
        self.calls: Counter[str] = Counter()
        self.writes: Counter[str] = Counter()
        self.call_times = array("d")  # the monotonic time of each call
        self.write_times = array("d")  # the same for each written record
        self.listed = 0
        self.latency_seconds = 0.0  # the response time of a write
        self.read_latency_seconds = 0.0
        self.on_write: Callable[[str, Doc], None] = lambda _, __: None  # receives the kind and the record
        self.collections = {kind: Collection(folder, side, kind) for kind in mappings()}
        self._by_name = {mappings()[kind].kind.collection: item for kind, item in self.collections.items()}
        for kind in KINDS:
            for number in range(population.count(kind)):
                if side is Side.EMIAS or population.is_copied(kind, number):
                    doc = population.record(kind, side, number)
                    self.collections[kind].put(doc, at=population.modified_at(kind, number))

    def application(self) -> web.Application:
        root, separator = ("/api/exchange/v1", "/") if self.side is Side.GOSUSLUGI else ("/api/v1", ":")
        records = root + "/{collection:[a-z]+}"
        token = {"accessTkn": "city", "expiresIn": 86400, "access_token": "city", "expires_in": 86400}
        application = web.Application(client_max_size=2**24, middlewares=[self._delay])
        application.add_routes(
            [
                web.get("/esia-rs/{rest:.*}", _constant(token)),
                web.post("/oauth/token", _constant(token | {"token_type": "Bearer"})),
                web.post(f"{root}/subscriptions", _constant({})),
                web.post(f"{records}{separator}search", self._search),
                web.post(f"{records}{separator}batch", self._write_batch),
                web.get(records, self._list),
                web.post(records, self._write),
                web.get(records + r"/r{id:\d+}", self._read),
                web.put(records + r"/r{id:\d+}", self._write),
                web.delete(records + r"/r{id:\d+}", self._delete),
            ]
        )
        return application

    def _collection(self, request: web.Request) -> Collection:
        collection = self._by_name[request.match_info["collection"]]
        self.calls[collection.kind] += 1
        self.call_times.append(time.monotonic())
        return collection

    def _page(
        self, rows: list[orjson.Fragment], total: int, size: int, token: int | None = None
    ) -> web.Response:
        self.listed += len(rows)
        now = format_time(self.side, time.time())
        if self.side is Side.GOSUSLUGI:
            return _json({"content": rows, "total": total, "size": size, "время": now})
        return _json({"items": rows, "nextPageToken": token and str(token), "serverTime": now})

    async def _list(self, request: web.Request) -> web.Response:
        collection = self._collection(request)
        query = request.query
        size = int(query.get("size") or query.get("pageSize") or 500)
        if "origin" in query:
            rows = collection.where("origin", query["origin"])
            return self._page(rows, len(rows), size)
        since = _parse_time(self.side, query.get("changedAfter") or query.get("updatedSince"))
        offset = int(query.get("page", 0)) * size
        rows, total, following = collection.page(int(query.get("pageToken", since)), offset, size)
        return self._page(rows, total, size, following)

    async def _search(self, request: web.Request) -> web.Response:
        rows = self._collection(request).with_key(orjson.loads(await request.read()))
        return self._page(rows, len(rows), 500)

    async def _read(self, request: web.Request) -> web.Response:
        rows = self._collection(request).where("id", int(request.match_info["id"]))
        return (
            _json(rows[0])
            if rows
            else web.Response(status=204 if self.side is Side.GOSUSLUGI else 404, headers=HEADERS)
        )

    async def _write(self, request: web.Request) -> web.Response:
        ref = request.match_info.get("id")
        doc = self._put(self._collection(request), orjson.loads(await request.read()), ref)
        return _json(doc, 200 if ref else 201)

    async def _delete(self, request: web.Request) -> web.Response:
        """Mark a record as deleted in Gosuslugi's format. No benchmark deletes a record in EMIAS."""
        collection = self._collection(request)
        ref = request.match_info["id"]
        (row,) = collection.where("id", int(ref))
        return _json(self._put(collection, orjson.loads(orjson.dumps(row)) | {"удалено": True}, ref))

    async def _write_batch(self, request: web.Request) -> web.Response:
        collection = self._collection(request)
        request_key, response_key = (
            ("operations", "results") if self.side is Side.GOSUSLUGI else ("items", "items")
        )
        results = [
            {
                "status": 200 if "id" in item else 201,
                "record": self._put(collection, item["record"], item.get("id")),
            }
            for item in orjson.loads(await request.read())[request_key]
        ]
        return _json({response_key: results})

    @web.middleware
    async def _delay(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        response = await handler(request)
        is_write = request.match_info.handler in (self._write, self._write_batch)
        if seconds := self.latency_seconds if is_write else self.read_latency_seconds:
            await asyncio.sleep(seconds)
        return response

    def _put(self, collection: Collection, doc: Doc, ref: str | None) -> Doc:
        self.writes[collection.kind] += 1
        self.write_times.append(self.call_times[-1])
        self.on_write(collection.kind, doc)
        return collection.put(doc, None if ref is None else int(ref.removeprefix("r")))


def _constant(body: Any) -> Callable[[web.Request], Awaitable[web.Response]]:
    async def respond(_: web.Request) -> web.Response:
        return _json(body)

    return respond
