"""Tests for migrations: accuracy of the plan, resuming after a crash, and sign-off."""

import random
from datetime import datetime
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

import pytest

from medmost.domain.record import Side
from medmost.features.reconciliation.migration.dry_run import Plan, mask_value, plan_migration
from medmost.features.reconciliation.migration.report import write_plan
from medmost.systems.error_mapping import lost_response_error, rate_limit_error
from support.e2e.migration_kills import SHORT_LEASE, migrate
from support.e2e.processes import Systems, command, medmost, simulator_process
from support.e2e.user_actions import policies_at_both
from support.memory.app import MemoryEnv, memory_env

TODAY = datetime.now(ZoneInfo("Europe/Moscow")).date()


async def make_plan(env: MemoryEnv) -> Plan:
    kinds = list(env.context.mappings)
    return await plan_migration(env.context, env.database, env.systems, kinds, lambda *_: None)


def write_counts(env: MemoryEnv) -> dict[tuple[str, str, str], int]:
    """Return the number of writes by medmost for each (system, kind, operation)."""
    counts: dict[tuple[str, str, str], int] = {}
    for side, system in env.systems.items():
        for write in system.written():
            key = (side.value, write.kind, write.op)
            counts[key] = counts.get(key, 0) + 1
    return counts


async def test_plan_matches_actual_writes(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        world = env.populate(40, random.SystemRandom().randrange(10**6), TODAY)
        await env.link(*[citizen.policy_number for citizen in world.citizens if citizen.trusted])
        plan = await make_plan(env)
        assert write_counts(env) == {}
        assert await env.states("policy") == {}
        predicted = {
            (group.side.value, group.kind, "create" if group.what == "create" else "put"): group.count
            for group in plan.groups
            if group.side is not None
        }
        await env.synchronize(1)
        actual = write_counts(env)
        # Visits are excluded. A visit in an occupied slot is rejected and the rejection is reported to the
        # other system, which a plan cannot predict.
        assert {name: number for name, number in actual.items() if name[1] != "visit"} == {
            name: number for name, number in predicted.items() if name[1] != "visit"
        }
        states = await env.states("policy")
        counts = plan.counts()["policy"]
        assert (counts["invalid"], counts["differ"]) == (states["invalid"], states["conflict"])
        write_plan(
            plan,
            tmp_path / "plan.html",
            {name: mapping.kind for name, mapping in env.context.mappings.items()},
        )
        page = (tmp_path / "plan.html").read_text(encoding="utf-8")
        assert not [citizen.policy_number for citizen in world.citizens if citizen.policy_number in page]


async def test_polling_waits_for_rate_limit(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        world = env.populate(20, 3, TODAY)
        env.emias.page = 5

        def rate_limit() -> None:
            if rejections:
                rejections.pop()
                env.emias.before_call("page", rate_limit)
                raise rate_limit_error(Side.EMIAS, 0.01)

        rejections = [1, 2]
        env.emias.before_call("page", rate_limit)
        result = await env.engine.pollers[Side.EMIAS].poll_to_end("policy")
        assert (result.error, result.read, rejections) == (None, len(world.emias["policies"]), [])
        rejections = [*range(99)]
        env.emias.before_call("page", rate_limit)
        assert (await env.engine.pollers[Side.EMIAS].poll_to_end("policy")).error is not None


async def test_polling_survives_transient_failures(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("medmost.systems.retries.LIST_DELAYS", (0.01, 0.01))
    async with memory_env(tmp_path) as env:
        world = env.populate(20, 3, TODAY)
        env.emias.page = 5

        def time_out() -> None:
            if failures:
                failures.pop()
                env.emias.before_call("page", time_out)
                raise lost_response_error(Side.EMIAS, "timeout")

        failures = [1, 2]
        env.emias.before_call("page", time_out)
        result = await env.engine.pollers[Side.EMIAS].poll_to_end("policy")
        assert (result.error, result.read, failures) == (None, len(world.emias["policies"]), [])
        failures = [*range(99)]
        env.emias.before_call("page", time_out)
        assert (await env.engine.pollers[Side.EMIAS].poll_to_end("policy")).error is not None
        assert len(failures) == 96


def test_masked_value_reveals_only_its_shape() -> None:
    values: list[Any] = [None, "Мостова", "М", True, [{"a": 1}]]
    assert [mask_value(value) for value in values] == ["–", "М… (7)", "…", "…", "[1]"]


@pytest.mark.slow
async def test_killed_migration_resumes(tmp_path: Path) -> None:
    seed = random.SystemRandom().randrange(10**6)
    async with simulator_process(tmp_path, people=30, seed=seed) as systems:
        systems.environ |= SHORT_LEASE
        outcome = await migrate(systems, kills=3, seed=seed, longest=0.5)
        assert outcome.errors == [], f"seed {seed}: {outcome}"
        assert [run["state"] for run in outcome.runs] == ["done"], "a killed run is resumed, not restarted"
        (run,) = outcome.runs
        assert Path(run["summary"]["backup"]).stat().st_mode & 0o777 == 0o600
        signed = await command(systems, "runs", "sign", "migration", str(run["id"]), "--by", "Иванова А. А.")
        assert signed.json()["signed_by"] == "Иванова А. А."
        signed_again = await command(systems, "runs", "sign", "migration", str(run["id"]))
        assert (signed_again.code, "MM-RUN-SIGN" in signed_again.err) == (1, True)
        await check_missed_changes_are_repaired(systems)


async def check_missed_changes_are_repaired(systems: Systems) -> None:
    """Change records while medmost is stopped, and check that an audit finds and repairs the differences."""
    planted = {
        str(ref)
        for refs in (await systems.planted("gosuslugi"))["policies"].values()
        if isinstance(refs, list)
        for ref in refs
    }
    policies = [policy for policy in await policies_at_both(systems, 10) if policy[1] not in planted][:3]
    for number, (_, gosuslugi_ref, emias_ref) in enumerate(policies):
        if number:
            await systems.change("emias", "policies", emias_ref, phone=f"+7999000000{number}")
        else:
            await systems.change("gosuslugi", "policies", gosuslugi_ref, Фамилия="Переименованная")
            await systems.change("emias", "policies", emias_ref, lastName="Названная")
    audit = await command(systems, "audit", "--kind", "policy", "--json")
    assert audit.code == 1, str(audit)
    plans = {finding["refs"]["emias"]: finding["plan"] for finding in audit.json()["findings"]}
    expected = ["person conflict", "gosuslugi put phone", "gosuslugi put phone"]
    assert plans == {emias_ref: plan for (_, _, emias_ref), plan in zip(policies, expected, strict=True)}
    for options in (("--repair",), ()):
        result = await command(systems, "audit", "--kind", "policy", "--json", *options)
        assert result.code == 0, str(result)


@pytest.mark.slow
async def test_migration_reports_disabled_writes_and_an_ignored_limit(tmp_path: Path) -> None:
    async with simulator_process(tmp_path, people=10) as systems:
        systems.environ |= {"MEDMOST_LANG": "en"}
        assert (await command(systems, "stage", "set", "all", "observe")).code == 0
        async with medmost(systems):
            migrated = await command(systems, "migrate", "--kind", "organization", "--per-minute", "1")
        assert "systems.emias.per_minute" in migrated.err
        assert "only read and matched" in migrated.out
        assert "runs sign" not in migrated.out
        assert "done without writes" in (await command(systems, "runs", "list", "migration")).out
        signed = await command(systems, "runs", "sign", "migration", "1")
        assert (signed.code, "transferred no records" in signed.err) == (0, True)
