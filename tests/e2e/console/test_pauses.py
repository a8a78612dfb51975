"""Tests for pauses: their author, reason and end time, their display on the overview, and their expiry."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from medmost.domain.errors import Fatal
from medmost.features.stages import pause_store
from medmost.features.stages.pause_store import Pause
from medmost.features.stages.pauses import end_expired_pauses
from medmost.store.controls import stages as kind_stages
from support.console.server import Office, office

HTML = {"Accept": "text/html"}


@pytest.fixture
async def here(tmp_path: Path) -> AsyncIterator[Office]:
    async with office(tmp_path) as server:
        yield server


async def fetch_page(here: Office, role: str, path: str) -> str:
    async with here.browser(role) as client, client.session.get(path, headers=HTML) as response:
        return await response.text()


async def test_global_pause_is_overview_headline(here: Office) -> None:
    async with here.browser("senior") as client:
        form = {"_csrf": client.mark, "act": "pause", "reason": "работы у провайдера", "minutes": "60"}
        async with client.session.post("/stages/all/pause", data=form) as response:
            assert response.status == 200
    overview = await fetch_page(here, "viewer", "/")
    assert 'data-health="all_paused">Синхронизация приостановлена' in overview
    assert "senior, до " in overview
    assert "работы у провайдера" in overview
    async with here.browser("viewer") as client:
        client.session.cookie_jar.clear()
        async with client.session.get("/events") as response:
            public_overview = (await response.content.readuntil(b"data-what")).decode()
    assert "Синхронизация приостановлена" in public_overview
    assert "провайдера" not in public_overview, "the public display must not contain text entered by users"


async def test_partial_pause_is_displayed(here: Office) -> None:
    await here.does("pause", kind="visit", paused=True, actor="anna", reason="сверяем")
    overview = await fetch_page(here, "viewer", "/")
    assert "Синхронизация частично приостановлена" in overview
    assert "Записи на приём · anna: сверяем" in overview
    assert "anna: сверяем" in await fetch_page(here, "viewer", "/stages")


async def test_api_pauses_and_resumes_without_reason(here: Office) -> None:
    async with here.browser("operator") as client:
        assert await client.ask("POST", "/api/v1/pause", {"paused": True, "kind": "emias"}) == (
            200,
            {"paused": ["emias"]},
        )
        assert "operator" in await fetch_page(here, "viewer", "/systems")
        assert await client.ask("POST", "/api/v1/pause", {"paused": False, "kind": "emias"}) == (
            200,
            {"resumed": ["emias"]},
        )


async def test_timed_pause_expires(here: Office) -> None:
    await here.does("pause", kind="visit", paused=True, minutes=1)
    await here.does("pause", kind="slot", paused=True)
    assert await end_expired_pauses(here.app) == []
    expired = Pause(of="visit", until=here.town.context.clock.now() - 1)
    await here.town.database.write(lambda tx: pause_store.start_pause(tx, expired))
    assert await end_expired_pauses(here.app) == ["visit"]
    stages = await here.town.database.read(kind_stages.stages)
    assert {kind for kind, (_, _, paused) in stages.items() if paused} == {"slot"}
    with pytest.raises(Fatal, match="MM-PAUSE-END"):
        await here.does("pause", kind="visit", paused=True, minutes=0)


async def test_pause_without_author_from_older_release_is_supported(here: Office) -> None:
    await here.town.database.write(lambda tx: kind_stages.set_paused(tx, "visit", True))
    assert "Синхронизация частично приостановлена" in await fetch_page(here, "viewer", "/")
    await here.does("pause", kind="visit", paused=False)
    assert "приостановлен" not in await fetch_page(here, "viewer", "/stages")


async def test_proposals_are_listed_first_for_approvers(here: Office) -> None:
    await here.disagree(2)
    await here.does("bulk.propose", act="conflicts.resolve", take="emias", actor="senior2")
    overview = await fetch_page(here, "senior", "/")
    assert overview.index("ожидает вашего утверждения") < overview.index('data-what="conflict"')
    assert "ожидает вашего утверждения" not in await fetch_page(here, "viewer", "/")
    pending_counts = {}
    for role in ("senior", "viewer"):
        async with here.browser(role) as client:
            pending_counts[role] = (await client.ask("GET", "/counts"))[1]["/bulk"]
    assert pending_counts == {"senior": 1, "viewer": 0}
