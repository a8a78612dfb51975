"""Tests for record labels (patient and subject), which only roles with access to values can see."""

import re
from collections.abc import AsyncIterator
from datetime import UTC, datetime

import pytest
import pytest_asyncio

from support.console.server import ConsoleEnv, console_env

pytestmark = pytest.mark.slow


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def env(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path_factory.mktemp("names"), people=12) as server:
        await server.create_conflicts(2)
        yield server


async def fetch_page(env: ConsoleEnv, role: str, path: str, **form: str) -> str:
    async with env.browser(role) as client:
        method = "POST" if form else "GET"
        headers = {"X-CSRF-Token": client.csrf_token}
        async with client.session.request(method, path, data=form or None, headers=headers) as response:
            assert response.status == 200
            return await response.text()


@pytest.mark.asyncio(loop_scope="module")
async def test_patient_name_is_visible_only_to_authorized_roles(env: ConsoleEnv) -> None:
    _, conflicts = await env.operate("conflicts.page", kind="policy")
    for path in ("/tasks?cause=conflict&kind=policy", f"/conflicts/{conflicts['rows'][-1]['id']}"):
        assert "Чижова А." in await fetch_page(env, "operator", path), path
        assert "Чижова" not in await fetch_page(env, "viewer", path), path


async def test_label_contains_patient_or_subject(tmp_path) -> None:
    query = "SELECT kind, MIN(id) FROM pair WHERE state = 'level' GROUP BY kind"
    async with console_env(tmp_path, people=12, today=datetime.now(UTC).date()) as env:
        ids = dict(await env.backend.database.read(lambda tx: tx.execute(query).fetchall()))
        _, labels = await env.operate("pairs.name", pairs=list(ids.values()))
        by_pair = {label["pair"]: label for label in labels}
        assert re.fullmatch(r"[А-ЯЁ][\w-]+( [А-ЯЁ]\.){1,2}", by_pair[ids["policy"]]["person"])
        assert len(by_pair[ids["schedule"]]["about"]) == 2
        assert by_pair[ids["slot"]]["person"] == ""
        async with env.browser("operator") as client:
            assert (await client.request("POST", "/api/v1/pairs/names", {"pairs": [ids["policy"]]}))[1] == [
                by_pair[ids["policy"]]
            ]
