"""One patient, Anna, and visits for the hour of the mapping's example."""

from __future__ import annotations

from typing import Any

from medmost.domain.record import Side
from support.memory.app import HandClock, Town, mappings

ANNA = "7756410834100001"


async def anna_arrives(here: Town) -> None:
    """She has a policy at both systems and has linked it."""
    policy = mappings()["policy"]
    person = {field.name: field.example for field in policy.rule.fields} | {"policy_number": ANNA}
    here.emias.put("policy", policy.write(Side.EMIAS, person, None))
    await here.settles()
    await here.links(ANNA)


def visit(side: Side, number: str) -> dict[str, Any]:
    example = {rule.name: rule.example for rule in mappings()["visit"].rule.fields}
    return mappings()["visit"].write(side, example | {"policy_number": number, "status": "booked"}, None)


async def pass_minutes(here: Town, clock: HandClock, side: Side, minutes: int) -> None:
    for _ in range(minutes * 4):
        clock.at += 15
        while await here.engine.deliverers[side]._run_once():
            pass
