"""Several workers over PostgreSQL and a broker between two faulty systems, where people act;
then calm: a verdict.
"""

from __future__ import annotations

import asyncio
import json
import random
import time
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from chaos.blows import Toll, Workers, strike
from chaos.checker import judge
from chaos.servers import Engines
from support.e2e.every_fault import call_off
from support.e2e.kills import Witness, bear_witness, spoil
from support.e2e.processes import SYSTEMS, Patience, Systems, command, link_everyone
from support.leak_check import KnownPeople, Stream

LEVEL_SECONDS = 60.0
DUTY_SECONDS = 20.0
"""What is not level so long after the last fault, a person looks at."""
WAITING = (("pairs", "list"), ("conflicts", "list"), ("status", "--json"))


@dataclass
class Verdict:
    """What a run came to; `told` is the checker's last word."""

    toll: Toll = field(default_factory=Toll)
    told: dict[str, Any] = field(default_factory=dict)
    level_after: float = 0.0
    seconds: float = 0.0
    waiting: list[str] = field(default_factory=list)  # what medmost itself says of what is not level

    @property
    def trouble(self) -> list[str]:
        return [*self.toll.trouble, *self.told["lost"], *self.told["doubled"], *self.told["apart"]]

    def __str__(self) -> str:
        lost, doubled, apart = (len(self.told[name]) for name in ("lost", "doubled", "apart"))
        return (
            f"{self.toll}; {self.told['writes']} writes, {self.told['followed']} acts followed by "
            f"value; {lost} lost, "
            f"{doubled} doubled, {apart} apart {self.level_after:.0f} s after calm; "
            f"{self.seconds:.0f} s in all"
        )


async def run_chaos(
    systems: Systems,
    engines: Engines,
    *,
    workers: int,
    kills: int,
    seconds: float,
    seed: int,
    life: float = 5.0,
    patience: float = LEVEL_SECONDS,
) -> Verdict:
    """At least so many kills and seconds of them. `patience`: for a standstill in the calm after it."""
    began, verdict, chance = time.monotonic(), Verdict(), random.Random(seed)
    people = KnownPeople(await systems.people())
    wires = {"the database": Stream(people), "the broker": Stream(people)}
    engines.state.hear, engines.queue.hear = (wire.hear for wire in wires.values())
    systems.environ |= {"MEDMOST_STATE__URL": engines.state_url}  # commands go straight to it
    linked = [str(one["policy_number"]) for one in await link_everyone(systems)]
    seen: list[Witness] = []
    company = Workers(systems, engines, workers)
    await spoil(systems, seed)
    for system in SYSTEMS:
        await systems.life(system, life)
    witness = asyncio.create_task(bear_witness(systems, linked, chance, seen))
    await company.start()
    try:
        while not verdict.toll.trouble and (verdict.toll.kills < kills or time.monotonic() - began < seconds):
            await asyncio.sleep(chance.uniform(0.5, 2.5))
            await strike(company, chance, verdict.toll)
            if witness.done():
                witness.result()
        witness.cancel()
        with suppress(asyncio.CancelledError):
            await witness
        for system in SYSTEMS:
            await systems.life(system, 0)
            await systems.faults(system)
        await _calm(systems, company, linked, seen, verdict, patience)
    finally:
        witness.cancel()
        await company.end()
    verdict.toll.trouble += [f"{wire.found} sent to {name}" for name, wire in wires.items() if wire.found]
    verdict.seconds = time.monotonic() - began
    return verdict


async def _calm(
    systems: Systems,
    company: Workers,
    linked: list[str],
    seen: list[Witness],
    verdict: Verdict,
    patience: float,
) -> None:
    """Nothing happens any more: all has to come level, without a standstill of `patience` seconds."""
    calm, acts, waits = time.monotonic(), [_told(one) for one in seen], Patience(patience)
    while True:
        await company.revive(verdict.toll)
        urls = (systems.urls["gosuslugi"], systems.urls["emias"])
        verdict.told = await asyncio.to_thread(judge, *urls, set(linked), acts)
        verdict.level_after = time.monotonic() - calm
        wrong = len(verdict.told["apart"]) + len(verdict.told["lost"])
        if not wrong or verdict.told["doubled"] or waits.ends(wrong):
            if wrong:
                verdict.waiting = await _explained(systems)
            return
        if verdict.level_after > DUTY_SECONDS:
            await _decide(systems, verdict.toll)
        await asyncio.sleep(1.0)


async def _explained(systems: Systems) -> list[str]:
    """What medmost says of all that waits;
    of held pairs their journal, and what became of their records there.
    """
    told = [(await command(systems, *asked)).out for asked in WAITING]
    held = [one for one in json.loads(told[0]) if one["hold"]]
    journal = (await command(systems, "journal", "export")).out.splitlines() if held else []
    told += [line for line in journal if any(f'"{one["pair"]}"' in line for one in held)]
    for system in SYSTEMS:
        refs = {one[system]["ref"] for one in held}
        told += [
            json.dumps(one, ensure_ascii=False) for one in await systems.effects(system) if one["id"] in refs
        ]
    return told


async def _decide(systems: Systems, toll: Toll) -> None:
    """EMIAS moved a visit to an hour that its patient had just booked at Gosuslugi:
    only the patient can tell.
    """
    held = json.loads(
        (await command(systems, "pairs", "list", "--kind", "visit", "--state", "ambiguous")).out
    )
    twice = [one["gosuslugi"]["ref"] for one in held if one["emias"]["ref"] is None]
    if twice:
        toll.others["visit booked twice and called off"] += len(twice)
        await call_off(systems, twice)


def _told(one: Witness) -> dict[str, Any]:
    return {
        "system": one.system,
        "collection": one.collection,
        "id": one.ref,
        "version": one.version,
        "key": one.key,
        "value": one.value,
    }
