"""Tests for rollout gates: promotion criteria, approval by users, and automatic rollback after errors."""

from functools import partial
from pathlib import Path
from typing import Any

import orjson
import pytest
from msgspec.structs import replace

from medmost.config.settings import GateSettings
from medmost.domain.errors import Fatal
from medmost.domain.record import Observation, Side
from medmost.domain.rollout.stages import Stage
from medmost.features.rollout.double_entry.service import needed
from medmost.features.rollout.stages import monitor, transitions
from medmost.store.controls import stages as kind_stages
from medmost.store.history import events as event_log
from medmost.store.history import journal
from medmost.systems.contract import Write
from support.e2e.clerks import FAULTY_MAPPING
from support.memory.double_entry import DEMO, Clerks, clerks

pytestmark = pytest.mark.slow

TWO_APPROVERS = GateSettings(profile="demo", people=2, patience=0)
REQUIRED_MATCHES = 50
"""The number of error-free comparisons that opens the gate of the `demo` profile."""


async def enter_policies(team: Clerks, count: int, first: int = 0) -> None:
    for number in range(first, first + count):
        for side in (Side.GOSUSLUGI, Side.EMIAS):
            team.enter(side, "policy", policy_number=f"77564108341{number:05}", snils=None)
    await team.read()


async def pass_trial(team: Clerks, stage: str = "roll-out:1") -> None:
    """Complete a successful trial for policies and promote them to `stage`."""
    await team.stage("policy", "double-entry")
    await enter_policies(team, REQUIRED_MATCHES)
    await team.record_audit("policy")
    await team.stage("policy", stage)


async def current_stage(team: Clerks, kind: str = "policy") -> str:
    return (await team.env.database.read(kind_stages.stages))[kind][0]


async def journal_entries(team: Clerks) -> list[dict[str, Any]]:
    """Return the journal entries, oldest first."""
    rows = await team.env.database.read(lambda tx: journal.newest(tx, limit=500))
    return sorted(map(orjson.loads, rows), key=lambda entry: int(entry["seq"]))


async def test_gate_opens_after_enough_matching_entries(tmp_path: Path) -> None:
    async with clerks(tmp_path) as team:
        await team.stage("policy", "double-entry")
        await enter_policies(team, REQUIRED_MATCHES - 1)
        await team.record_audit("policy")
        gate = await team.gate("policy")
        assert [condition.name for condition in gate.conditions if not condition.holds] == ["fidelity"]
        with pytest.raises(Fatal, match="MM-GATE-SHUT"):
            await team.stage("policy", "roll-out:1")
        await enter_policies(team, 1, first=REQUIRED_MATCHES)
        with pytest.raises(Fatal, match="MM-GATE-STEP"):
            await team.stage("policy", "full")
        assert (await team.gate("policy")).open
        assert await team.stage("policy", "roll-out:1") == {"policy": "roll-out:1"}


async def test_thresholds_are_journaled_before_trial_starts(tmp_path: Path) -> None:
    async with clerks(tmp_path) as team:
        await team.stage("policy", "double-entry")
        entries = [
            entry for entry in await journal_entries(team) if entry["act"] in ("gate.written", "stage.set")
        ]
        assert [entry["act"] for entry in entries] == ["gate.written", "stage.set"]
        assert entries[0]["gate"] == entries[1]["gate"] == (await team.gate("policy")).trial.gate
        team.settings = GateSettings(profile="demo", thresholds={"evidence": 2})
        gate = await team.gate("policy")
        assert gate.trial.settings_changed
        assert (
            next(condition.threshold for condition in gate.conditions if condition.name == "fidelity") == 10
        )


async def test_promotion_requires_second_user(tmp_path: Path) -> None:
    async with clerks(tmp_path, TWO_APPROVERS) as team:
        approve = partial(team.approve, "policy")
        with pytest.raises(Fatal, match="MM-STAGE-NONE"):
            await approve("boris")
        assert (await team.stage("policy", "full", "anna"))["proposed"] == "full"
        assert await current_stage(team) == "observe"
        with pytest.raises(Fatal, match="MM-STAGE-SAME"):
            await approve("anna")
        assert await approve("boris") == {"policy": "full"}
        assert await current_stage(team) == "full"
        # Returning to an earlier stage requires no approval.
        assert await team.stage("policy", "observe", "anna") == {"policy": "observe"}


async def test_incorrect_mapping_blocks_promotion(tmp_path: Path) -> None:
    kinds = tmp_path / "kinds"
    kinds.mkdir()
    (kinds / "policy.yaml").write_text(FAULTY_MAPPING)
    async with clerks(tmp_path, overlay=kinds) as team:
        await team.stage("policy", "double-entry")
        await enter_policies(team, REQUIRED_MATCHES)
        await team.expire_grace_period()
        assert {comparison.differing for comparison in await team.comparisons()} == {("sex",)}
        assert (await team.gate("policy")).trial.ours == REQUIRED_MATCHES
        systems = team.env.systems
    async with clerks(tmp_path, systems=systems) as team:  # restart with the correct mapping
        await team.env.database.write(lambda tx: kind_stages.set_stage(tx, "policy", "double-entry"))
        await team.env.database.write(lambda tx: transitions.start_needed_rounds(tx, team.env.context, DEMO))
        await enter_policies(team, REQUIRED_MATCHES, first=100)
        await team.record_audit("policy")
        assert (await team.gate("policy")).open


