"""The gate permits, people open, and a kind that errs goes back by itself."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Any

import orjson
import pytest
from msgspec.structs import replace

from medmost.config.settings import Gate
from medmost.domain.errors import Fatal
from medmost.domain.record import Observation
from medmost.domain.stages import Stage
from medmost.features.double_entry.scope import needed
from medmost.features.stages import monitor, transitions
from medmost.store.controls import stages as kind_stages
from medmost.store.history import events as event_log
from medmost.store.history import journal
from medmost.systems.contract import Write
from support.e2e.clerks import MISTAKEN
from support.memory.double_entry import DEMO, Clerks, E, G, clerks

TWO = Gate(profile="demo", people=2, patience=0)
CLEAN = 50
"""Comparisons without a mistake that open the demo gate."""


async def entered(people: Clerks, many: int, first: int = 0) -> None:
    for number in range(first, first + many):
        for side in (G, E):
            people.enter(side, "policy", policy_number=f"77564108341{number:05}", snils=None)
    await people.read()


async def opened(people: Clerks, stage: str = "roll-out:1") -> None:
    """A policy trial that went well, and the first share."""
    await people.stage("policy", "double-entry")
    await entered(people, CLEAN)
    await people.audited("policy")
    await people.stage("policy", stage)


async def stage_of(people: Clerks, kind: str = "policy") -> str:
    return (await people.here.database.read(kind_stages.stages))[kind][0]


async def acts(people: Clerks) -> list[dict[str, Any]]:
    """The journal, oldest first."""
    told = await people.here.database.read(lambda tx: journal.newest(tx, limit=500))
    return sorted(map(orjson.loads, told), key=lambda one: int(one["seq"]))


async def test_enough_clean_entries_open_it(tmp_path: Path) -> None:
    async with clerks(tmp_path) as people:
        await people.stage("policy", "double-entry")
        await entered(people, CLEAN - 1)
        await people.audited("policy")
        gate = await people.gate("policy")
        assert [one.name for one in gate.conditions if not one.holds] == ["fidelity"]
        with pytest.raises(Fatal, match="MM-GATE-SHUT"):
            await people.stage("policy", "roll-out:1")
        await entered(people, 1, first=CLEAN)
        with pytest.raises(Fatal, match="MM-GATE-STEP"):
            await people.stage("policy", "full")
        assert (await people.gate("policy")).open
        assert await people.stage("policy", "roll-out:1") == {"policy": "roll-out:1"}


async def test_its_thresholds_are_in_the_journal_first(tmp_path: Path) -> None:
    async with clerks(tmp_path) as people:
        await people.stage("policy", "double-entry")
        begun = [one for one in await acts(people) if one["act"] in ("gate.written", "stage.set")]
        assert [one["act"] for one in begun] == ["gate.written", "stage.set"]
        assert begun[0]["gate"] == begun[1]["gate"] == (await people.gate("policy")).trial.gate
        people.settings = Gate(profile="demo", thresholds={"evidence": 2})
        gate = await people.gate("policy")
        assert gate.trial.settings_changed
        assert next(one.threshold for one in gate.conditions if one.name == "fidelity") == 10


async def test_a_second_person_opens(tmp_path: Path) -> None:
    async with clerks(tmp_path, TWO) as people:
        here, settings = people.here, people.settings

        async def approve(actor: str) -> Any:
            return await here.database.write(
                lambda tx: transitions.approve(tx, here.context, settings, "policy", actor)
            )

        with pytest.raises(Fatal, match="MM-STAGE-NONE"):
            await approve("boris")
        assert (await people.stage("policy", "full", "anna"))["proposed"] == "full"
        assert await stage_of(people) == "observe"
        with pytest.raises(Fatal, match="MM-STAGE-SAME"):
            await approve("anna")
        assert await approve("boris") == {"policy": "full"}
        assert await stage_of(people) == "full"
        # going back needs nobody
        assert await people.stage("policy", "observe", "anna") == {"policy": "observe"}


async def test_a_mistaken_mapping_keeps_it_shut(tmp_path: Path) -> None:
    kinds = tmp_path / "kinds"
    kinds.mkdir()
    (kinds / "policy.yaml").write_text(MISTAKEN)
    async with clerks(tmp_path, overlay=kinds) as people:
        await people.stage("policy", "double-entry")
        await entered(people, CLEAN)
        await people.over()
        assert {one.differing for one in await people.found()} == {("sex",)}
        assert (await people.gate("policy")).trial.ours == CLEAN
        systems = people.here.systems
    async with clerks(tmp_path, systems=systems) as people:  # the mapping is mended, and medmost starts again
        await people.here.database.write(lambda tx: kind_stages.set_stage(tx, "policy", "double-entry"))
        await people.here.database.write(lambda tx: transitions.renew(tx, people.here.context, DEMO))
        await entered(people, CLEAN, first=100)
        await people.audited("policy")
        assert (await people.gate("policy")).open


async def test_a_kind_that_errs_goes_back_by_itself(tmp_path: Path) -> None:
    async with clerks(tmp_path) as people:
        await opened(people)
        for number in range(200, 203):
            people.enter(G, "policy", policy_number=f"77564108341{number:05}", snils=None)
            people.enter(E, "policy", policy_number=f"77564108341{number:05}", snils=None, sex="female")
        await people.read()
        await people.over()
        await people.trials.look()
        assert await stage_of(people) == "double-entry"
        (back,) = [one for one in await acts(people) if one["act"] == "stage.back"]
        assert (back["from"], back["why"]) == ("roll-out:1", "fidelity")
        events = await people.here.database.read(lambda tx: event_log.events_after(tx, 0))
        assert [event[2:] for event in events if event[2] == "brake"] == [
            ("brake", "", "policy", "MM-GATE-BACK")
        ]
        assert (await people.gate("policy")).trial.compared == 0


async def test_another_patient_in_an_answer_sends_it_back(tmp_path: Path) -> None:
    """A write of ours that met somebody else's record: no evidence outweighs that."""
    async with clerks(tmp_path) as people:
        await opened(people)
        for stage in ("roll-out:5", "roll-out:25", "roll-out:100"):
            await people.stage("policy", stage)
        await people.trials.look()
        assert await stage_of(people) == "roll-out:100"
        plain = people.here.gosuslugi.write

        async def crossed(write: Write) -> Any:
            told = await plain(write)
            assert isinstance(told, Observation)
            other = people.doc(
                G, "policy", last_name="Другова", first_name="Вера", birth_date="1951-01-02", snils=None
            )
            return replace(told, doc={**(told.doc or {}), **other})

        people.here.gosuslugi.write = crossed  # type: ignore[method-assign]  # the same call, answered wrongly
        people.enter(E, "policy", policy_number="7756410834100777", snils=None)
        await people.here.settles()
        await people.trials.look()
        assert await stage_of(people) == "double-entry"
        (back,) = [one for one in await acts(people) if one["act"] == "stage.back"]
        assert (back["from"], back["why"]) == ("roll-out:100", "never")


