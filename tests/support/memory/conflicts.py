"""An operator's work on the conflicts of an in-memory environment."""

from functools import partial
from typing import Any

from medmost.domain.record import Side
from medmost.features.records.conflicts.schemas import ResolveConflict
from medmost.features.records.conflicts.service import decide
from support.console.conflicts import listed_conflicts
from support.memory.app import MemoryEnv


async def open_fields(env: MemoryEnv) -> list[str]:
    """Return the field of each open conflict."""
    conflicts = await env.database.read(lambda tx: listed_conflicts(tx, env.context.cipher))
    return [conflict.field for conflict in conflicts]


async def resolve_conflicts(env: Any, winner: Side) -> None:
    """Resolve every open conflict in favor of one system, without delivering the decisions."""
    for conflict in await env.database.read(lambda tx: listed_conflicts(tx, env.context.cipher)):
        request = ResolveConflict(id=conflict.id, take=winner)
        await env.database.write(partial(decide, app=env, request=request))
