"""Multiple processes: the available roles, the jobs of each role, and that SQLite is never shared."""

import asyncio
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import aiohttp
import pytest
from msgspec.structs import replace
from tools.ports import free_port

from medmost.bootstrap import poll_metrics_callback
from medmost.config import load_config, write_defaults
from medmost.domain.errors import Fatal, Transient
from medmost.domain.record import Side
from medmost.features.daily_work.status.collect import current_status
from medmost.mapping import load_mappings
from medmost.metrics import Metrics
from medmost.server.http import serve
from medmost.server.jobs import job_table
from medmost.server.monitoring_jobs import probe_systems, report_rate_limits
from medmost.server.run import operation_runner
from medmost.server.worker import work
from medmost.server.worker_metrics import serve_console, serve_metrics
from medmost.store import settings
from medmost.store.history.throughput import Throughput
from medmost.sync.engine.roles import ALL, ROLES, parse
from medmost.sync.inbound.poll import PollResult
from support.console.server import console_env
from support.memory.app import memory_env

EXAMPLE = {rule.name: rule.example for rule in load_mappings()["organization"].rule.fields}

SECRETS = (
    "gosuslugi.api-key gosuslugi.cert.pem gosuslugi.key.pem gosuslugi.webhook emias.api-key "
    "emias.client-secret "
    "emias.webhook"
)


def test_roles_are_parsed_from_list() -> None:
    assert parse("poll, relay,deliver,") == {"poll", "relay", "deliver"}
    assert parse(",".join(ROLES)) == ALL


@pytest.mark.parametrize("text", ["", " , ", "deliver,cook"])
def test_unknown_role_is_named_in_error(text: str) -> None:
    with pytest.raises(Fatal, match="MM-CLI-ROLES") as raised:
        parse(text)
    assert "schedule" in raised.value.ru
    assert "cook" not in text or "cook" in raised.value.en


async def test_sqlite_database_is_never_shared(tmp_path: Path) -> None:
    write_defaults(tmp_path / "new")
    for name in SECRETS.split():
        (tmp_path / "new" / "secrets").mkdir(exist_ok=True)
        (tmp_path / "new" / "secrets" / name).touch(mode=0o600)
        (tmp_path / "new" / "secrets" / name).write_text("whsec_c29tZXRoaW5n")
    config = load_config(tmp_path / "new", {})
    with pytest.raises(Fatal, match="MM-STATE-SHARED"):
        await work(config, parse("deliver"))
    assert not config.state.path.exists()