async def test_only_the_share_is_written(tmp_path: Path) -> None:
    async with clerks(tmp_path) as people:
        await opened(people)
        await people.stage("policy", "roll-out:5")
        await people.stage("policy", "roll-out:25")
        for number in range(300, 400):
            people.enter(E, "policy", policy_number=f"77564108341{number:05}", snils=None)
        await people.here.settles()
        written = len(people.here.gosuslugi.refs("policy")) - CLEAN
        context, numbers = people.here.context, [f"77564108341{number:05}" for number in range(300, 400)]
        told = [
            await people.here.database.read(partial(needed, context=context, policy_number=one))
            for one in numbers
        ]
        assert [one["policy"] for one in told].count("once") == written
        assert 10 < written < 45
        assert len(await people.found("waiting")) == 100 - written


async def test_what_medmost_wrote_itself_proves_nothing(tmp_path: Path) -> None:
    async with clerks(tmp_path) as people:
        await opened(people)
        for stage in ("roll-out:5", "roll-out:25"):
            await people.stage("policy", stage)
        people.enter(E, "policy", policy_number="7756410834100301", snils=None)
        await people.read()
        assert len(await people.found("waiting")) == 1
        for stage in ("roll-out:100", "full"):
            await people.stage("policy", stage)
        await people.here.settles()
        await people.over()
        assert len(people.here.gosuslugi.refs("policy")) == CLEAN + 1
        assert (await people.gate("policy")).trial.compared == CLEAN


async def test_steps_lead_from_trial_to_full() -> None:
    stages = ["double-entry"]
    while (further := Stage(stages[-1]).next_stage) is not None:
        stages.append(further)
    assert stages == ["double-entry", "roll-out:1", "roll-out:5", "roll-out:25", "roll-out:100", "full"]


async def test_shadow_asks_about_a_sample(tmp_path: Path) -> None:
    async with clerks(tmp_path, Gate(profile="demo", people=1, sample=9, patience=0)) as people:
        await people.stage("organization", "shadow")
        for number in range(40):
            people.enter(E, "organization", oid=f"1.2.643.5.1.13.13.12.2.77.{number}", parent_oid=None)
        await people.read()
        await people.trials.look()
        asked = await people.found()
        assert len(asked) == 9
        assert people.here.gosuslugi.written() == []
        for one in asked:
            await people.judge(one, "right")
        await people.audited("organization")
        assert (await people.gate("organization")).open
        await people.here.database.read(lambda tx: monitor.due(tx, people.here.context, people.settings))
