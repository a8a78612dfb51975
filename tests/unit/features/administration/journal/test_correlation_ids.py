"""Tests for tracing a change through the journal by its correlation ID."""

from pathlib import Path

import pytest

from support.console.server import console_env, policy

pytestmark = pytest.mark.slow


async def test_conflict_resolution_is_correlated_with_its_write(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        await env.create_conflicts(1)
        (conflict,) = (await env.operate("conflicts.page"))[1]["rows"]
        await env.operate("conflicts.resolve", id=conflict["id"], take="emias", actor="anna")
        _, resolutions = await env.operate("journal.page", act="conflict.resolve")
        _, trace = await env.operate("journal.page", way=resolutions["rows"][0]["correlation"])
        assert [row["act"] for row in reversed(trace["rows"])] == ["conflict.resolve", "claim", "answer"]


async def test_change_is_traced_from_poll_to_response(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, env.browser("security") as client:
        ref = env.backend.emias.put("policy", policy(1))
        await env.backend.synchronize()
        env.backend.emias.edit("policy", ref, phone="+79161112233")
        await env.backend.synchronize()
        _, journal = await client.request("GET", "/api/v1/journal?act=answer")
        correlation = journal["rows"][0]["correlation"]
        _, journal = await client.request("GET", f"/api/v1/journal?way={correlation}")
        actions = [row["act"] for row in reversed(journal["rows"])]
        assert (actions[0], actions[-2:]) == ("poll.changes", ["claim", "answer"])
        _, page = await client.request("GET", f"/journal?way={correlation}")
        assert page.decode().count(f'href="?way={correlation}"') == len(actions)
        _, journal = await client.request("GET", f"/api/v1/journal?way={correlation[:-1]}")
        assert journal["rows"] == [], "a partial ID must not match"
