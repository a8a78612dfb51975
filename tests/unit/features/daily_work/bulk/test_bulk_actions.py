"""Tests for bulk actions, which need a second user's approval and affect only the previewed records."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from medmost.domain.errors import Fatal
from support.console.server import ConsoleEnv, console_env

pytestmark = pytest.mark.slow


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as server:
        await server.create_conflicts(5)
        yield server


async def test_bulk_resolution_requires_second_user(env: ConsoleEnv) -> None:
    _, before = await env.operate("conflicts.page", kind="policy")
    assert before["count"] == 5
    _, proposal = await env.operate(
        "bulk.propose",
        act="conflicts.resolve",
        kind="policy",
        take="emias",
        reason="сверено",
        actor="operator",
    )
    assert (proposal["number"], sum(proposal["sums"].values())) == (before["count"], before["count"])
    assert len(proposal["lines"]) == before["count"]
    assert (await env.operate("conflicts.page", kind="policy"))[1]["count"] == before["count"]
    with pytest.raises(Fatal) as raised:
        await env.operate("bulk.approve", id=proposal["id"], actor="operator")
    assert raised.value.code == "MM-BULK-SAME"
    first = before["rows"][0]["id"]  # another user resolves this conflict first
    await env.operate("conflicts.resolve", id=first, take="gosuslugi", actor="third")
    code, approved = await env.operate("bulk.approve", id=proposal["id"], actor="senior")
    assert code == 1
    assert approved["result"] == {
        "done": before["count"] - 1,
        "skipped": [{"id": first, "code": "MM-CONFLICT-GONE"}],
    }
    _, after = await env.operate("conflicts.page", kind="policy")
    assert after["count"] == 0
    _, conflict = await env.operate("conflicts.show", id=before["rows"][1]["id"], values=True)
    assert (conflict["decided_by"], conflict["how"], conflict["reason"]) == ("senior", "emias", "сверено")
    with pytest.raises(Fatal) as raised:
        await env.operate("bulk.approve", id=proposal["id"], actor="third")
    assert raised.value.code == "MM-BULK-OVER"


async def test_withdrawn_proposal_cannot_be_approved(env: ConsoleEnv) -> None:
    _, proposal = await env.operate("bulk.propose", act="conflicts.resolve", leave=True, actor="operator")
    await env.operate("bulk.withdraw", id=proposal["id"], actor="operator")
    with pytest.raises(Fatal) as raised:
        await env.operate("bulk.approve", id=proposal["id"], actor="senior")
    assert raised.value.code == "MM-BULK-OVER"
    assert (await env.operate("conflicts.page"))[1]["count"] >= proposal["number"]
