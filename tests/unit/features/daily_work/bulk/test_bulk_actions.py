"""Tests for bulk actions, which need a second user's approval and affect only the previewed records."""

from collections.abc import AsyncIterator
from pathlib import Path

import lxml.html
import pytest

from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from support.console.server import ConsoleEnv, console_env, policy
from support.memory.samples import POLICY_NUMBER, document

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


async def test_discard_skips_a_delivery_that_would_now_withdraw_a_copy(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        backend = env.backend

        async def fail() -> None:
            await backend.engine.poll_once(["result"])
            await backend.database.write(lambda tx: tx.execute("UPDATE delivery SET state = 'dead'"))

        await backend.link(POLICY_NUMBER)
        ref = backend.emias.put("result", document("result", Side.EMIAS))
        await fail()
        _, proposal = await env.operate("bulk.propose", act="dead.drop", actor="anna")
        (id_,) = (line["id"] for line in proposal["lines"])
        await env.operate("dead.retry", ids=[id_])
        backend.emias.put("result", document("result", Side.EMIAS, conclusion="Исправлено"), ref)
        await fail()
        async with env.browser("senior") as client:
            _, approved = await client.request("POST", f"/api/v1/bulk/{proposal['id']}/approve")
        assert approved["result"]["skipped"] == [{"id": id_, "code": "MM-ACTION-STALE"}]


async def outcomes(env: ConsoleEnv, proposal: int) -> list[str]:
    async with env.browser("senior") as client:
        _, page = await client.request("GET", f"/bulk/{proposal}?lang=en")
    cells = lxml.html.fromstring(page.decode()).xpath("//tbody/tr//*[@data-outcome]")
    return [" ".join(cell.text_content().split()) for cell in cells]


async def test_each_conflict_shows_its_outcome(env: ConsoleEnv) -> None:
    _, proposal = await env.operate("bulk.propose", act="conflicts.resolve", take="emias", actor="operator")
    assert await outcomes(env, proposal["id"]) == []
    await env.operate("conflicts.resolve", id=proposal["lines"][1]["id"], take="gosuslugi", actor="third")
    await env.operate("bulk.approve", id=proposal["id"], actor="senior")
    skipped = "skipped the conflict was closed in another way MM-CONFLICT-GONE"
    assert await outcomes(env, proposal["id"]) == ["done", skipped, "done", "done", "done"]


async def test_record_that_is_still_invalid_is_not_called_changed(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        invalid = {"birthDate": "1980-02-31"}
        refs = [env.backend.emias.put("policy", policy(number) | invalid) for number in (1, 2)]
        await env.backend.synchronize()
        _, proposal = await env.operate("bulk.propose", act="pairs.release", actor="operator")
        env.backend.emias.put("policy", policy(1), refs[0])
        await env.operate("bulk.approve", id=proposal["id"], actor="senior")
        assert await outcomes(env, proposal["id"]) == ["done", "skipped checked, but still held MM-BULK-HELD"]
