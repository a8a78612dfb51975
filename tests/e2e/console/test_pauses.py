"""A pause says who, why and until when, is the first thing one reads, and ends by itself."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from medmost.domain.errors import Fatal
from medmost.features.stages import pause_store
from medmost.features.stages.pause_store import Pause
from medmost.features.stages.pauses import end_pauses
from medmost.store.controls import stages as kind_stages
from support.console.server import Office, office

HTML = {"Accept": "text/html"}


@pytest.fixture
async def here(tmp_path: Path) -> AsyncIterator[Office]:
    async with office(tmp_path) as made:
        yield made


async def page(here: Office, role: str, path: str) -> str:
    async with here.browser(role) as client, client.session.get(path, headers=HTML) as answer:
        return await answer.text()


async def test_a_pause_is_the_headline(here: Office) -> None:
    async with here.browser("senior") as client:
        form = {"_csrf": client.mark, "act": "pause", "reason": "работы у провайдера", "minutes": "60"}
        async with client.session.post("/stages/all/pause", data=form) as answer:
            assert answer.status == 200
    told = await page(here, "viewer", "/")
    assert 'data-health="all_paused">Обмен приостановлен' in told
    assert "senior, до " in told
    assert "работы у провайдера" in told
    async with here.browser("viewer") as client:
        client.session.cookie_jar.clear()
        async with client.session.get("/events") as answer:
            seen = (await answer.content.readuntil(b"data-what")).decode()
    assert "Обмен приостановлен" in seen
    assert "провайдера" not in seen, "a screen on the wall does not show what people write"


async def test_part_of_the_exchange_is_paused(here: Office) -> None:
    await here.does("pause", kind="visit", paused=True, actor="anna", reason="сверяем")
    overview = await page(here, "viewer", "/")
    assert "Часть обмена приостановлена" in overview
    assert "Записи на приём · anna: сверяем" in overview
    assert "anna: сверяем" in await page(here, "viewer", "/stages")


async def test_programs_pause_as_before(here: Office) -> None:
    async with here.browser("operator") as client:
        assert await client.ask("POST", "/api/v1/pause", {"paused": True, "kind": "emias"}) == (
            200, {"paused": ["emias"]},
        )  # fmt: skip
        assert "operator" in await page(here, "viewer", "/systems")
        assert await client.ask("POST", "/api/v1/pause", {"paused": False, "kind": "emias"}) == (
            200, {"resumed": ["emias"]},
        )  # fmt: skip


async def test_a_pause_ends_by_itself(here: Office) -> None:
    await here.does("pause", kind="visit", paused=True, minutes=1)
    await here.does("pause", kind="slot", paused=True)
    assert await end_pauses(here.app) == []
    over = Pause(of="visit", until=here.town.context.clock.now() - 1)
    await here.town.database.write(lambda tx: pause_store.begin(tx, over))
    assert await end_pauses(here.app) == ["visit"]
    stages = await here.town.database.read(kind_stages.stages)
    assert {kind for kind, (_, _, paused) in stages.items() if paused} == {"slot"}
    with pytest.raises(Fatal, match="MM-PAUSE-END"):
        await here.does("pause", kind="visit", paused=True, minutes=0)


async def test_a_pause_of_an_older_release_has_no_author(here: Office) -> None:
    await here.town.database.write(lambda tx: kind_stages.set_paused(tx, "visit", True))
    assert "Часть обмена приостановлена" in await page(here, "viewer", "/")
    await here.does("pause", kind="visit", paused=False)
    assert "приостановлен" not in await page(here, "viewer", "/stages")


async def test_proposals_come_first_for_who_approves(here: Office) -> None:
    await here.disagree(2)
    await here.does("bulk.propose", act="conflicts.resolve", take="emias", actor="senior2")
    own = await page(here, "senior", "/")
    assert own.index("ждёт вашего утверждения") < own.index('data-what="conflict"')
    assert "ждёт вашего утверждения" not in await page(here, "viewer", "/")
    waiting = {}
    for name in ("senior", "viewer"):
        async with here.browser(name) as client:
            waiting[name] = (await client.ask("GET", "/counts"))[1]["/bulk"]
    assert waiting == {"senior": 1, "viewer": 0}
