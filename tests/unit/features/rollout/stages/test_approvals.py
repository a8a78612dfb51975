"""An approval applies to the proposal that the approver saw, and an unchanged setting changes nothing."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from medmost.config.settings import GateSettings
from medmost.domain.errors import Fatal
from medmost.features.rollout.stages.schemas import SetStage
from medmost.handlers import effects
from medmost.store.controls import safety_stops, trials
from support.console.server import ConsoleEnv, console_env


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path, gate=GateSettings(profile="demo", people=2)) as console:
        yield console


async def test_unchanged_stage_keeps_the_trial_and_the_safety_stop(env: ConsoleEnv) -> None:
    database = env.backend.database
    await env.operate("stage.set", kind="policy", stage="double-entry")
    await database.write(
        lambda tx: safety_stops.hold(tx, "MM-BRAKE-CHANGES", system="emias", kind="policy", at=0)
    )
    before = await database.read(trials.all_trials)
    assert (await env.operate("stage.set", kind="policy", stage="double-entry"))[1] == {
        "policy": "double-entry"
    }
    assert await database.read(trials.all_trials) == before
    await env.operate("stage.restart", kind="all")
    assert (await database.read(trials.all_trials))["policy"].round == before["policy"].round + 1
    assert await database.read(safety_stops.active)
    with pytest.raises(Fatal, match="no trial to restart"):
        await env.operate("stage.restart", kind="result")


@pytest.mark.parametrize("stage", ["stopped", "observe"])
async def test_leaving_a_trial_asks(env: ConsoleEnv, stage: str) -> None:
    leave = SetStage("policy", stage)
    await env.operate("stage.set", kind="policy", stage="double-entry")
    (effect,) = await effects(env.app, [leave])
    assert effect
    assert ["interrupts the trial" in loss.text.en for loss in effect.losses] == [True]
    await env.operate("stage.set", kind="policy", stage="stopped" if stage == "observe" else "observe")
    (effect,) = await effects(env.app, [leave])
    assert effect
    assert not effect.asks


async def test_api_approves_only_the_stages_with_these_ids(env: ConsoleEnv) -> None:
    async def propose(kinds: str, stage: str) -> str:
        await env.operate("stage.set", kind=kinds, stage=stage)
        _, states = await env.operate("stage.show")
        return " ".join(states[kind]["proposal_id"] for kind in ("policy", "result"))

    await env.operate("stage.set", kind="policy,result", stage="observe")
    outdated = await propose("policy,result", "roll-out:1")
    current = await propose("result", "full")
    async with env.browser("senior") as senior:
        path = "/api/v1/stages/all/approve"
        assert (await senior.request("POST", path, {"seen": outdated}))[0] == 409
        approved = await senior.request("POST", path, {"seen": current})
        await env.operate("stage.set", kind="policy", stage="full")
        assert await senior.request("POST", path) == (200, {"policy": "full"})
    assert approved == (200, {"policy": "roll-out:1", "result": "full"})


async def test_current_stage_withdraws_the_proposal(env: ConsoleEnv) -> None:
    for stage in ("observe", "full", "observe"):
        await env.operate("stage.set", kind="policy", stage=stage)
    assert not await env.backend.database.read(trials.proposals)


async def test_api_approves_only_the_mapping_with_this_id(env: ConsoleEnv) -> None:
    ids = []
    for name in ("tel", "fax"):
        await env.operate("mapping.amend", kind="policy", field="phone", side="emias", value=name)
        ids.append((await env.operate("mapping.diff"))[1][0]["proposal_id"])
    async with env.browser("senior") as senior:
        responses = [await senior.request("POST", "/api/v1/mappings/changes", {"seen": id_}) for id_ in ids]
    assert [status for status, _ in responses] == [409, 200]
    assert responses[1][1] == {"applied": ["policy"]}


async def test_api_approves_only_the_connection_with_this_id(env: ConsoleEnv) -> None:
    ids = []
    for user in ("anna", "boris"):
        await env.operate("clinics.disconnect", clinics=["others"])
        await env.operate("clinics.connect", clinics=["others"], actor=user)
        ids.append((await env.operate("clinics.proposals"))[1][0]["id"])
    async with env.browser("senior") as senior:
        for id_, status in zip(ids, (409, 200), strict=True):
            body = {"clinics": ["others"], "seen": id_}
            assert (await senior.request("POST", "/api/v1/clinics/connect", body))[0] == status
    assert (await env.operate("clinics.proposals"))[1] == []


async def test_outdated_page_extends_a_pause_but_never_shortens_it(env: ConsoleEnv) -> None:
    await env.operate("pause", paused=True, kind="policy", minutes=60, reason="first")
    async with env.browser("senior") as senior:
        for minutes, reason in (("30", "first"), ("120", "120"), ("", "endless"), ("240", "endless")):
            form = {"act": "pause", "minutes": minutes, "reason": minutes or "endless"}
            await senior.request("POST", "/stages/policy/pause", data=form)
            assert (await env.operate("stage.show"))[1]["policy"]["pause"]["reason"] == reason