async def test_kind_with_errors_is_rolled_back_automatically(tmp_path: Path) -> None:
    async with clerks(tmp_path) as team:
        await pass_trial(team)
        for number in range(200, 203):
            team.enter(Side.GOSUSLUGI, "policy", policy_number=f"77564108341{number:05}", snils=None)
            team.enter(
                Side.EMIAS, "policy", policy_number=f"77564108341{number:05}", snils=None, sex="female"
            )
        await team.read()
        await team.expire_grace_period()
        await team.trials.check()
        assert await current_stage(team) == "roll-out:1"
        assert not (await team.gate("policy")).open
        for comparison in await team.comparisons():
            await team.record_verdict(comparison, "medmost")
        await team.trials.check()
        assert await current_stage(team) == "double-entry"
        (rollback,) = [entry for entry in await journal_entries(team) if entry["act"] == "stage.back"]
        assert (rollback["from"], rollback["why"]) == ("roll-out:1", "fidelity")
        assert rollback["confirmed"]
        events = await team.env.database.read(lambda tx: event_log.events_after(tx, 0))
        assert [event[2:] for event in events if event[2] == "brake"] == [
            ("brake", "", "policy", "MM-GATE-BACK")
        ]
        assert (await team.gate("policy")).trial.compared == 0


async def test_other_patient_in_response_triggers_rollback(tmp_path: Path) -> None:
    """A single write that returns another patient's record causes a rollback, regardless of past results."""
    async with clerks(tmp_path) as team:
        await pass_trial(team)
        for stage in ("roll-out:5", "roll-out:25", "roll-out:100"):
            await team.stage("policy", stage)
        await team.trials.check()
        assert await current_stage(team) == "roll-out:100"
        original_write = team.env.gosuslugi.write

        async def mixed_up_write(write: Write) -> Any:
            observation = await original_write(write)
            assert isinstance(observation, Observation)
            other = team.doc(
                Side.GOSUSLUGI,
                "policy",
                last_name="Другова",
                first_name="Вера",
                birth_date="1951-01-02",
                snils=None,
            )
            return replace(observation, doc={**(observation.doc or {}), **other})

        team.env.gosuslugi.write = mixed_up_write  # type: ignore[method-assign]  # inject a wrong response
        team.enter(Side.EMIAS, "policy", policy_number="7756410834100777", snils=None)
        await team.env.synchronize()
        await team.trials.check()
        assert await current_stage(team) == "double-entry"
        (rollback,) = [entry for entry in await journal_entries(team) if entry["act"] == "stage.back"]
        assert (rollback["from"], rollback["why"]) == ("roll-out:100", "never")


async def test_only_rollout_percentage_is_written(tmp_path: Path) -> None:
    async with clerks(tmp_path) as team:
        await pass_trial(team)
        await team.stage("policy", "roll-out:5")
        await team.stage("policy", "roll-out:25")
        for number in range(300, 400):
            team.enter(Side.EMIAS, "policy", policy_number=f"77564108341{number:05}", snils=None)
        await team.env.synchronize()
        written = len(team.env.gosuslugi.refs("policy")) - REQUIRED_MATCHES
        context = team.env.context
        numbers = [f"77564108341{number:05}" for number in range(300, 400)]
        results = [
            await team.env.database.read(partial(needed, context=context, policy_number=policy_number))
            for policy_number in numbers
        ]
        assert [result["policy"] for result in results].count("once") == written
        assert 10 < written < 45
        assert len(await team.comparisons("waiting")) == 100 - written


async def test_own_writes_do_not_count_as_comparisons(tmp_path: Path) -> None:
    async with clerks(tmp_path) as team:
        await pass_trial(team)
        for stage in ("roll-out:5", "roll-out:25"):
            await team.stage("policy", stage)
        team.enter(Side.EMIAS, "policy", policy_number="7756410834100301", snils=None)
        await team.read()
        assert len(await team.comparisons("waiting")) == 1
        for stage in ("roll-out:100", "full"):
            await team.stage("policy", stage)
        await team.env.synchronize()
        await team.expire_grace_period()
        assert len(team.env.gosuslugi.refs("policy")) == REQUIRED_MATCHES + 1
        assert (await team.gate("policy")).trial.compared == REQUIRED_MATCHES


async def test_stages_progress_from_double_entry_to_full() -> None:
    stages = ["double-entry"]
    while (next_stage := Stage(stages[-1]).next_stage) is not None:
        stages.append(next_stage)
    assert stages == ["double-entry", "roll-out:1", "roll-out:5", "roll-out:25", "roll-out:100", "full"]


async def test_shadow_stage_requests_review_of_a_sample(tmp_path: Path) -> None:
    async with clerks(tmp_path, GateSettings(profile="demo", people=1, sample=9, patience=0)) as team:
        await team.stage("organization", "shadow")
        for number in range(40):
            team.enter(Side.EMIAS, "organization", oid=f"1.2.643.5.1.13.13.12.2.77.{number}", parent_oid=None)
        await team.read()
        await team.trials.check()
        sample = await team.comparisons()
        assert len(sample) == 9
        assert team.env.gosuslugi.written() == []
        for comparison in sample:
            await team.record_verdict(comparison, "right")
        await team.record_audit("organization")
        assert (await team.gate("organization")).open
        await team.env.database.read(
            lambda tx: monitor.writes_due_for_sampling(tx, team.env.context, team.settings)
        )
