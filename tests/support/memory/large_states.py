"""A database with many policies, and the cost of polling it."""

from collections.abc import Awaitable, Callable
from typing import Any

from medmost.domain.record import Doc, Side
from medmost.domain.states import DeliveryState
from medmost.mapping import load_mappings
from medmost.store.controls import safety_stops
from medmost.store.records.outbox import deliveries
from support.memory.app import MemoryEnv

POLICY = {rule.name: rule.example for rule in load_mappings()["policy"].rule.fields} | {"snils": None}
KNOWN = 250
"""Enough changes in one polling cycle that the safety stops have to count the known records."""


def document(number: str) -> Doc:
    return load_mappings()["policy"].write(Side.EMIAS, {**POLICY, "policy_number": number}, None)


async def known_policies(env: MemoryEnv) -> list[str]:
    refs = [env.emias.put("policy", document(f"7756410834{number:06d}")) for number in range(KNOWN)]
    await env.synchronize()
    assert await env.states("policy") == {"level": KNOWN}
    return refs


Count = Callable[[Callable[[], Awaitable[Any]]], Awaitable[int]]
"""A function that runs some work and returns its cost."""


async def cost_of_passes(env: MemoryEnv, refs: list[str], count: Count) -> dict[str, int]:
    """Measure polling with no changes, changed records and a new record, and measure the deliveries."""
    costs = {"unchanged": await count(lambda: env.engine.poll_once(["policy"]))}
    for number, ref in enumerate(refs):
        env.emias.edit("policy", ref, phone=f"+79160000{number:03d}")
    costs["changed"] = await count(lambda: env.engine.poll_once(["policy"]))
    await env.database.write(lambda tx: safety_stops.release(tx, safety_stops.active(tx), "ivanov", 0.0))
    costs["sent"] = await count(env.engine.run_until_idle)
    assert await env.database.read(deliveries.pending) == dict.fromkeys(map(str, DeliveryState), 0)
    env.emias.put("policy", document("7756410834999999"))
    return costs | {"new": await count(lambda: env.engine.poll_once(["policy"]))}
