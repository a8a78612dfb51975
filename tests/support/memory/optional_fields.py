"""Policies of which only some have an optional field."""

from typing import Any

from medmost.domain.record import Doc, Side
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from support.memory.app import MemoryEnv
from support.memory.drift import (
    POLICY,
)

COUNT = 60
WITH_FIELD = 12


async def create_policies_with_field(
    env: MemoryEnv, field: str, with_field: int = WITH_FIELD, count: int = COUNT
) -> list[str]:
    """Create `count` policies, of which `with_field` have the field, and return the EMIAS refs of those."""
    await check_mapping_versions(env.context, env.database)
    mapping = env.context.mappings["policy"]
    refs = []
    for number in range(count):
        fields = {**POLICY, "policy_number": f"77564108341{number:05}", "snils": None}
        if number % (count // with_field):
            fields[field] = None
        doc = {
            name: value
            for name, value in mapping.write(Side.EMIAS, fields, None).items()
            if value is not None
        }
        refs.append(env.emias.put("policy", doc))
    await env.synchronize()
    assert await env.states("policy") == {"level": count}
    return [ref for number, ref in enumerate(refs) if not number % (count // with_field)]


def value(doc: Doc, at: str) -> Any:
    node: Any = doc
    for key in at.split("."):
        node = (node or {}).get(key)
    return node
