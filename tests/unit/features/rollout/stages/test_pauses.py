"""Tests for pauses: their author, reason and end time, their display on the overview, and their expiry."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from medmost.domain.errors import Fatal
from medmost.features.rollout.stages import pause_store
from medmost.features.rollout.stages.pause_store import Pause
from medmost.features.rollout.stages.pauses_service import end_expired_pauses
from medmost.store.controls import stages as kind_stages
from support.console.server import ConsoleEnv, console_env

pytestmark = pytest.mark.slow

HTML = {"Accept": "text/html"}


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as server:
        yield server


async def fetch_page(env: ConsoleEnv, role: str, path: str) -> str:
    async with env.browser(role) as client, client.session.get(path, headers=HTML) as response:
        return await response.text()


async def test_global_pause_is_overview_headline(env: ConsoleEnv) -> None:
    async with env.browser("senior") as client:
        form = {"_csrf": client.csrf_token, "act": "pause", "reason": "работы у провайдера", "minutes": "60"}
        async with client.session.post("/stages/all/pause", data=form) as response:
            assert response.status == 200
    overview = await fetch_page(env, "viewer", "/")
    assert 'data-health="all_paused">Синхронизация приостановлена' in overview
    assert "senior, до " in overview
    assert "работы у провайдера" in overview
    async with env.browser("viewer") as client:
        client.session.cookie_jar.clear()
        async with client.session.get("/events") as response:
            public_overview = (await response.content.readuntil(b"data-attention")).decode()
    assert "Синхронизация приостановлена" in public_overview
    assert "провайдера" not in public_overview, "the public display must not contain text entered by users"


async def test_partial_pause_is_displayed(env: ConsoleEnv) -> None:
    await env.operate("pause", kind="visit", paused=True, actor="anna", reason="сверяем")
    overview = await fetch_page(env, "viewer", "/")
    assert "Синхронизация частично приостановлена" in overview
    assert "Записи на приём · anna: сверяем" in overview
    assert "anna: сверяем" in await fetch_page(env, "viewer", "/stages")


async def test_api_pauses_and_resumes_without_reason(env: ConsoleEnv) -> None:
    async with env.browser("operator") as client:
        assert await client.request("POST", "/api/v1/pause", {"paused": True, "kind": "emias"}) == (
            200,
            {"paused": ["emias"]},
        )
        assert "operator" in await fetch_page(env, "viewer", "/systems")
        assert await client.request("POST", "/api/v1/pause", {"paused": False, "kind": "emias"}) == (
            200,
            {"resumed": ["emias"]},
        )


async def test_timed_pause_expires(env: ConsoleEnv) -> None:
    await env.operate("pause", kind="visit", paused=True, minutes=1)
    await env.operate("pause", kind="slot", paused=True)
    assert await end_expired_pauses(env.app) == []
    expired = Pause(of="visit", until=env.backend.context.clock.now() - 1)
    await env.backend.database.write(lambda tx: pause_store.start_pause(tx, expired))
    assert await end_expired_pauses(env.app) == ["visit"]
    stages = await env.backend.database.read(kind_stages.stages)
    assert {kind for kind, (_, _, paused) in stages.items() if paused} == {"slot"}
    with pytest.raises(Fatal, match="MM-PAUSE-END"):
        await env.operate("pause", kind="visit", paused=True, minutes=0)


async def test_pause_without_author_from_older_release_is_supported(env: ConsoleEnv) -> None:
    await env.backend.database.write(lambda tx: kind_stages.set_paused(tx, "visit", True))
    assert "Синхронизация частично приостановлена" in await fetch_page(env, "viewer", "/")
    await env.operate("pause", kind="visit", paused=False)
    assert "приостановлен" not in await fetch_page(env, "viewer", "/stages")


async def test_proposals_are_listed_for_approvers(env: ConsoleEnv) -> None:
    await env.create_conflicts(2)
    await env.operate("bulk.propose", act="conflicts.resolve", take="emias", actor="senior2")
    overview = await fetch_page(env, "senior", "/")
    assert "ожидает вашего утверждения" in overview
    assert "ожидает вашего утверждения" not in await fetch_page(env, "viewer", "/")
    pending_counts = {}
    for role in ("senior", "viewer"):
        async with env.browser(role) as client:
            pending_counts[role] = (await client.request("GET", "/counts"))[1]["/bulk"]
    assert pending_counts == {"senior": 1, "viewer": 0}
