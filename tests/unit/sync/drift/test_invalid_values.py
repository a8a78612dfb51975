"""Tests that pages show an invalid value only to users who are allowed to see values."""

import re
from collections.abc import AsyncIterator

import pytest
import pytest_asyncio

from support.console.server import ConsoleEnv, console_env, policy

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]
INVALID_VALUE = {"birthDate": "1980-02-31", "sex": "Z"}


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def harness(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path_factory.mktemp("unfit")) as env:
        env.backend.emias.put("policy", policy(1) | INVALID_VALUE)
        await env.backend.synchronize()
        yield env


async def fetch_text(harness: ConsoleEnv, role: str, path: str, lang: str) -> str:
    async with harness.browser(role) as client, client.session.get(path, params={"lang": lang}) as response:
        assert response.status == 200
        page = re.sub(r"<[^>]+>", "", (await response.text()).partition("<main")[2])
        return " ".join(page.split())


async def paths(harness: ConsoleEnv) -> list[str]:
    _, (row,) = await harness.operate("pairs.list", state="invalid")
    return ["/tasks?cause=held", "/tasks?cause=invalid", f"/pairs/{row['pair']}"]


@pytest.mark.parametrize(
    ("lang", "date", "code"),
    [
        ("ru", "такой даты нет: 1980-02-31", "неизвестный код: Z"),
        ("en", "there is no such date: 1980-02-31", "unknown code: Z"),
    ],
)
async def test_operator_sees_invalid_value(harness: ConsoleEnv, lang: str, date: str, code: str) -> None:
    for path in await paths(harness):
        text = await fetch_text(harness, "operator", path, lang)
        assert date in text
        assert code in text


@pytest.mark.parametrize(("lang", "hidden"), [("ru", "значение скрыто"), ("en", "the value is hidden")])
async def test_viewer_sees_that_value_is_hidden(harness: ConsoleEnv, lang: str, hidden: str) -> None:
    for path in await paths(harness):
        text = await fetch_text(harness, "viewer", path, lang)
        assert "1980-02-31" not in text
        assert hidden in text


async def test_invalid_values_are_returned_only_on_request(harness: ConsoleEnv) -> None:
    _, (row,) = await harness.operate("pairs.list", state="invalid")
    assert all("value" not in problem for problem in row["problems"])
    _, (row,) = await harness.operate("pairs.list", state="invalid", values=True)
    assert {problem["value"] for problem in row["problems"]} == set(INVALID_VALUE.values())
