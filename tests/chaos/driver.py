"""Driver of the chaos test.

Several workers use PostgreSQL and a broker to synchronize two faulty systems while simulated users edit
records. The faults then stop, and the checker verifies the result.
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

SYNC_TIMEOUT_SECONDS = 60.0
REVIEW_AFTER_SECONDS = 20.0
"""Seconds after the last fault at which a simulated operator reviews the records still out of sync."""
DIAGNOSTIC_COMMANDS = (("pairs", "list"), ("conflicts", "list"), ("status", "--json"))


@dataclass
class Verdict:
    """The result of a run. `told` is the checker's final report."""

    toll: Toll = field(default_factory=Toll)
    told: dict[str, Any] = field(default_factory=dict)
    sync_seconds: float = 0.0
    seconds: float = 0.0
    waiting: list[str] = field(default_factory=list)  # medmost's own diagnostics for unsynchronized records

    @property
    def trouble(self) -> list[str]:
        return [*self.toll.trouble, *self.told["lost"], *self.told["doubled"], *self.told["apart"]]

    def __str__(self) -> str:
        lost, doubled, apart = (len(self.told[name]) for name in ("lost", "doubled", "apart"))
        return (
            f"{self.toll}; {self.told['writes']} writes, {self.told['followed']} acts followed by "
            f"value; {lost} lost, "
            f"{doubled} doubled, {apart} apart {self.sync_seconds:.0f} s after calm; "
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
    patience: float = SYNC_TIMEOUT_SECONDS,
) -> Verdict:
    """Inject faults for at least `kills` kills and `seconds` seconds, then check the result.

    After the faults stop, synchronization may make no progress for at most `patience` seconds.
    """
    started, verdict, rng = time.monotonic(), Verdict(), random.Random(seed)
    people = KnownPeople(await systems.people())
    streams = {"the database": Stream(people), "the broker": Stream(people)}
    engines.state.hear, engines.queue.hear = (stream.hear for stream in streams.values())
    systems.environ |= {"MEDMOST_STATE__URL": engines.state_url}  # commands bypass the proxy
    linked = [str(person["policy_number"]) for person in await link_everyone(systems)]
    edits: list[Witness] = []
    pool = Workers(systems, engines, workers)
    await spoil(systems, seed)
    for system in SYSTEMS:
        await systems.life(system, life)
    editor = asyncio.create_task(bear_witness(systems, linked, rng, edits))
    await pool.start()
    try:
        while not verdict.toll.trouble and (
            verdict.toll.kills < kills or time.monotonic() - started < seconds
        ):
            await asyncio.sleep(rng.uniform(0.5, 2.5))
            await strike(pool, rng, verdict.toll)
            if editor.done():
                editor.result()
        editor.cancel()
        with suppress(asyncio.CancelledError):
            await editor
        for system in SYSTEMS:
            await systems.life(system, 0)
            await systems.faults(system)
        await _wait_until_in_sync(systems, pool, linked, edits, verdict, patience)
    finally:
        editor.cancel()
        await pool.end()
    verdict.toll.trouble += [
        f"{stream.found} sent to {name}" for name, stream in streams.items() if stream.found
    ]
    verdict.seconds = time.monotonic() - started
    return verdict


async def _wait_until_in_sync(
    systems: Systems,
    pool: Workers,
    linked: list[str],
    edits: list[Witness],
    verdict: Verdict,
    patience: float,
) -> None:
    """Wait until the systems are in sync, a write is duplicated, or progress stalls for `patience`."""
    started, checker_edits, timeout = (
        time.monotonic(),
        [_as_checker_edit(edit) for edit in edits],
        Patience(patience),
    )
    while True:
        await pool.revive(verdict.toll)
        urls = (systems.urls["gosuslugi"], systems.urls["emias"])
        verdict.told = await asyncio.to_thread(judge, *urls, set(linked), checker_edits)
        verdict.sync_seconds = time.monotonic() - started
        remaining = len(verdict.told["apart"]) + len(verdict.told["lost"])
        if not remaining or verdict.told["doubled"] or timeout.ends(remaining):
            if remaining:
                verdict.waiting = await _diagnostics(systems)
            return
        if verdict.sync_seconds > REVIEW_AFTER_SECONDS:
            await _cancel_double_bookings(systems, verdict.toll)
        await asyncio.sleep(1.0)


async def _diagnostics(systems: Systems) -> list[str]:
    """Return medmost's report of pending work, plus the journal entries and remote writes of held pairs."""
    lines = [(await command(systems, *args)).out for args in DIAGNOSTIC_COMMANDS]
    held = [pair for pair in json.loads(lines[0]) if pair["hold"]]
    journal = (await command(systems, "journal", "export")).out.splitlines() if held else []
    lines += [line for line in journal if any(f'"{pair["pair"]}"' in line for pair in held)]
    for system in SYSTEMS:
        refs = {pair[system]["ref"] for pair in held}
        lines += [
            json.dumps(effect, ensure_ascii=False)
            for effect in await systems.effects(system)
            if effect["id"] in refs
        ]
    return lines


async def _cancel_double_bookings(systems: Systems, toll: Toll) -> None:
    """Cancel the Gosuslugi booking if EMIAS moved a visit to a time that its patient had just booked.

    Only the patient can resolve this case, so medmost holds the pair.
    """
    held = json.loads(
        (await command(systems, "pairs", "list", "--kind", "visit", "--state", "ambiguous")).out
    )
    duplicates = [pair["gosuslugi"]["ref"] for pair in held if pair["emias"]["ref"] is None]
    if duplicates:
        toll.others["visit booked twice and called off"] += len(duplicates)
        await call_off(systems, duplicates)


def _as_checker_edit(edit: Witness) -> dict[str, Any]:
    return {
        "system": edit.system,
        "collection": edit.collection,
        "id": edit.ref,
        "version": edit.version,
        "key": edit.key,
        "value": edit.value,
    }
