"""Which database failures a server process waits out. `tests/e2e/production` causes the real ones."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from structlog.testing import capture_logs

from medmost.domain.errors import Unusable
from medmost.server import recovering


@pytest.fixture(autouse=True)
def _no_delay(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recovering, "RETRY_SECONDS", 0.001)


async def run(folder: Path, *steps: str, on_server: bool = True) -> None:
    """Play one step per attempt: "open CODE" or "serve CODE" fails there, and "hang" gets SIGTERM."""
    config: Any = SimpleNamespace(folder=folder, state=SimpleNamespace(on_server=on_server))
    remaining = list(steps)
    terminated = asyncio.Event()

    def fail_at(location: str) -> None:
        if remaining and remaining[0].startswith(location):
            raise Unusable(f"MM-STATE-{remaining.pop(0).split()[1]}", "", "")

    @asynccontextmanager
    async def open_app(_: Any) -> AsyncIterator[Any]:
        fail_at("open")
        if remaining == ["hang"]:
            remaining.clear()
            terminated.set()
            await asyncio.Event().wait()
        yield SimpleNamespace(config=config)

    async def serve_app(*_: Any) -> None:
        fail_at("serve")

    await recovering.serve_through_outages(config, open_app, serve_app, lambda: terminated, has_console=False)
    assert remaining == []


@pytest.mark.parametrize("code", ["SERVER", "CONTENDED", "NAME", "COMMIT", "ROLLBACK"])
async def test_outage_is_waited_out_and_logged_once(tmp_path: Path, code: str) -> None:
    with capture_logs() as lines:
        await run(tmp_path, f"serve {code}", f"open {code}", f"open {code}")
    assert [line["log_level"] for line in lines] == ["error", "info"]


async def test_full_disk_on_the_server_is_one_incident(tmp_path: Path) -> None:
    with capture_logs() as lines:
        await run(tmp_path, *["serve WRITE"] * 3)
    assert [line["log_level"] for line in lines] == ["error"]


@pytest.mark.parametrize(
    ("step", "on_server"), [("open SERVER", True), ("serve DAMAGED", True), ("serve WRITE", False)]
)
async def test_permanent_failure_ends_the_process(tmp_path: Path, step: str, on_server: bool) -> None:
    with pytest.raises(Unusable, match=step.split()[1]):
        await run(tmp_path, step, on_server=on_server)


async def test_signal_interrupts_reopening(tmp_path: Path) -> None:
    await run(tmp_path, "serve SERVER", "hang")


async def test_contacts_hear_of_stalled_commits_until_the_database_is_open_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    config: Any = SimpleNamespace(
        folder=tmp_path, state=SimpleNamespace(on_server=True), notices=SimpleNamespace(lang="en")
    )
    stalls = ["MM-STATE-STALLED", None]
    reported: list[str | None] = []

    async def update(_self: Any, _notifier: Any, code: str | None, _lang: str) -> None:
        reported.append(code)

    @asynccontextmanager
    async def open_app(_: Any) -> AsyncIterator[Any]:
        if reported and "MM-STATE-SERVER" not in reported:
            raise Unusable("MM-STATE-SERVER", "", "")
        yield SimpleNamespace(config=config, notifier=None, database=SimpleNamespace(stalled=stalls.pop(0)))

    async def serve_app(app: Any, _stop: asyncio.Event) -> None:
        while app.database.stalled not in reported:
            await asyncio.sleep(0.001)
        if app.database.stalled:
            raise Unusable("MM-STATE-SERVER", "", "")

    monkeypatch.setattr(recovering, "ALERT_SECONDS", 0.001)
    monkeypatch.setattr(recovering.WriteAlert, "update", update)
    async with asyncio.timeout(30):
        await recovering.serve_through_outages(
            config, open_app, serve_app, asyncio.Event, has_console=False, notifies=True
        )
    assert list(dict.fromkeys(reported)) == ["MM-STATE-STALLED", "MM-STATE-SERVER", None]
