"""Processes of several: which roles there are, what each of them runs, and that a file is never shared."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import aiohttp
import pytest
from aiohttp.test_utils import unused_port

from medmost.bootstrap import counting_passes
from medmost.config import load_config, write_defaults
from medmost.domain.errors import Fatal, Transient
from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.metrics import Metrics
from medmost.server.http import serve
from medmost.server.jobs import jobs
from medmost.server.run import operating
from medmost.server.worker import ask_both, work
from medmost.server.worker_metrics import serve_console, serve_metrics
from medmost.sync.engine.roles import ALL, ROLES, parse
from medmost.sync.inbound.poll import PollResult
from support.console.server import office
from support.memory.app import town

EXAMPLE = {rule.name: rule.example for rule in load_mappings()["organization"].rule.fields}

SECRETS = (
    "gosuslugi.api-key gosuslugi.cert.pem gosuslugi.key.pem gosuslugi.webhook emias.api-key "
    "emias.client-secret "
    "emias.webhook"
)


def test_roles_are_read_from_a_list() -> None:
    assert parse("poll, relay,deliver,") == {"poll", "relay", "deliver"}
    assert parse(",".join(ROLES)) == ALL


@pytest.mark.parametrize("text", ["", " , ", "deliver,cook"])
def test_an_unknown_role_is_named(text: str) -> None:
    with pytest.raises(Fatal, match="MM-CLI-ROLES") as refused:
        parse(text)
    assert "schedule" in refused.value.ru
    assert "cook" not in text or "cook" in refused.value.en


async def test_a_file_is_never_shared(tmp_path: Path) -> None:
    write_defaults(tmp_path / "new")
    for name in SECRETS.split():
        (tmp_path / "new" / "secrets").mkdir(exist_ok=True)
        (tmp_path / "new" / "secrets" / name).touch(mode=0o600)
        (tmp_path / "new" / "secrets" / name).write_text("whsec_c29tZXRoaW5n")
    config = load_config(tmp_path / "new", {})
    with pytest.raises(Fatal, match="MM-STATE-SHARED"):
        await work(config, parse("deliver"))
    assert not config.state.path.exists()


async def test_all_roles_together_do_what_one_process_does(tmp_path: Path) -> None:
    async with office(tmp_path) as here:

        def named(roles: frozenset[str]) -> set[str]:
            found = jobs(here.app, operating(here.app), asyncio.Event(), roles)
            for one in found:
                one.close()
            return {one.__qualname__ for one in found}

        by_role = {role: named(frozenset({role})) for role in ROLES}
        assert set().union(*by_role.values()) == named(ALL)
        assert {"link_what_waits", "PlannedDocuments.run"} <= by_role["schedule"]


async def _run(here: Any, roles: frozenset[str], until: Any) -> None:
    stop = asyncio.Event()
    running = asyncio.create_task(here.engine.run(stop, roles))
    try:
        async with asyncio.timeout(60):
            while not await until():
                assert not running.done() or running.result()
                await asyncio.sleep(0.02)
    finally:
        stop.set()
        await running


async def test_poller_and_deliverer_share_the_work(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        fields = {**EXAMPLE, "oid": "1.2.643.5.1.13.13.12.2.77.10001", "parent_oid": None}
        here.emias.put("organization", here.context.mappings["organization"].write(Side.EMIAS, fields, None))

        async def read_through() -> bool:
            told = await here.database.read(
                lambda tx: tx.execute("SELECT COUNT(*) FROM cursor").fetchone()[0]
            )
            return told == 2 * len(here.context.mappings)

        await _run(here, parse("poll"), read_through)
        assert here.gosuslugi.refs("organization") == []
        assert await here.states("organization") == {"behind": 1}

        async def arrived() -> bool:
            return await here.states("organization") == {"level": 1}

        await _run(here, parse("deliver"), arrived)
        assert len(here.gosuslugi.refs("organization")) == 1


async def test_a_console_by_itself_knows_of_an_outage(tmp_path: Path) -> None:
    """Its process reads nothing, and would never hear that a system is away."""
    async with office(tmp_path) as here:
        here.town.emias.goes_down()
        stop = asyncio.Event()
        asking = asyncio.create_task(ask_both(here.app, stop))
        async with asyncio.timeout(20):
            while here.town.engine.reachable[Side.EMIAS]:
                await asyncio.sleep(0.02)
        stop.set()
        await asking
        assert here.town.engine.reachable[Side.GOSUSLUGI]


def with_ports(app: Any, *, numbers: int | None = None, console: int = 0) -> Any:
    config = SimpleNamespace(
        console=SimpleNamespace(host="127.0.0.1", port=console), metrics=SimpleNamespace(port=numbers)
    )
    return SimpleNamespace(config=config, metrics=app.metrics, database=app.database, context=app.context)


async def test_numbers_leave_the_port_to_a_console(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Whoever starts first: a worker without a port of its own shows its numbers, then makes way."""
    monkeypatch.setattr("medmost.server.worker_metrics.YIELDS_SECONDS", 0.05)
    port, stop = unused_port(), asyncio.Event()

    async def console(scope: Any, receive: Any, send: Any) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": b"console"})

    async def comes(text: str) -> None:
        async with aiohttp.ClientSession() as session, asyncio.timeout(20):
            while True:
                with suppress(aiohttp.ClientError):
                    async with session.get(f"http://127.0.0.1:{port}/metrics") as answer:
                        if text in await answer.text():
                            return
                await asyncio.sleep(0.02)

    async with office(tmp_path) as here:
        here.app.metrics.written("emias", "visit", "ok")
        app = with_ports(here.app, console=port)
        numbers = asyncio.create_task(serve_metrics(app, stop))
        await comes("medmost_writes_total")
        async with (
            aiohttp.ClientSession() as session,
            session.get(f"http://127.0.0.1:{port}/health/live") as answer,
        ):
            assert answer.status == 404
        serving = asyncio.create_task(serve_console(console, app, stop))
        await comes("console")
        stop.set()
        await asyncio.gather(numbers, serving)


