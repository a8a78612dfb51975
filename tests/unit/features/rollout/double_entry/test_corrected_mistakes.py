"""A wrong entry or a wrong verdict can be corrected, and then leaves nothing behind."""

from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path

import pytest

from medmost.domain.record import Side
from medmost.features.reconciliation.audit import sliced
from medmost.features.rollout.double_entry.schemas import JudgeEntries
from medmost.handlers import effects
from medmost.store.controls import stages
from support.console.actions import open_page
from support.console.front_desk import FrontDesk, front_desk, slot
from support.memory.visits import ANNA

pytestmark = pytest.mark.slow


@pytest.fixture
async def desk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[FrontDesk]:
    monkeypatch.setattr(sliced, "audit", partial(sliced.audit, pauses=(0.0, 0.0, 0.0)))
    async with front_desk(tmp_path) as opened:
        yield opened


@pytest.mark.parametrize("first", list(Side))
@pytest.mark.parametrize("correction", ["successor first", "original first", "entered again"])
async def test_corrected_time_leaves_no_finding_and_nothing_to_fix(
    desk: FrontDesk, first: Side, correction: str
) -> None:
    refs = {side: await desk.book(side, 11 if side is Side.EMIAS else 10) for side in (first, first.other)}
    await desk.expire_grace_period()
    for comparison in await desk.comparisons():
        await desk.record_verdict(comparison, "emias")
    assert (await desk.server.operate("entries.corrections"))[1]["rows"]

    clinic = desk.env.emias
    original = refs[Side.EMIAS]
    is_move = correction != "entered again"
    doc = desk.doc(Side.EMIAS, "visit", policy_number=ANNA, cancel_reason=None, **slot(10))
    successor = clinic.put("visit", doc | ({"movedFrom": original} if is_move else {}))
    clinic.edit("visit", original, status="CANCELLED", **{"movedTo": successor} if is_move else {})
    if correction == "original first":
        clinic.edit("visit", successor)
    await desk.env.synchronize()
    await desk.expire_grace_period()

    assert (await desk.server.operate("entries.corrections"))[1]["rows"] == []
    findings = (await desk.server.operate("audit", kind="visit"))[1]["findings"]
    assert [finding for finding in findings if is_move or not finding["awaits_stage"]] == []


async def test_pages_lead_to_the_comparisons_that_prevent_a_cancellation(desk: FrontDesk) -> None:
    await desk.book(Side.GOSUSLUGI, comment="первый")
    await desk.book(Side.EMIAS, comment="второй")
    await desk.expire_grace_period()
    (comparison,) = await desk.comparisons()

    async def links(path: str) -> dict[str, str]:
        async with desk.server.browser("senior") as client:
            found = (await open_page(client, path)).xpath("//main//a[starts-with(@href, '/entries')]")
        return {link.text_content(): link.get("href") for link in found}

    for path in ("/stages", "/gates/visit"):
        assert await links(path) == {"Not reviewed: 1": "/entries?kind=visit"}
    await desk.record_verdict(comparison, "medmost")
    for path in ("/stages", "/gates/visit"):
        assert await links(path) == {"medmost errors: 1": "/entries?kind=visit&verdict=medmost"}
    assert (await links("/entries"))["Reviewed"] == "/entries?verdict=medmost"
    await desk.record_verdict(comparison, "emias")
    assert (await links("/entries?verdict=medmost"))["Staff errors in EMIAS: 1"] == "/entries?verdict=emias"
    assert await links("/stages") == {}
    assert (await desk.server.operate("stage.show"))[1]["visit"]["can_cancel_trial"]


async def test_blaming_medmost_asks_only_during_the_rollout(desk: FrontDesk) -> None:
    await desk.book(Side.GOSUSLUGI, comment="первый")
    await desk.book(Side.EMIAS, comment="второй")
    await desk.expire_grace_period()
    (comparison,) = await desk.comparisons()

    async def asking() -> list[str]:
        requests = [JudgeEntries([comparison.id], verdict) for verdict in ("medmost", "emias")]
        found = await effects(desk.server.app, requests)
        return [request.verdict for request, effect in zip(requests, found, strict=True) if effect.asks]

    assert await asking() == []
    await desk.env.database.write(lambda tx: stages.set_stage(tx, "visit", "roll-out:1"))
    assert await asking() == ["medmost"]
