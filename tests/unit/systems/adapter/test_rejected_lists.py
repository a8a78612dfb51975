"""Tests that a rejected list request ends only one polling cycle and that stale cursors are reset."""

import asyncio
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

import orjson
import pytest

from contract.system_harness import MemoryVault
from medmost.domain.errors import Fatal, MedmostError, Refused, Stale, Transient
from medmost.domain.record import Side
from medmost.store.history import events as event_log
from medmost.systems.adapter.paging.offset_scan import ListResponse, ScanPosition, walk
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.clock import MachineClock
from medmost.systems.connect import connect_emias
from medmost.systems.http.transport import HttpRequest, HttpResponse
from medmost.systems.settings import EmiasSettings
from support.memory.app import ManualClock, memory_env
from support.memory.faults import rejection

NOW = datetime(2026, 11, 23, 7, tzinfo=UTC)
REJECTIONS = [
    rejection("NO_SUCH_COLLECTION", "Нет такого раздела"),
    Stale("MM-SYS-STALE", "запись уже изменилась", "the record has moved on"),
    Fatal("MM-SYS-DENIED", "доступ закрыт", "access is denied"),
]


# The engine.
@pytest.mark.parametrize("error", REJECTIONS, ids=lambda error: type(error).__name__)
async def test_rejected_list_ends_only_one_polling_cycle(tmp_path: Path, error: MedmostError) -> None:
    async with memory_env(tmp_path, threads=True) as env:
        env.emias.reject_list("policy", error)
        env.emias.put("organization", {"oid": "1.2.643.5.1.13.13.12.2.77.10425"})
        stop = asyncio.Event()
        engine_task = asyncio.create_task(env.engine.run(stop))
        async with asyncio.timeout(20):
            while not await env.states("organization"):
                await asyncio.sleep(0.02)
        assert not engine_task.done()
        stop.set()
        await engine_task


