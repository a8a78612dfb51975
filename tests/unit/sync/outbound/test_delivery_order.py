"""Deliveries run one at a time per record and side, parents first.

See rule: one-request-at-a-time.
"""

import asyncio
from collections import Counter
from pathlib import Path
from typing import Any

from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.systems.contract import Write
from support.memory.app import ManualClock, MemoryEnv, memory_env

MAPPINGS = load_mappings()


def policy(number: int) -> dict[str, Any]:
    example = {rule.name: rule.example for rule in MAPPINGS["policy"].rule.fields}
    return MAPPINGS["policy"].write(
        Side.EMIAS, example | {"policy_number": f"77564108341{number:05}", "snils": None}, None
    )


async def rows(env: MemoryEnv) -> list[tuple[str, str]]:
    query = "SELECT state, reason FROM delivery ORDER BY pair"
    return await env.database.read(lambda tx: tx.execute(query).fetchall())


async def test_one_write_per_record_and_side(tmp_path: Path) -> None:
    """Two writes of one record are never in flight, despite frequent edits and slow or lost responses."""
    async with memory_env(tmp_path) as env:
        refs = [env.emias.put("policy", policy(number)) for number in range(5)]
        await env.synchronize()
        in_flight: Counter[str] = Counter()
        peak: Counter[str] = Counter()
        original = env.gosuslugi.write

        async def slow(write: Write) -> Any:
            name = str(write.ref)
            in_flight[name] += 1
            peak[name] = max(peak[name], in_flight[name])
            try:
                for _ in range(20):
                    await asyncio.sleep(0)
                return await original(write)
            finally:
                in_flight[name] -= 1

        env.gosuslugi.write = slow  # type: ignore[method-assign]  # same signature, with a delay
        deliverer = env.engine.deliverers[Side.GOSUSLUGI]
        for turn in range(12):
            for ref in refs:
                env.emias.edit("policy", ref, phone=f"+7916000{turn:02}{refs.index(ref):02}")
            env.gosuslugi.drop_responses(turn % 2)
            await env.engine.poll_once()
            await deliverer._run_once()
        await deliverer.drain()
        assert len(peak) == 5
        assert set(peak.values()) == {1}


