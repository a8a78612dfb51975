"""Four made-up clinic systems with habits of their own, over one store of patients.

`register` speaks JSON-RPC, `cabinet` has a cookie and sends bare lists, `journal` is old: it shows ids only,
sorted by number, and checks nothing. `archive` shows rows by their keys, and fails where others refuse. What
else each does stands in its file, `tests/contract/odd_clinics/NAME.yaml`.
"""

from __future__ import annotations

import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from typing import Any
from urllib.parse import parse_qs
from zoneinfo import ZoneInfo

import orjson
from aiohttp import web

from support.ports import free_port

NAME, PASSWORD = "medmost", "clinic-password"
MOSCOW, URALS = ZoneInfo("Europe/Moscow"), ZoneInfo("Asia/Yekaterinburg")
Doc = dict[str, Any]


class Refusal(Exception):
    """`code` as the system has it, and a status for systems that use them."""

    def __init__(self, code: int | str, status: int = 400) -> None:
        super().__init__(str(code))
        self.code, self.status = code, status


class Patients:
    """What all three keep: patients by number, each with a version,
    a time of change and perhaps a mark of ours.
    """

    def __init__(self) -> None:
        self.rows: dict[int, Doc] = {}
        self.versions: dict[int, int] = {}
        self.times: dict[int, datetime] = {}
        self.deleted: dict[int, datetime] = {}
        self.sessions: set[str] = set()
        self.calls: list[str] = []

    def open_session(self, name: Any, password: Any) -> str:
        if (name, password) != (NAME, PASSWORD):
            raise Refusal("bad login", 403)
        self.sessions.add(session := f"key/{len(self.sessions)}=")
        return session

    def keep(self, number: int, row: Doc) -> int:
        """Keeps the patient as changed now. Changes are at least a millisecond apart and never ahead of time:
        a pass leaves to the next one what changed after it began.
        """
        self.rows[number], self.times[number] = row, datetime.now(UTC)
        self.versions[number] = self.versions.get(number, 0) + 1
        time.sleep(0.002)
        return number

    def create(self, row: Doc, mark: Callable[[Doc], Any]) -> int:
        known = [number for number, one in self.rows.items() if mark(row) and mark(one) == mark(row)]
        return known[0] if known else self.keep(1000 + len(self.versions), row)

    def at_version(self, number: int, version: Any, stale: int | str, status: int = 400) -> Doc:
        """The patient whom a write is about. A version that is no number is another one."""
        if number not in self.rows or self.versions[number] != version:
            raise Refusal(stale, status)
        return self.rows[number]

    def delete(self, number: int) -> None:
        del self.rows[number]
        self.deleted[number] = datetime.now(UTC)

    def since(self, at: datetime | None) -> list[int]:
        """Numbers of those changed since then, by the time of change."""
        return sorted((n for n in self.rows if at is None or self.times[n] >= at), key=self.times.__getitem__)


# ---------------------------------------------------------------- register: JSON-RPC
class Register(Patients):
    """Everything goes to /rpc; the session's key is a member of `params`, and every error has status 200."""

    async def answer(self, request: web.Request) -> web.Response:
        call = orjson.loads(await request.read())
        self.calls.append(call["method"])
        told: Doc = {"jsonrpc": "2.0", "id": call["id"]}
        try:
            told["result"] = self._result(call["method"], call["params"])
        except Refusal as refusal:
            told["error"] = {"code": refusal.code, "message": f"refused: {refusal.code}"}
        return web.json_response(told)

    def _shown(self, number: int) -> Doc:
        if number in self.deleted:
            return {
                "no": number,
                "state": "DELETED",
                "ver": self.versions[number] + 1,
                "ts": _ms(self.deleted[number]),
            }
        own = {"no": number, "state": "ACTIVE", "ver": self.versions[number], "ts": _ms(self.times[number])}
        return self.rows[number] | own

    def _result(self, method: str, params: Doc) -> Any:
        if method == "auth.open":
            return {"key": self.open_session(params["user"], params["password"])}
        if params.get("key") not in self.sessions:
            raise Refusal(-32001)
        return getattr(self, "_" + method.removeprefix("patient."))(params)

    def _list(self, params: Doc) -> Doc:
        at = datetime.fromtimestamp(params["from"] / 1000, UTC) if "from" in params else None
        gone = [n for n, when in self.deleted.items() if at is None or when >= at]
        rows = sorted(map(self._shown, [*self.since(at), *gone]), key=lambda row: row["ts"])
        start, size = params["skip"], params["take"]
        more = "Y" if len(rows) > start + size else "N"
        return {"page": {"rows": rows[start : start + size], "more": more}, "now": _ms(datetime.now(UTC))}

    def _get(self, params: Doc) -> Doc:
        if params["no"] not in {*self.rows, *self.deleted}:  # a number, not a text
            raise Refusal(4040)
        return self._shown(params["no"])

    def _add(self, params: Doc) -> Doc:
        return {"no": self.create(params["patient"], lambda row: row.get("mark"))}

    def _edit(self, params: Doc) -> Doc:
        self.at_version(params["no"], params["ver"], 4090)
        return {"no": self.keep(params["no"], params["patient"])}

    def _drop(self, params: Doc) -> Doc:
        self.at_version(params["no"], params["ver"], 4090)
        self.delete(params["no"])
        return {"no": params["no"]}

    def _find(self, params: Doc) -> Doc:
        wanted = params["by"]
        found = [
            self._shown(n)
            for n, row in self.rows.items()
            if wanted == {name: row.get(name) for name in wanted}
        ]
        return {"page": {"rows": found, "more": "N"}, "now": _ms(datetime.now(UTC))}


