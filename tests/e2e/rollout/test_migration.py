"""Migration: what a plan says is what happens, what is killed goes on, and somebody signs for it."""

from __future__ import annotations

import random
from datetime import datetime
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

import pytest

from medmost.domain.record import Side
from medmost.features.runs.migration.dry_run import Plan, plan_migration, value_shape
from medmost.features.runs.migration.report import write_plan
from medmost.systems.error_mapping import limited, lost
from support.e2e.acting import policies_at_both
from support.e2e.migrating import migrate
from support.e2e.processes import Systems, command, stand
from support.memory.app import Town, town

TODAY = datetime.now(ZoneInfo("Europe/Moscow")).date()


async def planned(here: Town) -> Plan:
    kinds = list(here.context.mappings)
    return await plan_migration(here.context, here.database, here.systems, kinds, lambda *_: None)


def written(here: Town) -> dict[tuple[str, str, str], int]:
    """(system, kind, operation) -> how often medmost wrote."""
    counts: dict[tuple[str, str, str], int] = {}
    for side, system in here.systems.items():
        for one in system.written():
            name = (side.value, one.kind, one.op)
            counts[name] = counts.get(name, 0) + 1
    return counts


async def test_a_plan_is_what_then_happens(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        world = here.inhabit(40, random.SystemRandom().randrange(10**6), TODAY)
        await here.links(*[citizen.policy_number for citizen in world.citizens if citizen.trusted])
        plan = await planned(here)
        assert written(here) == {}
        assert await here.states("policy") == {}
        foretold = {
            (group.side.value, group.kind, "create" if group.what == "create" else "put"): group.count
            for group in plan.groups
            if group.side is not None
        }
        await here.settles(1)
        done = written(here)
        # a visit on an hour that is taken is refused, and told of at the other side: nobody can foretell that
        assert {name: number for name, number in done.items() if name[1] != "visit"} == {
            name: number for name, number in foretold.items() if name[1] != "visit"
        }
        states = await here.states("policy")
        counts = plan.counts()["policy"]
        assert (counts["invalid"], counts["differ"]) == (states["invalid"], states["conflict"])
        write_plan(
            plan, tmp_path / "plan.html", {name: one.kind for name, one in here.context.mappings.items()}
        )
        page = (tmp_path / "plan.html").read_text(encoding="utf-8")
        assert not [one.policy_number for one in world.citizens if one.policy_number in page]


async def test_a_system_that_says_later_is_waited_for(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        world = here.inhabit(20, 3, TODAY)
        here.emias.page = 5

        def later() -> None:
            if left:
                left.pop()
                here.emias.meanwhile("page", later)
                raise limited(Side.EMIAS, 0.01)

        left = [1, 2]
        here.emias.meanwhile("page", later)
        passed = await here.engine.pollers[Side.EMIAS].poll_to_end("policy")
        assert (passed.error, passed.read, left) == (None, len(world.emias["policies"]), [])
        left = [*range(99)]
        here.emias.meanwhile("page", later)
        assert (await here.engine.pollers[Side.EMIAS].poll_to_end("policy")).error is not None


async def test_one_lost_call_ends_no_reading(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("medmost.sync.inbound.poll.OUTAGE_RETRY_DELAYS", (0.01, 0.01))
    async with town(tmp_path) as here:
        world = here.inhabit(20, 3, TODAY)
        here.emias.page = 5

        def fails() -> None:
            if failures:
                failures.pop()
                here.emias.meanwhile("page", fails)
                raise lost(Side.EMIAS, "timeout")

        failures = [1, 2]
        here.emias.meanwhile("page", fails)
        passed = await here.engine.pollers[Side.EMIAS].poll_to_end("policy")
        assert (passed.error, passed.read, failures) == (None, len(world.emias["policies"]), [])
        failures = [*range(99)]
        here.emias.meanwhile("page", fails)
        assert (await here.engine.pollers[Side.EMIAS].poll_to_end("policy")).error is not None
        assert len(failures) == 96


def test_a_veiled_value_tells_only_its_shape() -> None:
    told: list[Any] = [None, "Мостова", "М", True, [{"a": 1}]]
    assert [value_shape(value) for value in told] == ["–", "М… (7)", "…", "…", "[1]"]


@pytest.mark.slow
async def test_a_killed_migration_goes_on_where_it_stood(tmp_path: Path) -> None:
    seed = random.SystemRandom().randrange(10**6)
    async with stand(tmp_path, people=60, seed=seed) as systems:
        toll = await migrate(systems, kills=3, seed=seed, longest=1.5)
        assert toll.trouble == [], f"seed {seed}: {toll}"
        assert [run["state"] for run in toll.runs] == ["done"], "killed runs are resumed, not begun anew"
        (run,) = toll.runs
        assert Path(run["summary"]["backup"]).stat().st_mode & 0o777 == 0o600
        signed = await command(systems, "runs", "sign", "migration", str(run["id"]), "--by", "Иванова А. А.")
        assert signed.json()["signed_by"] == "Иванова А. А."
        again = await command(systems, "runs", "sign", "migration", str(run["id"]))
        assert (again.code, "MM-RUN-SIGN" in again.err) == (1, True)
        await what_nobody_heard_of_is_mended(systems)


async def what_nobody_heard_of_is_mended(systems: Systems) -> None:
    """People act while medmost is away: an audit finds it, a repair mends it, the next audit is level."""
    planted = {str(ref) for refs in (await systems.planted("gosuslugi"))["policies"].values()
               if isinstance(refs, list) for ref in refs}  # fmt: skip
    policies = [one for one in await policies_at_both(systems, 20) if one[1] not in planted][:3]
    for number, (_, there, here) in enumerate(policies):
        if number:
            await systems.change("emias", "policies", here, phone=f"+7999000000{number}")
        else:
            await systems.change("gosuslugi", "policies", there, Фамилия="Переименованная")
            await systems.change("emias", "policies", here, lastName="Названная")
    found = await command(systems, "audit", "--json")
    assert found.code == 1, str(found)
    plans = {one["refs"]["emias"]: one["plan"] for one in found.json()["findings"]}
    wanted = ["person conflict", "gosuslugi put phone", "gosuslugi put phone"]
    assert plans == {here: plan for (_, _, here), plan in zip(policies, wanted, strict=True)}
    for words in (("--repair",), ()):
        ran = await command(systems, "audit", "--json", *words)
        assert ran.code == 0, str(ran)
