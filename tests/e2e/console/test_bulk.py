"""Tests for bulk actions, which need a second user's approval and affect only the previewed records."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from medmost.domain.errors import Fatal
from support.console.server import Office, office


@pytest.fixture
async def here(tmp_path: Path) -> AsyncIterator[Office]:
    async with office(tmp_path) as server:
        await server.disagree(5)
        yield server


async def test_bulk_resolution_requires_second_user(here: Office) -> None:
    _, before = await here.does("conflicts.page", kind="policy")
    assert before["count"] == 5
    _, proposal = await here.does(
        "bulk.propose",
        act="conflicts.resolve",
        kind="policy",
        take="emias",
        reason="сверено",
        actor="operator",
    )
    assert (proposal["number"], sum(proposal["sums"].values())) == (before["count"], before["count"])
    assert len(proposal["lines"]) == before["count"]
    assert (await here.does("conflicts.page", kind="policy"))[1]["count"] == before["count"]
    with pytest.raises(Fatal) as raised:
        await here.does("bulk.approve", id=proposal["id"], actor="operator")
    assert raised.value.code == "MM-BULK-SAME"
    first = before["rows"][0]["id"]  # another user resolves this conflict first
    await here.does("conflicts.resolve", id=first, take="gosuslugi", actor="third")
    code, approved = await here.does("bulk.approve", id=proposal["id"], actor="senior")
    assert code == 1
    assert approved["result"] == {
        "done": before["count"] - 1,
        "skipped": [{"id": first, "code": "MM-CONFLICT-GONE"}],
    }
    _, after = await here.does("conflicts.page", kind="policy")
    assert after["count"] == 0
    _, conflict = await here.does("conflicts.show", id=before["rows"][1]["id"], values=True)
    assert (conflict["decided_by"], conflict["how"], conflict["reason"]) == ("senior", "emias", "сверено")
    with pytest.raises(Fatal) as raised:
        await here.does("bulk.approve", id=proposal["id"], actor="third")
    assert raised.value.code == "MM-BULK-OVER"


async def test_withdrawn_proposal_cannot_be_approved(here: Office) -> None:
    _, proposal = await here.does("bulk.propose", act="conflicts.resolve", leave=True, actor="operator")
    await here.does("bulk.withdraw", id=proposal["id"], actor="operator")
    with pytest.raises(Fatal) as raised:
        await here.does("bulk.approve", id=proposal["id"], actor="senior")
    assert raised.value.code == "MM-BULK-OVER"
    assert (await here.does("conflicts.page"))[1]["count"] >= proposal["number"]