def _ms(at: datetime) -> int:
    return int(at.timestamp() * 1000)


# ---------------------------------------------------------------- cabinet: a cookie and bare lists
class Cabinet(Patients):
    """Times of the Urals to the minute, numbers of pages in headers,
    and a change that holds only what has changed.
    """

    async def answer(self, request: web.Request) -> web.Response:
        self.calls.append(f"{request.method} {request.path}")
        try:
            return await self._answered(request)
        except Refusal as refusal:
            return web.json_response(
                {"errors": [{"id": refusal.code, "text": "refused"}]}, status=refusal.status
            )

    async def _answered(self, request: web.Request) -> web.Response:
        raw, asked, path = await request.read(), request.query, request.path
        if path == "/login":
            form = {name: values[0] for name, values in parse_qs(raw.decode()).items()}
            session = self.open_session(form.get("user"), form.get("pass"))
            return web.Response(status=204, headers={"Set-Cookie": f"SID={session}; Path=/; HttpOnly"})
        if request.headers.get("Cookie", "").removeprefix("SID=") not in self.sessions:
            raise Refusal("no session", 401)
        if path == "/people/search":
            wanted = orjson.loads(raw)["number"]
            return web.json_response(
                [self._shown(n) for n, row in self.rows.items() if _number(row) == wanted]
            )
        if path == "/people/removed":
            page = int(asked["page"])
            return web.json_response([{"id": n} for n in sorted(self.deleted)][(page - 1) * 2 : page * 2])
        if path == "/people" and request.method == "GET":
            return self._page(asked)
        if path == "/people":
            number = self.create(orjson.loads(raw), lambda row: row.get("ext"))
            return web.Response(status=201, headers={"Location": f"/people/{number}"})
        number = int(path.rsplit("/", 1)[-1])
        if request.method == "GET":
            if number not in self.rows:
                raise Refusal("gone" if number in self.deleted else "unknown", 404)
            return web.json_response(self._shown(number))
        known = self.at_version(number, int(asked["rev"]), "rev", 409)
        if request.method == "DELETE":
            self.delete(number)
        else:
            self.keep(number, {k: v for k, v in (known | orjson.loads(raw)).items() if v is not None})
        return web.Response(status=204)

    def _shown(self, number: int) -> Doc:
        changed = self.times[number].astimezone(URALS).strftime("%d.%m.%Y %H:%M")
        return self.rows[number] | {"id": number, "rev": self.versions[number], "edited": changed}

    def _page(self, asked: Any) -> web.Response:
        if "ext" in asked:
            return web.json_response(
                [self._shown(n) for n, row in self.rows.items() if row.get("ext") == asked["ext"]]
            )
        since = asked.get("after")
        at = datetime.strptime(since, "%d.%m.%Y %H:%M").replace(tzinfo=URALS) if since else None
        numbers, page, size = self.since(at), int(asked["page"]), int(asked["per"])
        rows = [self._shown(n) for n in numbers[(page - 1) * size : page * size]]
        return web.json_response(rows, headers={"X-Total-Count": str(len(numbers))})


def _number(row: Doc) -> Any:
    return next((paper["number"] for paper in row.get("papers", ()) if paper["type"] == "OMS"), None)


