"""Rows say whose record it is and what it is about, to those alone who may see values."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator

import pytest
import pytest_asyncio

from support.console.server import Office, office


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def here(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Office]:
    async with office(tmp_path_factory.mktemp("names"), people=12) as made:
        await made.disagree(2)
        yield made


async def page(here: Office, role: str, path: str, **form: str) -> str:
    async with here.browser(role) as client:
        method = "POST" if form else "GET"
        headers = {"X-CSRF-Token": client.mark}
        async with client.session.request(method, path, data=form or None, headers=headers) as answer:
            assert answer.status == 200
            return await answer.text()


@pytest.mark.asyncio(loop_scope="module")
async def test_lists_name_the_person(here: Office) -> None:
    _, asked = await here.does("conflicts.page", kind="policy")
    for path in ("/conflicts?kind=policy", f"/conflicts/{asked['rows'][-1]['id']}"):
        assert "Чижова А." in await page(here, "operator", path), path
        assert "Чижова" not in await page(here, "viewer", path), path


@pytest.mark.asyncio(loop_scope="module")
async def test_a_name_has_the_person_or_the_subject(here: Office) -> None:
    rows = await here.town.database.read(
        lambda tx: tx.execute("SELECT kind, MIN(id) FROM pair WHERE state = 'level' GROUP BY kind").fetchall()
    )
    ids = dict(rows)
    _, names = await here.does("pairs.name", pairs=list(ids.values()))
    named = {name["pair"]: name for name in names}
    assert re.fullmatch(r"[А-ЯЁ][\w-]+( [А-ЯЁ]\.){1,2}", named[ids["policy"]]["person"])
    assert len(named[ids["schedule"]]["about"]) == 2
    assert named[ids["slot"]]["person"] == ""
    async with here.browser("operator") as client:
        assert (await client.ask("POST", "/api/v1/pairs/names", {"pairs": [ids["policy"]]}))[1] == [
            named[ids["policy"]]
        ]
