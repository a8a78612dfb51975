"""One act on many records: nothing happens before a second person, and exactly what was previewed."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from medmost.domain.errors import Fatal
from support.console.server import Office, office


@pytest.fixture
async def here(tmp_path: Path) -> AsyncIterator[Office]:
    async with office(tmp_path) as made:
        await made.disagree(5)
        yield made


async def test_second_person_decides_many_conflicts(here: Office) -> None:
    _, before = await here.does("conflicts.page", kind="policy")
    assert before["count"] == 5
    _, asked = await here.does("bulk.propose", act="conflicts.resolve", kind="policy", take="emias",
                               reason="сверено",
                               actor="operator")  # fmt: skip
    assert (asked["number"], sum(asked["sums"].values())) == (before["count"], before["count"])
    assert len(asked["lines"]) == before["count"]
    assert (await here.does("conflicts.page", kind="policy"))[1]["count"] == before["count"]
    with pytest.raises(Fatal) as refused:
        await here.does("bulk.approve", id=asked["id"], actor="operator")
    assert refused.value.code == "MM-BULK-SAME"
    first = before["rows"][0]["id"]  # somebody is faster with one of them
    await here.does("conflicts.resolve", id=first, take="gosuslugi", actor="third")
    code, done = await here.does("bulk.approve", id=asked["id"], actor="senior")
    assert code == 1
    assert done["result"] == {
        "done": before["count"] - 1,
        "skipped": [{"id": first, "code": "MM-CONFLICT-GONE"}],
    }
    _, after = await here.does("conflicts.page", kind="policy")
    assert after["count"] == 0
    _, one = await here.does("conflicts.show", id=before["rows"][1]["id"], values=True)
    assert (one["decided_by"], one["how"], one["reason"]) == ("senior", "emias", "сверено")
    with pytest.raises(Fatal) as refused:
        await here.does("bulk.approve", id=asked["id"], actor="third")
    assert refused.value.code == "MM-BULK-OVER"


async def test_withdrawn_proposal_does_nothing(here: Office) -> None:
    _, asked = await here.does("bulk.propose", act="conflicts.resolve", leave=True, actor="operator")
    await here.does("bulk.withdraw", id=asked["id"], actor="operator")
    with pytest.raises(Fatal) as refused:
        await here.does("bulk.approve", id=asked["id"], actor="senior")
    assert refused.value.code == "MM-BULK-OVER"
    assert (await here.does("conflicts.page"))[1]["count"] >= asked["number"]
