"""End-to-end test of docs/en/going-live.md and trials.md on the simulator, using only public commands.

Simulated clerks make mistakes. Each run uses a new seed, which varies the patients, the mistakes and the
moments at which the migration is killed.
"""

import random
from collections.abc import Sequence
from pathlib import Path

import orjson
import pytest

from support.e2e.clerks import FAULTY_MAPPING, Clerks, wait_for_output
from support.e2e.empty_simulator import answers_file, empty_simulator
from support.e2e.migration_kills import SHORT_LEASE, migrate
from support.e2e.processes import KINDS, SYSTEMS, Body, Systems, command, medmost
from support.e2e.user_actions import ok

pytestmark = pytest.mark.slow
REQUIRED_MATCHES = 50
"""The number of comparisons without an error by medmost that opens the gate of the `demo` profile."""
TRIAL_ENVIRON = {
    "SUDO_USER": "",
    "MEDMOST_GATE__PROFILE": "demo",
    "MEDMOST_GATE__GRACE": "1.5",
    "MEDMOST_GATE__PATIENCE": "1",
}
ROLLOUT_STAGES = ["roll-out:1", "roll-out:5", "roll-out:25", "roll-out:100", "full"]
LATENCY_FAULT = {"path": "/api/*", "effect": "latency", "ms": 250}
"""Slows down a small migration so that it can be killed partway through."""


@pytest.mark.timeout(900)
async def test_full_rollout_to_production(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    seed = random.SystemRandom().randrange(1, 1000)
    with capsys.disabled():
        print(f"\ngoing live, seed {seed}")  # noqa: T201  # needed to reproduce a failure
    mapping = tmp_path / "medmost" / "kinds" / "policy.yaml"
    async with empty_simulator(tmp_path, people=12, seed=seed) as systems:
        systems.environ |= TRIAL_ENVIRON | SHORT_LEASE
        clerks = Clerks(systems, seed)
        await register(systems)
        await run_migration(systems, seed)
        mapping.write_text(FAULTY_MAPPING)
        async with medmost(systems, poll=(1, 1), name="mistaken"):
            await ok(systems, "stage", "set", "policy", "double-entry", USER="anna")
            await clerks.enter(5, wrong_field="sex")
            await clerks.review()
            rejected = await command(systems, "stage", "set", "policy", "roll-out:1")
            assert (rejected.code, "MM-GATE-SHUT" in rejected.err) == (1, True), rejected
        mapping.unlink()
        async with medmost(systems, poll=(1, 1), name="trial"):
            await clerks.enter(REQUIRED_MATCHES + 5, typos=5)
            await clerks.review()
            await wait_for_open_gate(systems, REQUIRED_MATCHES + 5)
            await promote(systems, ["roll-out:1"])
        mapping.write_text(FAULTY_MAPPING)
        async with medmost(systems, poll=(1, 1), name="mistaken-again"):
            await clerks.enter(6, wrong_field="sex", skip_synced=True)
            await clerks.review()
            await wait_for_output(
                systems, "stage", "show", condition=lambda result: result["policy"]["stage"] == "double-entry"
            )
        mapping.unlink()
        async with medmost(systems, poll=(1, 1), name="mended"):
            await clerks.enter(REQUIRED_MATCHES)
            await wait_for_open_gate(systems, REQUIRED_MATCHES)
            await promote(systems, ROLLOUT_STAGES)
            await wait_for_output(
                systems, "audit", "--kind", "policy", "--json", condition=lambda result: result["healthy"]
            )
            await check_stage_history(systems)


async def register(systems: Systems) -> None:
    """Register a new installation and check it. The rehearsal tutorial's test runs the acceptance tests."""
    await ok(systems, "access", "--answers", str(await answers_file(systems)), "--register")
    await ok(systems, "check")


async def run_migration(systems: Systems, seed: int) -> None:
    """Preview the migration, enable writes for every kind, and migrate.

    The preview must write nothing, and killing the migration twice must not lose or duplicate records.
    """
    before = [await systems.last_effect(system) for system in SYSTEMS]
    planned = await ok(systems, "migrate", "--dry-run", "--json")
    assert planned["planned"] > 0
    assert [await systems.last_effect(system) for system in SYSTEMS] == before
    for kind in KINDS:
        await promote(systems, ["full"], kind)
    for system in SYSTEMS:
        await systems.faults(system, LATENCY_FAULT)
    outcome = await migrate(systems, kills=2, seed=seed, longest=0.15)
    for system in SYSTEMS:
        await systems.faults(system)
    assert (outcome.kills, outcome.errors) == (2, []), outcome


async def wait_for_open_gate(systems: Systems, compared: int) -> None:
    """Wait for `compared` comparisons, run an audit, and wait until the gate opens."""
    arguments = ("gate", "show", "policy", "--json")
    await wait_for_output(
        systems, *arguments, condition=lambda result: result[0]["trial"]["compared"] >= compared
    )
    await command(systems, "audit", "--kind", "policy")
    await wait_for_output(systems, *arguments, condition=lambda result: result[0]["open"])


async def promote(systems: Systems, stages: Sequence[str], kind: str = "policy") -> None:
    """Set each stage as Anna, and approve it as Boris if approval is required."""
    for stage in stages:
        result = await ok(systems, "stage", "set", kind, stage, USER="anna")
        if "proposed" in result:
            await ok(systems, "stage", "approve", kind, USER="boris")


async def check_stage_history(systems: Systems) -> None:
    """Check that the journal records each stage, its proposer and approver, and the rollback reason."""
    lines = (await command(systems, "journal", "export")).out.splitlines()
    entries: list[Body] = [
        entry for entry in map(orjson.loads, reversed(lines)) if entry.get("kind") == "policy"
    ]
    stages = [entry["stage"] for entry in entries if entry["act"] in ("stage.set", "stage.back")]
    assert stages == ["full", "double-entry", "roll-out:1", "double-entry", *ROLLOUT_STAGES]
    approvals = [entry for entry in entries if entry["act"] == "stage.set" and entry.get("proposed_by")]
    assert {(entry["proposed_by"], entry["actor"]) for entry in approvals} == {("anna", "boris")}
    (rollback,) = [entry for entry in entries if entry["act"] == "stage.back"]
    assert (rollback["from"], rollback["why"]) == ("roll-out:1", "fidelity")