async def test_rejected_list_is_reported_until_readable(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        env.emias.reject_list("policy", REJECTIONS[0])
        passed = await env.engine.poll_once(["policy"])
        assert passed[Side.EMIAS, "policy"].error is REJECTIONS[0]
        env.emias.reject_list("policy", None)
        await env.engine.poll_once(["policy"])
        events = await env.database.read(lambda tx: event_log.events_after(tx, 0))
        assert [event[2] for event in events] == ["page", "page-ok"]


async def test_one_failing_list_is_not_outage(tmp_path: Path) -> None:
    """Other requests succeed, so no outage is reported and the list is not polled in a loop."""
    async with memory_env(tmp_path, threads=True) as env:
        env.emias.reject_list("visit", Transient("MM-SYS-DOWN", "ошибка", "it failed"))
        stop = asyncio.Event()
        engine_task = asyncio.create_task(env.engine.run(stop))
        await asyncio.sleep(4.5)  # two cycles of the outage check
        calls = env.emias.calls["page"]
        stop.set()
        await engine_task
        events = await env.database.read(lambda tx: event_log.events_after(tx, 0))
        assert "unreachable" not in [event[2] for event in events]
        assert calls <= len(env.context.mappings) + 1


async def test_unreadable_record_is_retried_with_backoff(tmp_path: Path) -> None:
    """The delay doubles after each failure, up to ten minutes."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        poller = env.engine.pollers[Side.EMIAS]

        def fail() -> None:
            raise Transient("MM-SYS-DOWN", "ошибка", "it failed")

        pauses = []
        for _ in range(9):
            env.emias.before_call("read", fail)
            with pytest.raises(Transient):
                await poller.read_records([("policy", "p-1"), ("policy", "p-2")])
            started_at = clock.at
            while poller.read_backoff.active_refs():
                clock.at += 5.0
            pauses.append(clock.at - started_at)
        assert pauses == [5, 10, 20, 40, 80, 160, 320, 600, 600]
        await poller.read_records([("policy", "p-1")])
        assert not poller.read_backoff.active_refs()


# EMIAS page tokens.
class PagedServer:
    """An EMIAS stub with two pages of one policy each, which rejects the tokens selected by `rejects`."""

    def __init__(self, status: int, body: Any, should_reject: Callable[[str], bool]) -> None:
        self._rejection = HttpResponse(status, {"Content-Type": "application/json"}, orjson.dumps(body))
        self.rejects = should_reject
        self.tokens: list[str | None] = []

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        if request.method == "POST":
            return self._json({"access_token": "t", "expires_in": 3600})
        token = parse_qs(urlsplit(request.url).query).get("pageToken", [None])[0]
        self.tokens.append(token)
        if token is not None and self.rejects(token):
            return self._rejection
        number = 1 if token is None else 2
        row = {"id": f"p-{number}", "version": 1, "updatedAt": (NOW - timedelta(days=3 - number)).isoformat()}
        after = f"after-{len(self.tokens)}" if number == 1 else None
        return self._json({"items": [row], "nextPageToken": after, "serverTime": NOW.isoformat()})

    async def close(self) -> None: ...

    def _json(self, body: Any) -> HttpResponse:
        return HttpResponse(200, {"Content-Type": "application/json"}, orjson.dumps(body))


def emias(pages: PagedServer) -> DeclarativeSystem:
    settings = EmiasSettings(
        base_url="http://emias.invalid",
        webhook_secret="whsec_x",
        client_id="medmost",
        client_secret="s",
        api_key="k",
        collections={"policy": "policies"},
    )
    return connect_emias(settings, MemoryVault(), MachineClock(), transport=pages)


FOREIGN = [
    (400, {"error": {"code": "CURSOR_EXPIRED", "description": "…"}}),
    (403, {"error": "page_no_longer_yours"}),
    (404, {"message": "no such page"}),
    (410, None),
    (412, {"error": {"code": "PAGE"}}),
    (422, ["pageToken"]),
]


@pytest.mark.parametrize(("status", "body"), FOREIGN, ids=lambda value: str(value)[:3])
async def test_expired_token_restarts_polling_cycle(status: int, body: Any) -> None:
    """This applies to any error code, and to a token stored before a restart."""
    pages = PagedServer(status, body, lambda token: token == "kept")
    stored_cursor = {"since": None, "token": "kept", "started": NOW.isoformat()}
    listed_refs = [
        observation.ref
        async for page in emias(pages).changes("policy", stored_cursor)
        for observation in page.observations
    ]
    assert listed_refs == ["p-1", "p-2"]
    assert pages.tokens[:2] == ["kept", None]


async def test_persistently_failing_token_restarts_polling_cycle() -> None:
    """The failure may be temporary, so the token is retried for several cycles first."""
    pages = PagedServer(500, None, lambda token: token == "kept")
    stored_cursor = {"since": None, "token": "kept", "started": NOW.isoformat()}
    system = emias(pages)
    failed = 0
    while failed < 10:
        try:
            listed_refs = [
                observation.ref
                async for page in system.changes("policy", stored_cursor)
                for observation in page.observations
            ]
            break
        except Transient:
            failed += 1
    assert listed_refs == ["p-1", "p-2"]
    assert 3 <= failed < 10


async def test_rejecting_every_token_does_not_cause_endless_loop() -> None:
    pages = PagedServer(400, {"error": {"code": "NO_TOKENS"}}, lambda token: True)
    with pytest.raises(Refused):
        _ = [page async for page in emias(pages).changes("policy", None)]
    assert len(pages.tokens) == 4


async def test_cyclic_pagination_raises_error() -> None:
    class LoopingServer(PagedServer):
        async def __call__(self, request: HttpRequest) -> HttpResponse:
            response = await super().__call__(request)
            if request.method == "POST":
                return response
            assert len(self.tokens) < 10
            return self._json(orjson.loads(response.body) | {"nextPageToken": "ab"[len(self.tokens) % 2]})

    with pytest.raises(Transient, match="MM-SYS-PAGE"):
        _ = [page async for page in emias(LoopingServer(400, None, lambda _: False)).changes("policy", None)]


# Gosuslugi page numbers.
async def test_rejected_page_number_restarts_from_first_page() -> None:
    requested_pages: list[int] = []

    async def fetch(since: datetime | None, page: int, size: int) -> ListResponse:
        requested_pages.append(page)
        if page:
            raise rejection("page_out_of_range", "Нет такой страницы")
        return ListResponse([(NOW, "p-1", 1, {"id": "p-1"})], size, None, NOW)

    stored_cursor = ScanPosition(border=NOW, started=NOW, page=3, row="p-9", size=5)
    listed_refs = [
        doc["id"] async for docs, _, _ in walk(fetch, stored_cursor, 5, until_end=False) for doc in docs
    ]
    assert (listed_refs, requested_pages) == (["p-1"], [3, 0])