async def test_roles_together_run_all_jobs(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:

        def job_names(roles: frozenset[str]) -> set[str]:
            return {job.name for job in job_table(env.app, operation_runner(env.app), asyncio.Event(), roles)}

        by_role = {role: job_names(frozenset({role})) for role in ROLES}
        assert set().union(*by_role.values()) == job_names(ALL) | {"probe_systems"}
        assert "probe_systems" in by_role["console"] - job_names(ALL)  # polling probes the systems itself
        assert all("report_rate_limits" in names for names in by_role.values())
        assert {"link_consents", "TrialMonitor.step"} <= by_role["schedule"] - by_role["deliver"]


async def _run(env: Any, roles: frozenset[str], until: Any) -> None:
    stop = asyncio.Event()
    running = asyncio.create_task(env.engine.run(stop, roles))
    try:
        async with asyncio.timeout(60):
            while not await until():
                assert not running.done() or running.result()
                await asyncio.sleep(0.02)
    finally:
        stop.set()
        await running


async def test_poller_and_deliverer_share_the_work(tmp_path: Path) -> None:
    async with memory_env(tmp_path, threads=True) as env:
        fields = {**EXAMPLE, "oid": "1.2.643.5.1.13.13.12.2.77.10001", "parent_oid": None}
        env.emias.put("organization", env.context.mappings["organization"].write(Side.EMIAS, fields, None))

        async def read_through() -> bool:
            cursor_count = await env.database.read(
                lambda tx: tx.execute("SELECT COUNT(*) FROM cursor").fetchone()[0]
            )
            return cursor_count == 2 * len(env.context.mappings)

        await _run(env, parse("poll"), read_through)
        assert env.gosuslugi.refs("organization") == []
        assert await env.states("organization") == {"behind": 1}

        async def arrived() -> bool:
            return await env.states("organization") == {"level": 1}

        await _run(env, parse("deliver"), arrived)
        assert len(env.gosuslugi.refs("organization")) == 1


async def test_standalone_console_detects_outage(tmp_path: Path) -> None:
    """The console process does not poll, so it needs its own health check to detect an outage."""
    async with console_env(tmp_path) as env:
        env.backend.emias.start_outage()
        await probe_systems(env.app)
        assert not env.backend.engine.reachable[Side.EMIAS]
        assert env.backend.engine.reachable[Side.GOSUSLUGI]


async def test_status_shows_the_rate_limit_that_another_process_met(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        emias = env.backend.emias
        emias.state = replace(emias.state, rate_limited=True)
        await report_rate_limits(env.app)
        emias.state = replace(emias.state, rate_limited=False)
        systems = (await current_status(env.app.engine)).systems
        assert [name for name, system in systems.items() if system.rate_limited] == ["emias"]
        later = env.app.context.clock.now() + 31
        assert not await env.app.database.read(lambda tx: settings.paused_and_rate_limited(tx, later)[1])


def with_ports(app: Any, *, numbers: int | None = None, console: int = 0) -> Any:
    config = SimpleNamespace(
        console=SimpleNamespace(host="127.0.0.1", port=console), metrics=SimpleNamespace(port=numbers)
    )
    return SimpleNamespace(config=config, metrics=app.metrics, database=app.database, context=app.context)


async def test_metrics_server_yields_port_to_console(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A worker without its own metrics port uses the console port until the console starts."""
    monkeypatch.setattr("medmost.server.worker_metrics.RESERVATION_CHECK_SECONDS", 0.05)
    port = free_port()
    stop = asyncio.Event()

    async def console(scope: Any, receive: Any, send: Any) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": b"console"})

    async def wait_for_text(text: str) -> None:
        async with aiohttp.ClientSession() as session, asyncio.timeout(20):
            while True:
                with suppress(aiohttp.ClientError):
                    async with session.get(f"http://127.0.0.1:{port}/metrics") as response:
                        if text in await response.text():
                            return
                await asyncio.sleep(0.02)

    async with console_env(tmp_path) as env:
        env.app.metrics.written("emias", "visit", "ok")
        monkeypatch.setattr(env.app.database, "shared", True)
        app = with_ports(env.app, console=port)
        numbers = asyncio.create_task(serve_metrics(app, stop))
        await wait_for_text("medmost_writes_total")
        async with (
            aiohttp.ClientSession() as session,
            session.get(f"http://127.0.0.1:{port}/health/live") as response,
        ):
            assert response.status == 404
        serving = asyncio.create_task(serve_console(console, app, stop))
        await wait_for_text("console")
        stop.set()
        await asyncio.gather(numbers, serving)


async def test_metrics_server_waits_for_its_port(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A port that is in use neither stops the worker nor disturbs the process that holds it."""
    monkeypatch.setattr("medmost.server.worker_metrics.BIND_RETRY_SECONDS", 0.02)
    port = free_port()
    stop = asyncio.Event()
    other = asyncio.Event()

    async def console(scope: Any, receive: Any, send: Any) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": b"console"})

    async def fetch_metrics() -> str:
        async with aiohttp.ClientSession() as session:
            try:
                async with session.get(f"http://127.0.0.1:{port}/metrics") as response:
                    return await response.text()
            except aiohttp.ClientConnectionError:
                return ""

    async def wait_for_text(text: str) -> None:
        async with asyncio.timeout(60):
            while text not in await fetch_metrics():
                await asyncio.sleep(0.02)

    async with console_env(tmp_path) as env:
        env.app.metrics.written("emias", "visit", "ok")
        serving = asyncio.create_task(serve(console, "127.0.0.1", port, other))
        await wait_for_text("console")
        numbers = asyncio.create_task(serve_metrics(with_ports(env.app, numbers=port), stop))
        await asyncio.sleep(0.1)
        assert await fetch_metrics() == "console"
        other.set()
        await serving
        await wait_for_text("medmost_writes_total")
        stop.set()
        await numbers


async def test_each_polling_cycle_is_timed() -> None:
    metrics = Metrics(["visit"])
    count = poll_metrics_callback(metrics, Throughput())
    for error, outcome in (
        (None, "done"),
        (Transient("MM-SYS-DOWN", "", ""), "transient"),
        (Transient("MM-SYS-PAGE", "", ""), "page_error"),
        (Fatal("MM-SYS-DENIED", "", ""), "fatal"),
    ):
        count(Side.EMIAS, "visit", PollResult(error=error), 0.5)
        line = f'medmost_poll_seconds_count{{kind="visit",outcome="{outcome}",system="emias"}} 1.0'
        assert line in metrics.render().decode()
