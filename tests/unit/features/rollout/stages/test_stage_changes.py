"""Tests for canceling a trial, changing several kinds at once and the texts of the criteria."""

import re
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path

import pytest
from msgspec.structs import force_setattr, replace

from medmost.config.settings import GateSettings
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.domain.rollout.criteria import Condition
from medmost.domain.rollout.stages import stages_of, trial_of
from medmost.features.rollout.stages import service, transitions
from medmost.features.rollout.stages.gate import format_condition, start_round
from medmost.features.rollout.stages.schemas import ApproveStage, SetStage, ShowStages
from medmost.store.controls import safety_stops, trials
from medmost.store.history import journal
from support.console.server import console_env
from support.memory.double_entry import Clerks, clerks
from support.memory.samples import POLICY_NUMBER, iso_time


@pytest.fixture
async def team(tmp_path: Path) -> AsyncIterator[Clerks]:
    async with clerks(tmp_path, GateSettings(profile="demo", people=2)) as users:
        yield users


async def run(team: Clerks, transition, **arguments):
    return await team.env.database.write(
        lambda tx: transition(tx, team.env.context, team.settings, **arguments)
    )


async def approve(team: Clerks, kind: str = "policy", actor: str = "boris") -> str:
    return (await team.approve(kind, actor))[kind]


async def move(team: Clerks, *stages: str, kind: str = "policy") -> None:
    """Go through these stages. Naming the current trial stage restarts the trial."""
    for stage in stages:
        if stage == trial_of(kind) == (await team.gate(kind)).stage:
            await team.restart(kind)
        elif "proposed" in await team.stage(kind, stage):
            await approve(team, kind)
        assert (await team.gate(kind)).stage == stage


async def allowed_stages(team: Clerks) -> list[str]:
    allowed: list[str] = []
    for stage in stages_of("policy"):
        with suppress(Fatal):
            await run(team, transitions.plan_change, kind="policy", stage_name=stage, actor="anna")
            allowed.append(stage)
    return allowed


async def cancel(team: Clerks, kind: str = "policy") -> str:
    await team.apply(
        lambda tx: transitions.plan_cancellation(tx, team.settings, kind=kind, actor="anna"), "anna"
    )
    with pytest.raises(Fatal, match="MM-STAGE-SAME"):
        await approve(team, kind, "anna")
    return await approve(team, kind)


async def edit_trial(team: Clerks, **values) -> None:
    await team.env.database.write(
        lambda tx: trials.save(tx, replace(trials.all_trials(tx)["policy"], **values))
    )


async def enter_difference(team: Clerks) -> None:
    team.enter(Side.GOSUSLUGI, "policy", sex="male")
    team.enter(Side.EMIAS, "policy", sex="female")
    await team.read()
    await team.expire_grace_period()


@pytest.mark.parametrize("previous", ["stopped", "observe", "roll-out:5", "full"])
async def test_cancellation_restores_the_stage_and_its_transitions(team: Clerks, previous: str) -> None:
    await move(team, previous, "double-entry", "double-entry")
    await edit_trial(team, mapping="outdated")
    assert await run(team, transitions.start_needed_rounds) == ["policy"]
    assert await cancel(team) == previous
    await move(team, "full")


async def test_return_to_the_previous_stage_cancels_the_trial(team: Clerks) -> None:
    await move(team, "double-entry")
    with pytest.raises(Fatal, match=r"roll-out:1; .* medmost stage cancel policy"):
        await move(team, "full")
    await move(team, "observe", "full", "double-entry")
    with pytest.raises(Fatal, match="MM-GATE-SHUT"):
        await move(team, "roll-out:1")
    await move(team, "full")
    assert (await team.gate("policy")).trial is None


@pytest.mark.parametrize("previous", ["full", "observe"])
async def test_first_trial_of_an_earlier_release_can_be_canceled(team: Clerks, previous: str) -> None:
    await move(team, previous, "double-entry")
    await move(team, "stopped", "double-entry", kind="visit")
    await team.env.database.write(lambda tx: tx.execute("DELETE FROM setting WHERE name LIKE 'trial.%'"))
    assert await cancel(team) == previous