async def test_numbers_wait_for_their_port(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A taken port ends no worker, and takes nothing from who has it."""
    monkeypatch.setattr("medmost.server.worker_metrics.AGAIN_SECONDS", 0.02)
    port, stop, other = unused_port(), asyncio.Event(), asyncio.Event()

    async def console(scope: Any, receive: Any, send: Any) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": b"console"})

    async def shown() -> str:
        async with aiohttp.ClientSession() as session:
            try:
                async with session.get(f"http://127.0.0.1:{port}/metrics") as answer:
                    return await answer.text()
            except aiohttp.ClientConnectionError:
                return ""

    async def comes(text: str) -> None:
        async with asyncio.timeout(60):
            while text not in await shown():
                await asyncio.sleep(0.02)

    async with office(tmp_path) as here:
        here.app.metrics.written("emias", "visit", "ok")
        serving = asyncio.create_task(serve(console, "127.0.0.1", port, other))
        await comes("console")
        numbers = asyncio.create_task(serve_metrics(with_ports(here.app, numbers=port), stop))
        await asyncio.sleep(0.1)
        assert await shown() == "console"
        other.set()
        await serving
        await comes("medmost_writes_total")
        stop.set()
        await numbers


async def test_each_reading_of_a_kind_is_timed() -> None:
    metrics = Metrics(["visit"])
    count = counting_passes(metrics)
    for error, outcome in (
        (None, "done"),
        (Transient("MM-SYS-DOWN", "", ""), "transient"),
        (Transient("MM-SYS-PAGE", "", ""), "page_error"),
        (Fatal("MM-SYS-DENIED", "", ""), "fatal"),
    ):
        count(Side.EMIAS, "visit", PollResult(error=error), 0.5)
        line = f'medmost_poll_seconds_count{{kind="visit",outcome="{outcome}",system="emias"}} 1.0'
        assert line in metrics.render().decode()