async def test_children_resume_when_parent_is_created(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        example = {rule.name: rule.example for rule in MAPPINGS["organization"].rule.fields}
        child = example | {"oid": "1.2.643.5.1.13.13.12.2.77.9999.0.1", "parent_oid": example["oid"]}
        known: set[str] = set()
        oid = "OID"
        env.gosuslugi.reject_writes(
            "organization",
            "unknown_reference",
            "Нет головной организации",
            lambda doc: (doc[oid] if doc[oid] == example["oid"] else "head") not in known,
        )
        env.emias.put("organization", MAPPINGS["organization"].write(Side.EMIAS, child, None))
        env.emias.put(
            "organization", MAPPINGS["organization"].write(Side.EMIAS, example | {"parent_oid": None}, None)
        )
        await env.engine.poll_once()
        deliverer = env.engine.deliverers[Side.GOSUSLUGI]
        await deliverer.run_until_idle(0.1)
        states = await rows(env)
        assert env.gosuslugi.calls["write"] < 8  # no busy retries while waiting
        assert [reason.partition(":")[0] for _, reason in states] == ["parent", "parent"]
        assert states[0][1].startswith("parent:")
        known.add(example["oid"])

        async def wait_for_parent() -> None:
            while example["oid"] not in [env.gosuslugi.doc("organization", ref)[oid] for ref in refs()]:
                await deliverer.run_until_idle(0.1)

        def refs() -> list[str]:
            return env.gosuslugi.refs("organization")

        async with asyncio.timeout(20):
            await wait_for_parent()
            known.add("head")
            while await env.states("organization") != {"level": 2}:
                await deliverer.run_until_idle(0.1)


async def test_optional_reference_to_rejected_parent_is_added_later(tmp_path: Path) -> None:
    """Fixing the parent unblocks its children, because none of them is rejected permanently."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        example = {rule.name: rule.example for rule in MAPPINGS["organization"].rule.fields}
        child = example | {"oid": "1.2.643.5.1.13.13.12.2.77.9999.0.1", "parent_oid": example["oid"]}

        def head(doc: dict[str, Any]) -> bool:
            return bool(doc["OID"] == example["oid"])

        env.gosuslugi.reject_writes("organization", "invalid_field", "Адрес не найден", head)
        env.gosuslugi.reject_writes(
            "organization",
            "unknown_reference",
            "Нет головной организации",
            lambda doc: bool(doc.get("Головная организация")),
        )
        ref = env.emias.put(
            "organization", MAPPINGS["organization"].write(Side.EMIAS, example | {"parent_oid": None}, None)
        )
        env.emias.put("organization", MAPPINGS["organization"].write(Side.EMIAS, child, None))
        await env.engine.poll_once()
        for _ in range(20):
            clock.at += 60
            while await env.engine.deliverers[Side.GOSUSLUGI]._run_once():
                pass
        assert await env.states("organization") == {"refused": 1, "level": 1}
        env.gosuslugi.accept_all_writes()
        env.emias.edit("organization", ref, defaultAddress="Москва, Лесная ул., д. 5")
        await env.engine.poll_once()
        while await env.engine.deliverers[Side.GOSUSLUGI]._run_once():
            pass
        await env.synchronize()
        assert await env.states("organization") == {"level": 2}
        assert (
            env.gosuslugi.doc_where("organization", "OID", child["oid"])["Головная организация"]
            == example["oid"]
        )


async def test_existing_parent_is_not_waited_for(tmp_path: Path) -> None:
    """The visit was rejected just before its policy was created. A later policy update does not block it."""
    async with memory_env(tmp_path) as env:
        fields = {rule.name: rule.example for rule in MAPPINGS["visit"].rule.fields}
        number = "7756410834100001"
        ref = env.emias.put("policy", policy(1))
        await env.synchronize()
        await env.link(number)
        env.gosuslugi.reject_writes("visit", "unknown_reference", "Нет такого полиса", lambda _: True)
        env.emias.put("visit", MAPPINGS["visit"].write(Side.EMIAS, fields | {"policy_number": number}, None))
        env.emias.edit("policy", ref, phone="+79160000001")
        await env.engine.poll_once()
        later = "UPDATE delivery SET state = 'waiting', not_before = not_before + 3000 WHERE kind = 'policy'"
        await env.database.write(lambda tx: tx.execute(later).rowcount)
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.1)
        assert await rows(env) == [("waiting", ""), ("waiting", "parent")]


async def test_parent_found_by_poll_resumes_children(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        example = {rule.name: rule.example for rule in MAPPINGS["organization"].rule.fields}
        head = MAPPINGS["organization"].write(Side.EMIAS, example | {"parent_oid": None}, None)
        env.emias.put("organization", head)
        env.emias.put("policy", policy(1))
        await env.engine.poll_once()
        waits = (
            "UPDATE delivery SET state = 'waiting', not_before = not_before + 3000, "
            "reason = 'parent:' || (SELECT id FROM pair WHERE kind = 'organization')"
        )
        await env.database.write(lambda tx: tx.execute(waits).rowcount)
        env.gosuslugi.put(
            "organization",
            MAPPINGS["organization"].write(Side.GOSUSLUGI, example | {"parent_oid": None}, None),
        )
        await env.engine.poll_once()
        assert await rows(env) == [("due", f"parent:{await organization_pair(env)}")]


async def organization_pair(env: MemoryEnv) -> int:
    query = "SELECT id FROM pair WHERE kind = 'organization'"
    return int((await env.database.read(lambda tx: tx.execute(query).fetchone()))[0])