async def test_cancellation_releases_no_safety_stop(team: Clerks) -> None:
    await move(team, "full", "shadow", kind="result")
    await team.env.database.write(
        lambda tx: safety_stops.hold(tx, "MM-BRAKE-DELETES", system="emias", kind="result", at=0)
    )
    assert await cancel(team, "result") == "full"
    assert len(await team.env.database.read(safety_stops.active)) == 1


async def test_difference_blocks_the_approval_until_it_is_attributed_to_staff(team: Clerks) -> None:
    await move(team, "full", "double-entry")
    await team.stage("policy", "full")
    await enter_difference(team)
    with pytest.raises(Fatal, match="unreviewed differences: 1"):
        await approve(team)
    await team.record_verdict((await team.comparisons())[0], "emias")
    assert await approve(team) == "full"
    await move(team, "double-entry")
    assert (await team.gate("policy")).trial.compared == 0


@pytest.mark.parametrize("is_never_event", [True, False])
async def test_restart_does_not_hide_an_error(team: Clerks, is_never_event: bool) -> None:
    await move(team, "full", "double-entry")
    if is_never_event:
        await edit_trial(team, never=1)
    else:
        await enter_difference(team)
        await team.record_verdict((await team.comparisons())[0], "medmost")
    for detour in ([], ["double-entry"], ["observe", "double-entry"]):
        await move(team, *detour)
        with pytest.raises(Fatal, match="errors by medmost: 1"):
            await cancel(team)
        with pytest.raises(Fatal, match="MM-GATE-STEP"):
            await move(team, "full")


async def test_automatic_return_is_never_lifted(team: Clerks) -> None:
    await move(team, "full", "double-entry")
    await edit_trial(team, reached=1, never=1)
    await move(team, "roll-out:1")
    with pytest.raises(Fatal, match="only before its rollout"):
        await cancel(team)
    assert await run(team, transitions.roll_back) == {"policy": "never"}
    for detour in ([], ["double-entry"], ["observe"]):
        await move(team, *detour)
        with pytest.raises(Fatal, match="MM-STAGE-CANCEL"):
            await cancel(team)
    await move(team, "double-entry", "observe")
    without_writes = ["stopped", "observe", "double-entry"]
    assert await allowed_stages(team) == without_writes
    assert await cancel(team) == "observe"
    assert await allowed_stages(team) == without_writes
    with pytest.raises(Fatal, match="MM-STAGE-CANCEL"):
        await cancel(team)


async def test_cancellation_discards_the_unreviewed_sample(team: Clerks) -> None:
    await move(team, "shadow", kind="organization")
    team.enter(Side.EMIAS, "organization")
    await team.expire_grace_period()
    assert await team.comparisons()
    await cancel(team, "organization")
    assert not await team.comparisons()


async def test_past_visits_are_searched_until_the_entries_of_the_trial_are_read(team: Clerks) -> None:
    env = team.env
    now = env.context.clock.now() // 60 * 60

    def enter_visit(side: Side, days_ago: int) -> None:
        start = now - days_ago * 86400
        team.enter(
            side, "visit", status="fulfilled", starts_at=iso_time(start), ends_at=iso_time(start + 600)
        )

    await env.link(POLICY_NUMBER)
    await move(team, "full", "double-entry", kind="visit")
    enter_visit(Side.EMIAS, 30)
    await team.read()
    await cancel(team, "visit")
    await team.read()
    enter_visit(Side.GOSUSLUGI, 30)
    await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
    assert (len(env.gosuslugi.refs("visit")), env.gosuslugi.calls["find"]) == (1, 1)
    await team.expire_grace_period()
    enter_visit(Side.EMIAS, 31)
    await env.synchronize()
    assert (len(env.gosuslugi.refs("visit")), env.gosuslugi.calls["find"]) == (2, 1)