# ---------------------------------------------------------------- journal: ids only, no conditions
class Journal(Patients):
    """Its list holds ids by number, always two a page. The time of change is all it knows of versions."""

    async def answer(self, request: web.Request) -> web.Response:
        self.calls.append(f"{request.method} {request.path}")
        try:
            told = {"success": "Y", "data": self._data(request, await request.read())}
        except Refusal as refusal:
            told = {"success": "N", "code": refusal.code, "text": "refused"}
        return web.json_response(told)

    def _data(self, request: web.Request, raw: bytes) -> Any:
        if request.headers.get("X-Key") != PASSWORD:
            raise Refusal(1)
        path, asked, body = request.path, request.query, orjson.loads(raw) if raw else {}
        if path == "/card/changed":
            since = (
                datetime.fromisoformat(asked["since"]).replace(tzinfo=MOSCOW) if "since" in asked else None
            )
            numbers, start = sorted(self.since(since)), int(asked["start"]) - 1
            return {"cards": [{"card_id": n} for n in numbers[start : start + 2]], "all": len(numbers)}
        if path == "/card/by-policy":
            return next(
                (self._shown(n) for n, row in self.rows.items() if row["policy"] == body["policy"]), None
            )
        if path == "/card/new":
            return self.keep(1000 + len(self.versions), body)
        number = int(asked["card"])
        if number not in self.rows:
            raise Refusal(1044)
        if path == "/card/delete":
            self.delete(number)
            return None
        return self._shown(number) if path == "/card" else self._shown(self.keep(number, body))

    def _shown(self, number: int) -> Doc:
        changed = self.times[number].astimezone(MOSCOW).strftime("%Y-%m-%d %H:%M:%S.%f")
        return self.rows[number] | {"card_id": number, "saved": changed}


# ---------------------------------------------------------------- archive: rows by key, failures as answers
class Archive(Patients):
    """Nothing found is status 204, a newer version status 500. Papers say by a number what they are."""

    async def answer(self, request: web.Request) -> web.Response:
        self.calls.append(request.path)
        try:
            body = self._data(request, orjson.loads(await request.read() or b"{}"))
        except Refusal as refusal:
            return web.json_response({"exception": refusal.code, "message": "refused"}, status=refusal.status)
        headers = {"X-Time": str(_ms(datetime.now(UTC)))}
        return (
            web.Response(status=204, headers=headers)
            if body is None
            else web.json_response(body, headers=headers)
        )

    def _data(self, request: web.Request, body: Doc) -> Doc | None:
        if request.headers.get("X-Auth-Token") != PASSWORD:
            raise Refusal("AccessDeniedException", 401)
        path, asked = request.path.removeprefix("/rest/patient/"), request.query
        if path == "list":
            since, first, most = int(asked.get("from", 0)), int(asked["first"]), int(asked["most"])
            rows = [self._shown(number) for number in (*self.rows, *self.deleted)]
            rows = sorted(
                (row for row in rows if row["ts"] >= since), key=lambda row: (row["ts"], row["uid"])
            )
            return self._by_key(rows[first : first + most])
        if path == "by-mark":
            return self._by_key(
                [self._shown(n) for n, row in self.rows.items() if row.get("mark") == asked["mark"]]
            )
        if path == "by-policy":
            found = [
                n
                for n, row in self.rows.items()
                if {"type": 1, "number": body["enp"]} in row.get("papers", ())
            ]
            return self._by_key([self._shown(number) for number in found])
        if path == "create":
            return self._shown(self.create(body, lambda row: row.get("mark")))
        number = int(asked["uid"]) if asked["uid"].isdigit() else 0
        if number not in self.versions:
            return None
        if path != "get":
            version = int(request.headers["X-Lock"])
            known = self.at_version(number, version, "OptimisticLockException", 500)
            if path == "delete":
                self.delete(number)
            else:
                self.keep(number, body | {"mark": known.get("mark")})
        return self._shown(number)

    def _shown(self, number: int) -> Doc:
        gone = number in self.deleted
        own = {
            "uid": str(number),
            "lock": self.versions[number] + gone,
            "removed": "true" if gone else "false",
        }
        return self.rows.get(number, {}) | own | {"ts": _ms(self.deleted.get(number, self.times[number]))}

    @staticmethod
    def _by_key(rows: list[Doc]) -> Doc | None:
        return {"patients": {row["uid"]: row for row in rows}} if rows else None


@asynccontextmanager
async def serving(clinic: Register | Cabinet | Journal | Archive) -> AsyncIterator[str]:
    """Yields the address at which the clinic answers."""
    app, port = web.Application(), free_port()
    app.router.add_route("*", "/{path:.*}", clinic.answer)
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", port).start()
    try:
        yield f"http://127.0.0.1:{port}"
    finally:
        await runner.cleanup()
