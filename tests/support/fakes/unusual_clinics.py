"""Four fictional clinic systems with unconventional APIs, built on one patient store.

`register` uses JSON-RPC. `cabinet` uses a session cookie and returns bare lists. `journal` lists only IDs,
sorted by number, and has no conditional writes. `archive` returns rows keyed by ID and reports a conflict as
a server error. Each is described by a system file, `tests/contract/unusual_clinics/NAME.yaml`.
"""

import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from typing import Any
from urllib.parse import parse_qs
from zoneinfo import ZoneInfo

import orjson
from aiohttp import web
from tools.ports import free_port

from support.fakes.mixed_api import MixedApi
from support.fakes.plain_clinic import PlainClinic

NAME = "medmost"
PASSWORD = "clinic-password"
MOSCOW = ZoneInfo("Europe/Moscow")
URALS = ZoneInfo("Asia/Yekaterinburg")
Doc = dict[str, Any]


class ClinicError(Exception):
    """An error with the system's own code and, if the system uses one, an HTTP status."""

    def __init__(self, code: int | str, status: int = 400) -> None:
        super().__init__(str(code))
        self.code = code
        self.status = status


class Patients:
    """The common storage: patients by number, each with a version and a modification time."""

    def __init__(self) -> None:
        self.rows: dict[int, Doc] = {}
        self.versions: dict[int, int] = {}
        self.times: dict[int, datetime] = {}
        self.deleted: dict[int, datetime] = {}
        self.sessions: set[str] = set()
        self.calls: list[str] = []

    def open_session(self, name: Any, password: Any) -> str:
        if (name, password) != (NAME, PASSWORD):
            raise ClinicError("bad login", 403)
        self.sessions.add(session := f"key/{len(self.sessions)}=")
        return session

    def store(self, number: int, row: Doc) -> int:
        """Store a new version of a patient.

        The delay makes timestamps unique to the millisecond without moving them into the future. A polling
        cycle would defer a change with a future timestamp to the next cycle.
        """
        self.rows[number] = row
        self.times[number] = datetime.now(UTC)
        self.versions[number] = self.versions.get(number, 0) + 1
        time.sleep(0.002)
        return number

    def create(self, row: Doc, origin_of: Callable[[Doc], Any]) -> int:
        existing = [
            number
            for number, stored in self.rows.items()
            if origin_of(row) and origin_of(stored) == origin_of(row)
        ]
        return existing[0] if existing else self.store(1000 + len(self.versions), row)

    def at_version(self, number: int, version: Any, stale: int | str, status: int = 400) -> Doc:
        """Return the patient to be written. Raise the error `stale` if the version does not match exactly."""
        if number not in self.rows or self.versions[number] != version:
            raise ClinicError(stale, status)
        return self.rows[number]

    def delete(self, number: int) -> None:
        del self.rows[number]
        self.deleted[number] = datetime.now(UTC)

    def since(self, at: datetime | None) -> list[int]:
        """Return the numbers of the patients modified at or after `at`, ordered by modification time."""
        return sorted((n for n in self.rows if at is None or self.times[n] >= at), key=self.times.__getitem__)


class Register(Patients):
    """A JSON-RPC server. The session key is passed in `params`, and errors have status 200."""

    async def handle(self, request: web.Request) -> web.Response:
        call = orjson.loads(await request.read())
        self.calls.append(call["method"])
        response: Doc = {"jsonrpc": "2.0", "id": call["id"]}
        try:
            response["result"] = self._result(call["method"], call["params"])
        except ClinicError as error:
            response["error"] = {"code": error.code, "message": f"refused: {error.code}"}
        return web.json_response(response)

    def _serialize(self, number: int) -> Doc:
        if number in self.deleted:
            return {
                "no": number,
                "state": "DELETED",
                "ver": self.versions[number] + 1,
                "ts": _ms(self.deleted[number]),
            }
        metadata = {
            "no": number,
            "state": "ACTIVE",
            "ver": self.versions[number],
            "ts": _ms(self.times[number]),
        }
        return self.rows[number] | metadata

    def _result(self, method: str, params: Doc) -> Any:
        if method == "auth.open":
            return {"key": self.open_session(params["user"], params["password"])}
        if params.get("key") not in self.sessions:
            raise ClinicError(-32001)
        return getattr(self, "_" + method.removeprefix("patient."))(params)

    def _list(self, params: Doc) -> Doc:
        at = datetime.fromtimestamp(params["from"] / 1000, UTC) if "from" in params else None
        deleted = [n for n, when in self.deleted.items() if at is None or when >= at]
        rows = sorted(map(self._serialize, [*self.since(at), *deleted]), key=lambda row: row["ts"])
        start = params["skip"]
        size = params["take"]
        more = "Y" if len(rows) > start + size else "N"
        return {"page": {"rows": rows[start : start + size], "more": more}, "now": _ms(datetime.now(UTC))}

    def _get(self, params: Doc) -> Doc:
        if params["no"] not in {*self.rows, *self.deleted}:  # the ID must be an integer, not a string
            raise ClinicError(4040)
        return self._serialize(params["no"])

    def _add(self, params: Doc) -> Doc:
        return {"no": self.create(params["patient"], lambda row: row.get("mark"))}

    def _edit(self, params: Doc) -> Doc:
        self.at_version(params["no"], params["ver"], 4090)
        return {"no": self.store(params["no"], params["patient"])}

    def _drop(self, params: Doc) -> Doc:
        self.at_version(params["no"], params["ver"], 4090)
        self.delete(params["no"])
        return {"no": params["no"]}

    def _find(self, params: Doc) -> Doc:
        criteria = params["by"]
        matches = [
            self._serialize(n)
            for n, row in self.rows.items()
            if criteria == {name: row.get(name) for name in criteria}
        ]
        return {"page": {"rows": matches, "more": "N"}, "now": _ms(datetime.now(UTC))}


