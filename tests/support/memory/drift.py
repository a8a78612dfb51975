"""Policies whose format changes, and the fields that are held as a result."""

from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from medmost.domain.record import Doc, Observation, Side
from medmost.mapping import load_mappings
from medmost.store.controls import drift
from medmost.store.history import events as event_log
from medmost.sync.drift.held_fields import release_fields
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from support.memory.app import MemoryEnv, memory_env
from support.memory.systems import MemorySystem

POLICY = {rule.name: rule.example for rule in load_mappings()["policy"].rule.fields}
COUNT = 60


@asynccontextmanager
async def policy_env(folder: Path, **options: Any) -> AsyncIterator[MemoryEnv]:
    """Create a `memory_env` that polls only policies, for tests in which the other lists stay empty."""
    async with memory_env(folder, **options) as env:
        env.engine.poll_once = partial(env.engine.poll_once, ["policy"])  # type: ignore[method-assign]  # only this engine
        yield env


def policies(env: MemoryEnv, count: int = COUNT) -> list[str]:
    """Create policies in EMIAS and return their refs."""
    mapping = load_mappings()["policy"]
    numbers = [f"77564108341{number:05}" for number in range(count)]
    docs = [
        mapping.write(Side.EMIAS, {**POLICY, "policy_number": policy_number, "snils": None}, None)
        for policy_number in numbers
    ]
    return [env.emias.put("policy", doc) for doc in docs]


async def create_policies(env: MemoryEnv, count: int = COUNT) -> list[str]:
    await check_mapping_versions(env.context, env.database)
    refs = policies(env, count)
    await env.synchronize()
    assert await env.states("policy") == {"level": count}
    return refs


def reshape(env: MemoryEnv, change: Callable[[Doc], Any], only_refs: list[str] | None = None) -> None:
    """Simulate an EMIAS release by applying `change` to the policies and saving new versions."""
    for ref in env.emias.refs("policy") if only_refs is None else only_refs:
        doc = env.emias.doc("policy", ref)
        change(doc)
        env.emias.put("policy", doc, ref)


def rename_field(old: str, new: str) -> Callable[[Doc], None]:
    def change(doc: Doc) -> None:
        doc[new] = doc.pop(old)

    return change


async def held_fields(env: MemoryEnv) -> list[tuple[str, str, str]]:
    findings = await env.database.read(drift.active)
    return [
        (finding.what, finding.field, finding.moved_to) for finding in findings if finding.risk == "breaking"
    ]


async def missing_fields(env: MemoryEnv) -> list[str]:
    """Return the field of each stored missing value."""
    return await env.database.read(
        lambda tx: [row[0] for row in tx.execute("SELECT field FROM missing_value")]
    )


async def events(env: MemoryEnv) -> list[tuple[str, str]]:
    entries = await env.database.read(lambda tx: event_log.events_after(tx, 0))
    return [(event, code) for _, _, event, _, _, code in entries]


def partner(env: MemoryEnv, ref: str) -> Doc:
    """Return the Gosuslugi document of the policy that EMIAS stores under `ref`."""
    doc = env.emias.doc("policy", ref)
    number = next(doc[name] for name in ("policyNumber", "polisNumber", "omsNumber") if name in doc)
    return env.gosuslugi.doc_where("policy", "Номер полиса", number)


@contextmanager
def altered_responses(system: MemorySystem, change: Callable[[Doc], Any]) -> Iterator[None]:
    """Temporarily apply `change` to the records that the system returns, but not to stored ones."""
    original = system._to_observation

    def transform(kind: str, stored: Any) -> Observation:
        observation = original(kind, stored)
        if observation.doc is not None:
            change(observation.doc)
        return observation

    system._to_observation = transform  # type: ignore[method-assign]  # simulate a faulty release
    yield
    system._to_observation = original  # type: ignore[method-assign]  # roll the release back


def create_policy(env: MemoryEnv, number: str) -> str:
    """Create another policy in EMIAS and return its ref."""
    doc = load_mappings()["policy"].write(
        Side.EMIAS, {**POLICY, "policy_number": number, "snils": None}, None
    )
    return env.emias.put("policy", doc)


async def end_holds(env: MemoryEnv) -> None:
    """End all holds as an operator."""

    def close(tx: Any) -> None:
        work = UnitOfWork(tx, env.context, "drift.end")
        release_fields(
            work, [finding for finding in drift.active(tx) if finding.risk == "breaking"], "ivanov"
        )
        work.save()

    await env.database.write(close)


async def ended(env: MemoryEnv) -> None:
    """End all holds and process the resulting reads."""
    await end_holds(env)
    await env.synchronize()


def gosuslugi_ref_for(env: MemoryEnv, ref: str) -> str:
    """Return the Gosuslugi ref of the policy that EMIAS stores under `ref`."""
    return next(
        policy_ref
        for policy_ref in env.gosuslugi.refs("policy")
        if env.gosuslugi.doc("policy", policy_ref) == partner(env, ref)
    )
