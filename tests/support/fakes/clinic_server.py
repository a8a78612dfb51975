"""A fake clinic system with an unconventional API, for tests of system files.

All requests use POST. A client logs in with a name and password and sends the session ID in a custom header.
Responses are wrapped in an envelope, and errors have status 200. IDs are integers, timestamps have no time
zone, pages are numbered from 1, and a write specifies the expected version in its body.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

import orjson
from aiohttp import web
from tools.ports import free_port

NAME = "medmost"
PASSWORD = "clinic-password"


class ClinicError(Exception):
    def __init__(self, code: str, text: str) -> None:
        super().__init__(text)
        self.code = code
        self.text = text


class ClinicServer:
    """A server that stores patients in memory and records the path of every request in `calls`."""

    def __init__(self) -> None:
        self.patients: dict[int, dict[str, Any]] = {}
        self.sessions: set[str] = set()
        self.calls: list[str] = []
        self._last = datetime(2026, 1, 1, tzinfo=ZoneInfo("Europe/Moscow"))

    def _store(
        self, number: int, record: dict[str, Any], version: int, *, removed: bool = False
    ) -> dict[str, Any]:
        now = datetime.now(ZoneInfo("Europe/Moscow"))
        self._last = max(now, self._last + timedelta(milliseconds=1))
        metadata = {
            "id": number,
            "rev": version,
            "changed": f"{self._last:%Y-%m-%dT%H:%M:%S.%f}",
            "removed": removed,
        }
        self.patients[number] = record | metadata
        return self.patients[number]

    def _at_version(self, body: dict[str, Any]) -> dict[str, Any]:
        existing = self.patients.get(int(body["id"]))
        if existing is None:
            raise ClinicError("NOT_FOUND", "no such patient")
        if existing["rev"] != body["rev"] or existing["removed"]:
            raise ClinicError("REV_CHANGED", "the record has changed")
        return existing

    def login(self, body: dict[str, Any]) -> Any:
        if (body["name"], body["password"]) != (NAME, PASSWORD):
            raise ClinicError("BAD_LOGIN", "wrong name or password")
        self.sessions.add(f"s-{len(self.sessions)}")
        return {"session": f"s-{len(self.sessions) - 1}", "lives": 1800}

    def list(self, body: dict[str, Any]) -> Any:
        since = body.get("changed_from", "")
        page = int(body["page"])
        size = int(body["rows"])
        rows = sorted(
            (row for row in self.patients.values() if row["changed"] >= since), key=lambda row: row["changed"]
        )
        return {"rows": rows[(page - 1) * size : page * size], "pages": -(-len(rows) // size), "time": _now()}

    def get(self, body: dict[str, Any]) -> Any:
        return {"patient": self.patients.get(int(body["id"]))}

    def create(self, body: dict[str, Any]) -> Any:
        origin = body["patient"].get("partner_id")
        existing = next(
            (row for row in self.patients.values() if origin and row.get("partner_id") == origin), None
        )
        return {"patient": existing or self._store(len(self.patients) + 1, body["patient"], 1)}

    def update(self, body: dict[str, Any]) -> Any:
        existing = self._at_version(body)
        record = body["patient"] | {"partner_id": existing.get("partner_id")}
        return {"patient": self._store(existing["id"], record, existing["rev"] + 1)}

    def remove(self, body: dict[str, Any]) -> Any:
        existing = self._at_version(body)
        return {"patient": self._store(existing["id"], existing, existing["rev"] + 1, removed=True)}

    def find(self, body: dict[str, Any]) -> Any:
        rows = [
            row
            for row in self.patients.values()
            if all(row.get(name) == value for name, value in body.items())
        ]
        return {"rows": rows, "pages": 1, "time": _now()}

    async def handle(self, request: web.Request) -> web.Response:
        """Validate the session, dispatch the request and wrap the result in the envelope."""
        self.calls.append(request.path)
        name = request.path.rsplit("/", 1)[-1]
        body = orjson.loads(await request.read())
        if name != "login" and request.headers.get("X-Session") not in self.sessions:
            return web.json_response(
                {"ok": False, "error": {"code": "NO_SESSION", "text": "sign in"}}, status=401
            )
        try:
            envelope = {"ok": True, "data": getattr(self, name)(body)}
        except ClinicError as error:
            envelope = {"ok": False, "error": {"code": error.code, "text": error.text}}
        return web.json_response(envelope)


def _now() -> str:
    return f"{datetime.now(ZoneInfo('Europe/Moscow')):%Y-%m-%dT%H:%M:%S.%f}"


@asynccontextmanager
async def clinic_server() -> AsyncIterator[tuple[ClinicServer, str]]:
    """Run the server and yield it with its URL."""
    clinic = ClinicServer()
    app = web.Application()
    port = free_port()
    app.router.add_post("/{path:.*}", clinic.handle)
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", port).start()
    try:
        yield clinic, f"http://127.0.0.1:{port}"
    finally:
        await runner.cleanup()
