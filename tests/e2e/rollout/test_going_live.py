"""The whole way into production on the stand, as docs/en/going-live.md tells it:
public commands, and people who err.

Every run plays another world: other people, other mistakes, other moments at which the migration is killed.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from pathlib import Path

import orjson
import pytest

from support.e2e.acting import ok
from support.e2e.clerks import MISTAKEN, Clerks, shows
from support.e2e.migrating import migrate
from support.e2e.newcomer import answers_file, empty_stand
from support.e2e.processes import KINDS, SYSTEMS, Body, Systems, command, medmost

pytestmark = pytest.mark.slow
ENOUGH = 50
"""Comparisons without a mistake of medmost that open the gate of the profile `demo`."""
TRIAL = {
    "SUDO_USER": "",
    "MEDMOST_GATE__PROFILE": "demo",
    "MEDMOST_GATE__GRACE": "1.5",
    "MEDMOST_GATE__PATIENCE": "1",
}
ROLL_OUT = ["roll-out:1", "roll-out:5", "roll-out:25", "roll-out:100", "full"]
SLOW_ANSWERS = {"path": "/api/*", "effect": "latency", "ms": 250}
"""So that a small migration lasts long enough to be killed in its midst."""


@pytest.mark.timeout(900)
async def test_the_whole_way_into_production(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    seed = random.SystemRandom().randrange(1, 1000)
    with capsys.disabled():
        print(f"\ngoing live, seed {seed}")  # noqa: T201  # whoever looks for a rare failure needs it
    mapping = tmp_path / "medmost" / "kinds" / "policy.yaml"
    async with empty_stand(tmp_path, people=12, seed=seed) as systems:
        systems.environ |= TRIAL
        clerks = Clerks(systems, seed)
        await is_let_in(systems)
        await is_migrated(systems, seed)
        mapping.write_text(MISTAKEN)
        async with medmost(systems, poll=(1, 1), name="mistaken"):
            await ok(systems, "stage", "set", "policy", "double-entry", USER="anna")
            await clerks.enter(5, wrong_field="sex")
            await clerks.judge()
            refused = await command(systems, "stage", "set", "policy", "roll-out:1")
            assert (refused.code, "MM-GATE-SHUT" in refused.err) == (1, True), refused
        mapping.unlink()
        async with medmost(systems, poll=(1, 1), name="trial"):
            await clerks.enter(ENOUGH + 5, slips=5)
            await clerks.judge()
            await gate_opens(systems, ENOUGH + 5)
            await open_stages(systems, ["roll-out:1"])
        mapping.write_text(MISTAKEN)
        async with medmost(systems, poll=(1, 1), name="mistaken-again"):
            await clerks.enter(6, wrong_field="sex", asking=True)
            await shows(systems, "stage", "show", fits=lambda told: told["policy"]["stage"] == "double-entry")
            await clerks.judge()
        mapping.unlink()
        async with medmost(systems, poll=(1, 1), name="mended"):
            await clerks.enter(ENOUGH)
            await gate_opens(systems, ENOUGH)
            await open_stages(systems, ROLL_OUT)
            await shows(systems, "audit", "--kind", "policy", "--json", fits=lambda told: told["healthy"])
            await every_stage_is_in_the_journal(systems)


async def is_let_in(systems: Systems) -> None:
    """From an empty folder to a signed test programme."""
    await ok(systems, "access", "--answers", str(await answers_file(systems)), "--register")
    await ok(systems, "check")
    protocol = systems.folder.parent / "protocol"
    tried = await command(systems, "accept", "--report", str(protocol), within=300)
    assert (tried.code, (protocol / "protocol.html").is_file()) == (0, True), tried


async def is_migrated(systems: Systems, seed: int) -> None:
    """Two people let every kind be written; the plan writes nothing; two kills lose and double nothing."""
    before = [await systems.last_effect(system) for system in SYSTEMS]
    planned = await ok(systems, "migrate", "--dry-run", "--json")
    assert planned["planned"] > 0
    assert [await systems.last_effect(system) for system in SYSTEMS] == before
    for kind in KINDS:
        await open_stages(systems, ["full"], kind)
    for system in SYSTEMS:
        await systems.faults(system, SLOW_ANSWERS)
    toll = await migrate(systems, kills=2, seed=seed, longest=0.4)
    for system in SYSTEMS:
        await systems.faults(system)
    assert (toll.kills, toll.trouble) == (2, []), toll


async def gate_opens(systems: Systems, compared: int) -> None:
    """After so many comparisons, and an audit whose findings somebody can explain."""
    shown = ("gate", "show", "policy", "--json")
    await shows(systems, *shown, fits=lambda told: told[0]["trial"]["compared"] >= compared)
    await command(systems, "audit", "--kind", "policy")
    await shows(systems, *shown, fits=lambda told: told[0]["open"])


async def open_stages(systems: Systems, stages: Sequence[str], kind: str = "policy") -> None:
    """Anna proposes, Boris opens."""
    for stage in stages:
        told = await ok(systems, "stage", "set", kind, stage, USER="anna")
        if "proposed" in told:
            await ok(systems, "stage", "approve", kind, USER="boris")


async def every_stage_is_in_the_journal(systems: Systems) -> None:
    """Who proposed and who opened; and why the kind went back."""
    lines = (await command(systems, "journal", "export")).out.splitlines()
    told: list[Body] = [one for one in map(orjson.loads, reversed(lines)) if one.get("kind") == "policy"]
    moves = [one["stage"] for one in told if one["act"] in ("stage.set", "stage.back")]
    assert moves == ["full", "double-entry", "roll-out:1", "double-entry", *ROLL_OUT]
    opened = [one for one in told if one["act"] == "stage.set" and one.get("proposed_by")]
    assert {(one["proposed_by"], one["actor"]) for one in opened} == {("anna", "boris")}
    (back,) = [one for one in told if one["act"] == "stage.back"]
    assert (back["from"], back["why"]) == ("roll-out:1", "fidelity")
