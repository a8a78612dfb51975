"""Conflicts, bulk actions, safety stops and failed deliveries."""

from __future__ import annotations

from support.console.actions import Case, Click
from support.console.server import ConsoleEnv


async def _decided_conflict(env: ConsoleEnv) -> Click:
    await env.create_conflicts(1)
    await env.operate("conflicts.resolve", id=1, take="emias")
    return Click("/conflicts/1", "^Gosuslugi")


async def _decide_again(env: ConsoleEnv) -> None:
    await env.operate("conflicts.restore", id=1, take="gosuslugi")
    await env.operate("conflicts.restore", id=1, take="emias")


CASES = [
    Case(route="/conflicts/{id_:int}/restore", prepare=_decided_conflict, interfere=_decide_again),
]
EXEMPT: dict[str, str] = {}
PENDING = [
    "/brakes/{id_:int}",
    "/bulk",
    "/bulk/{id_:int}/approve",
    "/bulk/{id_:int}/undo",
    "/bulk/{id_:int}/withdraw",
    "/conflicts/{id_:int}",
    "/conflicts/{id_:int}/alike",
    "/conflicts/{id_:int}/undo",
    "/dead",
]