def _ms(at: datetime) -> int:
    return int(at.timestamp() * 1000)


class Cabinet(Patients):
    """A REST server with partial updates, totals in headers, and Urals time at minute precision."""

    async def handle(self, request: web.Request) -> web.Response:
        self.calls.append(f"{request.method} {request.path}")
        try:
            return await self._route(request)
        except ClinicError as error:
            return web.json_response({"errors": [{"id": error.code, "text": "refused"}]}, status=error.status)

    async def _route(self, request: web.Request) -> web.Response:
        raw = await request.read()
        query = request.query
        path = request.path
        if path == "/login":
            form = {name: values[0] for name, values in parse_qs(raw.decode()).items()}
            session = self.open_session(form.get("user"), form.get("pass"))
            return web.Response(status=204, headers={"Set-Cookie": f"SID={session}; Path=/; HttpOnly"})
        if request.headers.get("Cookie", "").removeprefix("SID=") not in self.sessions:
            raise ClinicError("no session", 401)
        if path == "/people/search":
            policy_number = orjson.loads(raw)["number"]
            return web.json_response(
                [self._serialize(n) for n, row in self.rows.items() if _number(row) == policy_number]
            )
        if path == "/people/removed":
            page = int(query["page"])
            return web.json_response([{"id": n} for n in sorted(self.deleted)][(page - 1) * 2 : page * 2])
        if path == "/people" and request.method == "GET":
            return self._page(query)
        if path == "/people":
            number = self.create(orjson.loads(raw), lambda row: row.get("ext"))
            return web.Response(status=201, headers={"Location": f"/people/{number}"})
        number = int(path.rsplit("/", 1)[-1])
        if request.method == "GET":
            if number not in self.rows:
                raise ClinicError("gone" if number in self.deleted else "unknown", 404)
            return web.json_response(self._serialize(number))
        existing = self.at_version(number, int(query["rev"]), "rev", 409)
        if request.method == "DELETE":
            self.delete(number)
        else:
            self.store(number, {k: v for k, v in (existing | orjson.loads(raw)).items() if v is not None})
        return web.Response(status=204)

    def _serialize(self, number: int) -> Doc:
        changed = self.times[number].astimezone(URALS).strftime("%d.%m.%Y %H:%M")
        return self.rows[number] | {"id": number, "rev": self.versions[number], "edited": changed}

    def _page(self, query: Any) -> web.Response:
        if "ext" in query:
            return web.json_response(
                [self._serialize(n) for n, row in self.rows.items() if row.get("ext") == query["ext"]]
            )
        since = query.get("after")
        at = datetime.strptime(since, "%d.%m.%Y %H:%M").replace(tzinfo=URALS) if since else None
        numbers = self.since(at)
        page = int(query["page"])
        size = int(query["per"])
        rows = [self._serialize(n) for n in numbers[(page - 1) * size : page * size]]
        return web.json_response(rows, headers={"X-Total-Count": str(len(numbers))})


def _number(row: Doc) -> Any:
    return next((paper["number"] for paper in row.get("papers", ()) if paper["type"] == "OMS"), None)


