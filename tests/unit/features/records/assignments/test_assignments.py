"""Tests for assigning a record to one user."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from medmost.features.records.assignments.service import ASSIGNMENT_SECONDS
from support.console.server import ConsoleEnv
from support.console.worklists import CLINICS, advance_clock, conflict_ids, worklist_env

pytestmark = pytest.mark.slow


@pytest_asyncio.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with worklist_env(tmp_path) as server:
        yield server


async def test_assigned_record_is_resolved_only_by_assignee(env: ConsoleEnv) -> None:
    (first, second, *_) = await conflict_ids(env, field="last_name")
    _, conflict = await env.operate("conflicts.show", id=first)
    pair = conflict["pair"]
    async with env.browser("operator") as anna, env.browser("senior") as boris:
        status, assignment = await anna.request("POST", f"/api/v1/pairs/{pair}/take", {})
        assert (status, assignment["person"]) == (200, "operator")
        assert assignment["until"] - assignment["since"] == ASSIGNMENT_SECONDS
        assert (await boris.request("GET", "/api/v1/assignments"))[1] == [assignment]
        status, problem = await boris.request("POST", f"/api/v1/conflicts/{first}", {"take": "emias"})
        assert (status, problem["code"]) == (409, "MM-RECORD-TAKEN")
        assert "operator" in problem["detail"]
        assert (await boris.request("POST", f"/api/v1/pairs/{pair}/take", {}))[0] == 409
        status, _ = await boris.request("POST", f"/api/v1/pairs/{pair}/take", {"instead_of": "operator"})
        assert status == 200
        assert (await anna.request("POST", f"/api/v1/conflicts/{first}", {"take": "emias"}))[0] == 409
        assert (await boris.request("POST", f"/api/v1/conflicts/{first}", {"take": "emias"}))[0] == 200
        assert (await anna.request("POST", f"/api/v1/conflicts/{second}", {"take": "emias"}))[0] == 200


async def test_assignment_ends_on_resolution_release_or_expiry(
    env: ConsoleEnv, monkeypatch: pytest.MonkeyPatch
) -> None:
    ids = (await conflict_ids(env, field="last_name", clinic=CLINICS[1]))[:2]
    pairs = [(await env.operate("conflicts.show", id=id_))[1]["pair"] for id_ in ids]

    async def assigned_pairs() -> list[int]:
        return [assignment["pair"] for assignment in (await env.operate("assignments.list"))[1]]

    for pair in pairs:
        await env.operate("assignments.take", pair=pair, actor="anna")
    assert await assigned_pairs() == pairs
    assert await conflict_ids(env, assigned_to="anna") == ids
    assert not set(await conflict_ids(env, assigned_to="")) & set(ids)
    await env.operate("conflicts.resolve", id=ids[0], take="emias", actor="anna", alone=False)
    assert await assigned_pairs() == pairs[1:]
    await env.operate("assignments.end", pair=pairs[1], actor="boris")
    assert await assigned_pairs() == pairs[1:], "only the assignee can release it"
    await env.operate("assignments.end", pair=pairs[1], actor="anna")
    assert await assigned_pairs() == []
    await env.operate("assignments.take", pair=pairs[1], actor="anna")
    advance_clock(env, monkeypatch, ASSIGNMENT_SECONDS + 1)
    assert await assigned_pairs() == []
    await env.operate("assignments.take", pair=pairs[1], actor="boris")


async def test_next_conflict_respects_filters_and_assignments(env: ConsoleEnv) -> None:
    """Every redirect from the conflict page preserves the list's filters."""
    first, second, third, last = await conflict_ids(env, field="last_name")
    assigned_pair = (await env.operate("conflicts.show", id=second))[1]["pair"]
    await env.operate("assignments.take", pair=assigned_pair, actor="senior")
    decision = {"answer": "emias", "then": "next"}
    async with env.browser("operator") as anna:

        async def resolve(id_: int, filters: str = "?field=last_name") -> str:
            form = decision | {"seen": "?", "_csrf": anna.csrf_token}
            async with anna.session.post(f"/conflicts/{id_}{filters}", data=form) as response:
                assert response.status == 200
                return response.url.path_qs

        async with anna.session.get("/tasks?cause=conflict&field=last_name") as page:
            assert f'href="/conflicts/{first}?cause=conflict&amp;field=last_name"' in await page.text()
        assert await resolve(first) == f"/conflicts/{third}?field=last_name&said=resolved&undo={first}"
        assert await resolve(last) == f"/tasks?cause=conflict&field=last_name&said=resolved&undo={last}"
        assert await resolve(third, "?field=last_name&order=newest") == (
            f"/tasks?cause=conflict&field=last_name&order=newest&said=resolved&undo={third}"
        )


async def test_next_conflict_can_be_assigned_to_current_user(env: ConsoleEnv) -> None:
    ids = await conflict_ids(env)
    for id_ in ids[1:]:
        pair = (await env.operate("conflicts.show", id=id_))[1]["pair"]
        await env.operate("assignments.take", pair=pair, actor="operator")
    async with env.browser("operator") as anna:
        form = {"answer": "emias", "then": "next", "seen": "?", "_csrf": anna.csrf_token}
        async with anna.session.post(f"/conflicts/{ids[0]}", data=form) as response:
            assert response.url.path == f"/conflicts/{ids[1]}"
