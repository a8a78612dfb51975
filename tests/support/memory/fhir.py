"""A FHIR R4 server as a transport: it gives at most 50 rows, checks no delete, and can be told to cheat."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any
from urllib.parse import parse_qs, urlsplit

import orjson

from medmost.systems.http.transport import HttpRequest, HttpResponse

MOST = 50
BASE = "http://127.0.0.1:1/fhir"


class FhirServer:
    """`ignores`: search, condition, once (a repeated create), since, pages.

    `foreign`: addresses that it tells lead to another host.

    As real servers do, it answers a search with what it answered before unless it is told not to, keeps
    records of one moment in no order unless it is asked for one, and puts what else it has to say among the
    records.
    """

    def __init__(self) -> None:
        self.now = datetime(2026, 11, 23, 7, tzinfo=UTC)
        self.records: dict[str, dict[str, dict[str, Any]]] = {}
        self.deleted: dict[str, list[dict[str, Any]]] = {}
        self.ignores: set[str] = set()
        self.foreign = self.silent = False
        self.hosts: set[str] = set()
        self.asked: list[str] = []
        self.referenced = False  # does another record name the one that is to be deleted?
        self._answered: dict[str, HttpResponse] = {}
        self._lengths: dict[str, int] = {}
        self._last = 0

    def put(self, resource: dict[str, Any], ref: str | None = None) -> dict[str, Any]:
        shelf = self.records.setdefault(resource["resourceType"], {})
        self._last += 1
        ref = ref or str(self._last)
        version = int(shelf[ref]["meta"]["versionId"]) + 1 if ref in shelf else 1
        meta = {"versionId": str(version), "lastUpdated": self.now.isoformat(timespec="milliseconds")}
        shelf[ref] = {**resource, "id": ref, "meta": meta}
        return shelf[ref]

    async def close(self) -> None: ...

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        url = urlsplit(request.url)
        self.hosts.add(url.netloc)
        self.asked.append(request.url)
        search = f"{request.url} {(request.body or b'').decode()}"
        if (request.method == "GET" or "_search" in url.path) and request.headers.get(
            "Cache-Control"
        ) != "no-cache":
            return self._answered.setdefault(search, await self._fresh(request))
        return await self._fresh(request)

    async def _fresh(self, request: HttpRequest) -> HttpResponse:
        url = urlsplit(request.url)
        kind, *rest = url.path.removeprefix("/fhir/").split("/")
        asked = {name: values[0] for name, values in parse_qs(url.query).items()}
        shelf = self.records.setdefault(kind, {})
        if rest[-1:] == ["_history"]:
            gone = [
                one
                for one in self.deleted.get(kind, [])
                if len(rest) == 1 or one["request"]["url"].endswith(rest[0])
            ]
            return self._deletes(request.url, gone, int(asked.get("_offset", 0)), "_since" in asked)
        if rest == ["_search"]:
            asked = {name: values[0] for name, values in parse_qs((request.body or b"").decode()).items()}
            return self._page(kind, asked)
        if request.method == "POST":
            return self._create(orjson.loads(request.body or b""), request.headers.get("If-None-Exist", ""))
        if not rest:
            return self._page(kind, asked)
        record = shelf.get(rest[0])
        if record is None:
            return self._answer(
                410 if any(rest[0] in one["request"]["url"] for one in self.deleted.get(kind, [])) else 404
            )
        if request.method == "DELETE":
            return self._delete(kind, rest[0])
        if request.method == "PUT":
            if (
                "condition" not in self.ignores
                and request.headers["If-Match"] != f'W/"{record["meta"]["versionId"]}"'
            ):
                return self._answer(
                    409, {"issue": [{"code": "processing", "diagnostics": "HAPI-0989: changed"}]}
                )
            body = orjson.loads(request.body or b"")
            if body.get("id") != rest[0]:
                return self._answer(
                    400, {"issue": [{"code": "processing", "diagnostics": "HAPI-0419: no id"}]}
                )
            record = self.put(body, rest[0])
        return self._answer(200, record)

    def _deletes(self, url: str, rows: list[Any], begin: int, counts: bool) -> HttpResponse:
        """A page of deletes. Asked without a moment, the server takes the length that the list once had."""
        length = len(rows) if counts else self._lengths.setdefault(url.partition("?")[0], len(rows))
        following = f"{url.partition('&_offset')[0]}&_offset={begin + MOST}"
        more = [{"relation": "next", "url": following}] if length > begin + MOST else []
        return self._answer(200, {"link": more, "entry": rows[begin : begin + MOST]})

    def _delete(self, kind: str, ref: str) -> HttpResponse:
        """Deletes whatever version it is asked for."""
        if self.referenced:
            return self._answer(
                409, {"issue": [{"code": "processing", "diagnostics": "HAPI-0550: still referenced"}]}
            )
        version = int(self.records[kind].pop(ref)["meta"]["versionId"]) + 1
        row = {
            "request": {"method": "DELETE", "url": f"{kind}/{ref}"},
            "response": {"etag": f'W/"{version}"'},
        }
        self.deleted.setdefault(kind, []).insert(0, row)
        return self._answer(204)

    def _create(self, body: dict[str, Any], condition: str) -> HttpResponse:
        looks = condition and "once" not in self.ignores
        same = self._found(body["resourceType"], condition.partition("=")[2]) if looks else []
        assert "id" not in body
        made = same[0] if same else self.put(body)
        host = "http://elsewhere.invalid/fhir" if self.foreign else BASE
        where = {"Location": f"{host}/{made['resourceType']}/{made['id']}/_history/1"}
        return self._answer(201, None if self.silent else made, where)

    def _found(self, kind: str, identifier: str) -> list[dict[str, Any]]:
        system, _, value = identifier.partition("|")
        wanted = {"system": system, "value": value}
        rows = self.records.get(kind, {}).values()
        return [
            row for row in rows if any(wanted.items() <= one.items() for one in row.get("identifier", []))
        ]

    def _page(self, kind: str, asked: dict[str, str]) -> HttpResponse:
        in_order = asked.get("_sort") == "_lastUpdated,_id" or len(self.asked) % 2
        rows = sorted(
            self.records.get(kind, {}).values(), key=lambda row: int(row["id"]), reverse=not in_order
        )
        rows.sort(key=lambda row: row["meta"]["lastUpdated"])
        if "identifier" in asked and "search" not in self.ignores:
            rows = self._found(kind, asked["identifier"])
        if "_id" in asked:
            rows = [row for row in rows if row["id"] in asked["_id"].split(",")]
        if (since := asked.get("_lastUpdated")) and "since" not in self.ignores:
            at = datetime.fromisoformat(since.removeprefix("ge"))
            rows = [row for row in rows if datetime.fromisoformat(row["meta"]["lastUpdated"]) >= at]
        begin, size = int(asked.get("_offset", 0)), min(int(asked.get("_count", MOST)), MOST)
        begin = 0 if "pages" in self.ignores else begin
        page = {
            "entry": [{"resource": row, "search": {"mode": "match"}} for row in rows[begin : begin + size]]
        }
        if page["entry"]:
            outcome = {"resourceType": "OperationOutcome", "issue": []}
            page["entry"].append({"resource": outcome, "search": {"mode": "outcome"}})
        more = [{"relation": "next", "url": BASE + "?_getpages=1"}] if len(rows) > begin + size else []
        return self._answer(200, {"link": more, **(page if page["entry"] else {})})

    def _answer(self, status: int, body: Any = None, headers: dict[str, str] | None = None) -> HttpResponse:
        date = (self.now + timedelta(seconds=1)).strftime("%a, %d %b %Y %H:%M:%S GMT")
        shown = {"Content-Type": "application/fhir+json", "Date": date, **(headers or {})}
        return HttpResponse(status, shown, b"" if body is None else orjson.dumps(body))