class Journal(Patients):
    """A server that lists only IDs, two per page. The modification time serves as the version."""

    async def handle(self, request: web.Request) -> web.Response:
        self.calls.append(f"{request.method} {request.path}")
        try:
            response = {"success": "Y", "data": self._data(request, await request.read())}
        except ClinicError as error:
            response = {"success": "N", "code": error.code, "text": "refused"}
        return web.json_response(response)

    def _data(self, request: web.Request, raw: bytes) -> Any:
        if request.headers.get("X-Key") != PASSWORD:
            raise ClinicError(1)
        path = request.path
        query = request.query
        body = orjson.loads(raw) if raw else {}
        if path == "/card/changed":
            since = (
                datetime.fromisoformat(query["since"]).replace(tzinfo=MOSCOW) if "since" in query else None
            )
            numbers = sorted(self.since(since))
            start = int(query["start"]) - 1
            return {"cards": [{"card_id": n} for n in numbers[start : start + 2]], "all": len(numbers)}
        if path == "/card/by-policy":
            return next(
                (self._serialize(n) for n, row in self.rows.items() if row["policy"] == body["policy"]), None
            )
        if path == "/card/new":
            return self.store(1000 + len(self.versions), body)
        number = int(query["card"])
        if number not in self.rows:
            raise ClinicError(1044)
        if path == "/card/delete":
            self.delete(number)
            return None
        return self._serialize(number) if path == "/card" else self._serialize(self.store(number, body))

    def _serialize(self, number: int) -> Doc:
        changed = self.times[number].astimezone(MOSCOW).strftime("%Y-%m-%d %H:%M:%S.%f")
        return self.rows[number] | {"card_id": number, "saved": changed}


class Archive(Patients):
    """A server that returns 204 for no match and 500 for a version conflict. Document types are numeric."""

    async def handle(self, request: web.Request) -> web.Response:
        self.calls.append(request.path)
        try:
            body = self._data(request, orjson.loads(await request.read() or b"{}"))
        except ClinicError as error:
            return web.json_response({"exception": error.code, "message": "refused"}, status=error.status)
        headers = {"X-Time": str(_ms(datetime.now(UTC)))}
        return (
            web.Response(status=204, headers=headers)
            if body is None
            else web.json_response(body, headers=headers)
        )

    def _data(self, request: web.Request, body: Doc) -> Doc | None:
        if request.headers.get("X-Auth-Token") != PASSWORD:
            raise ClinicError("AccessDeniedException", 401)
        path = request.path.removeprefix("/rest/patient/")
        query = request.query
        if path == "list":
            since = int(query.get("from", 0))
            first = int(query["first"])
            limit = int(query["most"])
            rows = [self._serialize(number) for number in (*self.rows, *self.deleted)]
            rows = sorted(
                (row for row in rows if row["ts"] >= since), key=lambda row: (row["ts"], row["uid"])
            )
            return self._by_key(rows[first : first + limit])
        if path == "by-mark":
            return self._by_key(
                [self._serialize(n) for n, row in self.rows.items() if row.get("mark") == query["mark"]]
            )
        if path == "by-policy":
            matches = [
                n
                for n, row in self.rows.items()
                if {"type": 1, "number": body["enp"]} in row.get("papers", ())
            ]
            return self._by_key([self._serialize(number) for number in matches])
        if path == "create":
            return self._serialize(self.create(body, lambda row: row.get("mark")))
        number = int(query["uid"]) if query["uid"].isdigit() else 0
        if number not in self.versions:
            return None
        if path != "get":
            version = int(request.headers["X-Lock"])
            existing = self.at_version(number, version, "OptimisticLockException", 500)
            if path == "delete":
                self.delete(number)
            else:
                self.store(number, body | {"mark": existing.get("mark")})
        return self._serialize(number)

    def _serialize(self, number: int) -> Doc:
        is_deleted = number in self.deleted
        metadata = {
            "uid": str(number),
            "lock": self.versions[number] + is_deleted,
            "removed": "true" if is_deleted else "false",
        }
        return (
            self.rows.get(number, {}) | metadata | {"ts": _ms(self.deleted.get(number, self.times[number]))}
        )

    @staticmethod
    def _by_key(rows: list[Doc]) -> Doc | None:
        return {"patients": {row["uid"]: row for row in rows}} if rows else None


@asynccontextmanager
async def serving(
    clinic: Register | Cabinet | Journal | Archive | MixedApi | PlainClinic,
) -> AsyncIterator[str]:
    """Serve a clinic on a free port and yield its URL."""
    app = web.Application()
    port = free_port()
    app.router.add_route("*", "/{path:.*}", clinic.handle)
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", port).start()
    try:
        yield f"http://127.0.0.1:{port}"
    finally:
        await runner.cleanup()
