"""Policies in numbers that can trigger a safety stop."""

from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.store.controls import safety_stops
from support.memory.app import MemoryEnv

POLICY = {rule.name: rule.example for rule in load_mappings()["policy"].rule.fields}


async def synced_policies(env: MemoryEnv, count: int) -> list[str]:
    """Create `count` policies in EMIAS, synchronize them and return their EMIAS IDs."""
    mapping = env.context.mappings["policy"]
    refs = []
    for index in range(count):
        fields = {**POLICY, "policy_number": f"77564108341{index:05}", "snils": None}
        refs.append(env.emias.put("policy", mapping.write(Side.EMIAS, fields, None)))
    await env.synchronize()
    assert await env.states("policy") == {"level": count}
    return refs


async def active_stops(env: MemoryEnv) -> list[tuple[str, str, str, str]]:
    stops = await env.database.read(safety_stops.active)
    return [(stop.code, stop.system, stop.kind, stop.detail) for stop in stops]