async def test_several_kinds_change_together_or_not_at_all(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, env.browser("senior") as senior:
        force_setattr(env.app.config.gate, "people", 2)

        async def stages() -> set[str]:
            return {kind.stage for kind in (await service.show_stages(env.app, ShowStages())).values()}

        async def submit(path: str, *form: tuple[str, str]) -> str:
            headers = {"X-CSRF-Token": senior.csrf_token, "Accept": "text/html"}
            seen = re.findall(
                r'name="seen" value="([^"]+)"', (await senior.request("GET", "/stages"))[1].decode()
            )
            data = [*form, ("seen", " ".join(seen))]
            async with senior.session.post(path, data=data, headers=headers) as response:
                return await response.text()

        await senior.request("PUT", "/api/v1/stages/all", {"stage": "observe"})
        for selection in ("result,policy", "result,unknown", "result,"):
            with pytest.raises(Fatal):
                await service.set_stage(env.app, SetStage(selection, "shadow", actor="anna"))
        assert await stages() == {"observe"}
        page = await submit("/stages", ("kind", "result"), ("kind", "slot"), ("stage", "shadow"))
        assert 'action="/stages/slot/cancel"' in page
        await submit("/stages/slot/cancel")
        await senior.request("POST", "/api/v1/stages/result/cancel")
        assert await stages() == {"observe", "shadow"}
        await service.approve_stage(env.app, ApproveStage("all", actor="anna"))
        proposal = await service.set_stage(env.app, SetStage("all", "full", actor="anna"))
        assert await stages() == {"observe"}
        await submit(f"/stages/{proposal['next'].split()[-1]}/approve")
        assert await stages() == {"full"}


@pytest.mark.parametrize(
    ("name", "threshold", "present", "text"),
    [
        ("duration", 28, 0.000414, "days since the trial started: 0 of 28"),
        ("duration", 28, 27.999, "days since the trial started: 27.9 of 28"),
        ("fields", 1e-5, 3.68e-5, "upper bound of the field's error rate: 0.0000368 (at most 0.00001)"),
        ("never", 0, 1, "critical errors (wrong patient, duplicate or lost record): 1 (at most 0)"),
    ],
)
def test_criteria_use_plain_numbers(name, threshold: float, present: float, text: str) -> None:
    assert format_condition(Condition(name, "", threshold, present, holds=False)).en == text


async def return_as_release_0_8(team: Clerks, stage: str, **details: object) -> None:
    """Store the journal entry and the round of an automatic return from `stage`."""

    def write(tx, context, settings):
        entry = {"act": "stage.back", "kind": "policy", "stage": "double-entry", "from": stage}
        journal.append(tx, context.writer, context.clock.now(), entry | {"why": "fidelity"} | details, [])
        start_round(tx, context, settings, "policy", "medmost")

    await run(team, write)


@pytest.mark.parametrize("restarts", [0, 1])
async def test_return_for_unreviewed_differences_can_be_canceled(team: Clerks, restarts: int) -> None:
    await move(team, "double-entry")
    await enter_difference(team)
    await return_as_release_0_8(team, "roll-out:5")
    await move(team, *["double-entry"] * restarts)
    (difference,) = await team.comparisons()
    for verdict in ("medmost", "emias"):
        with pytest.raises(Fatal, match="MM-STAGE-CANCEL"):
            await cancel(team)
        await team.record_verdict(difference, verdict)
    assert await cancel(team) == "roll-out:5"
    with pytest.raises(Fatal, match="MM-GATE-SHUT"):
        await team.stage("policy", "roll-out:25")
    with pytest.raises(Fatal, match="MM-STAGE-CANCEL"):
        await cancel(team)


@pytest.mark.parametrize("details", [{"why": "never"}, {"confirmed": True}])
async def test_confirmed_return_in_any_round_prevents_the_cancellation(team: Clerks, details) -> None:
    await move(team, "double-entry")
    await return_as_release_0_8(team, "full", **details)
    await return_as_release_0_8(team, "roll-out:1")
    with pytest.raises(Fatal, match="MM-STAGE-CANCEL"):
        await cancel(team)
