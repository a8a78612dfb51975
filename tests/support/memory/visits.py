"""A test patient, Anna, and visits at the time used in the mapping's example."""

from typing import Any

from medmost.domain.record import Side
from support.memory.app import ManualClock, MemoryEnv, mappings

ANNA = "7756410834100001"


async def register_anna(env: MemoryEnv) -> None:
    """Create Anna's policy in both systems and link it."""
    policy = mappings()["policy"]
    person = {field.name: field.example for field in policy.rule.fields} | {"policy_number": ANNA}
    env.emias.put("policy", policy.write(Side.EMIAS, person, None))
    await env.synchronize()
    await env.link(ANNA)


def visit(side: Side, number: str) -> dict[str, Any]:
    example = {rule.name: rule.example for rule in mappings()["visit"].rule.fields}
    return mappings()["visit"].write(side, example | {"policy_number": number, "status": "booked"}, None)


async def pass_minutes(env: MemoryEnv, clock: ManualClock, side: Side, minutes: int) -> None:
    for _ in range(minutes * 4):
        clock.at += 15
        while await env.engine.deliverers[side]._run_once():
            pass
