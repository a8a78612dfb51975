"""A clinic system with habits of its own, for tests of systems that a file describes.

Everything goes by POST. A session is had by name and password and travels in a header of its own. Answers are
wrapped, and a refusal has status 200. Ids are numbers, times have no zone, pages count from 1, and a write
names the expected version in its body.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

import orjson
from aiohttp import web

from support.ports import free_port

NAME, PASSWORD = "medmost", "clinic-password"


class Refusal(Exception):
    def __init__(self, code: str, text: str) -> None:
        super().__init__(text)
        self.code, self.text = code, text


class ClinicServer:
    """Keeps patients in memory. `calls` holds every path that was asked."""

    def __init__(self) -> None:
        self.patients: dict[int, dict[str, Any]] = {}
        self.sessions: set[str] = set()
        self.calls: list[str] = []
        self._last = datetime(2026, 1, 1, tzinfo=ZoneInfo("Europe/Moscow"))

    def _keep(
        self, number: int, record: dict[str, Any], version: int, *, removed: bool = False
    ) -> dict[str, Any]:
        now = datetime.now(ZoneInfo("Europe/Moscow"))
        self._last = max(now, self._last + timedelta(milliseconds=1))
        own = {
            "id": number,
            "rev": version,
            "changed": f"{self._last:%Y-%m-%dT%H:%M:%S.%f}",
            "removed": removed,
        }
        self.patients[number] = record | own
        return self.patients[number]

    def _at_version(self, body: dict[str, Any]) -> dict[str, Any]:
        known = self.patients.get(int(body["id"]))
        if known is None:
            raise Refusal("NOT_FOUND", "no such patient")
        if known["rev"] != body["rev"] or known["removed"]:
            raise Refusal("REV_CHANGED", "somebody was faster")
        return known

    def login(self, body: dict[str, Any]) -> Any:
        if (body["name"], body["password"]) != (NAME, PASSWORD):
            raise Refusal("BAD_LOGIN", "wrong name or password")
        self.sessions.add(f"s-{len(self.sessions)}")
        return {"session": f"s-{len(self.sessions) - 1}", "lives": 1800}

    def list(self, body: dict[str, Any]) -> Any:
        since, page, size = body.get("changed_from", ""), int(body["page"]), int(body["rows"])
        rows = sorted(
            (one for one in self.patients.values() if one["changed"] >= since), key=lambda one: one["changed"]
        )
        return {"rows": rows[(page - 1) * size : page * size], "pages": -(-len(rows) // size), "time": _now()}

    def get(self, body: dict[str, Any]) -> Any:
        return {"patient": self.patients.get(int(body["id"]))}

    def create(self, body: dict[str, Any]) -> Any:
        mark = body["patient"].get("partner_id")
        known = next((one for one in self.patients.values() if mark and one.get("partner_id") == mark), None)
        return {"patient": known or self._keep(len(self.patients) + 1, body["patient"], 1)}

    def update(self, body: dict[str, Any]) -> Any:
        known = self._at_version(body)
        record = body["patient"] | {"partner_id": known.get("partner_id")}
        return {"patient": self._keep(known["id"], record, known["rev"] + 1)}

    def remove(self, body: dict[str, Any]) -> Any:
        known = self._at_version(body)
        return {"patient": self._keep(known["id"], known, known["rev"] + 1, removed=True)}

    def find(self, body: dict[str, Any]) -> Any:
        rows = [
            one
            for one in self.patients.values()
            if all(one.get(name) == value for name, value in body.items())
        ]
        return {"rows": rows, "pages": 1, "time": _now()}

    async def answer(self, request: web.Request) -> web.Response:
        """Every call: checks the session, answers in the envelope."""
        self.calls.append(request.path)
        name, body = request.path.rsplit("/", 1)[-1], orjson.loads(await request.read())
        if name != "login" and request.headers.get("X-Session") not in self.sessions:
            return web.json_response(
                {"ok": False, "error": {"code": "NO_SESSION", "text": "sign in"}}, status=401
            )
        try:
            told = {"ok": True, "data": getattr(self, name)(body)}
        except Refusal as refusal:
            told = {"ok": False, "error": {"code": refusal.code, "text": refusal.text}}
        return web.json_response(told)


def _now() -> str:
    return f"{datetime.now(ZoneInfo('Europe/Moscow')):%Y-%m-%dT%H:%M:%S.%f}"


@asynccontextmanager
async def clinic_server() -> AsyncIterator[tuple[ClinicServer, str]]:
    """Yields the server and its address."""
    clinic, app, port = ClinicServer(), web.Application(), free_port()
    app.router.add_post("/{path:.*}", clinic.answer)
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", port).start()
    try:
        yield clinic, f"http://127.0.0.1:{port}"
    finally:
        await runner.cleanup()
