"""How deliveries behave: one at a time per record and side, parents first, three days of patience
(rule: one-request-at-a-time)."""

from __future__ import annotations

import asyncio
from collections import Counter
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from medmost.dispatch import operate
from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.store.records import deliveries
from medmost.systems.contract import Write
from support.memory.app import HandClock, Town, town

G, E = Side.GOSUSLUGI, Side.EMIAS
MAPPINGS = load_mappings()


def policy(number: int) -> dict[str, Any]:
    example = {rule.name: rule.example for rule in MAPPINGS["policy"].rule.fields}
    return MAPPINGS["policy"].write(
        E, example | {"policy_number": f"77564108341{number:05}", "snils": None}, None
    )


async def rows(here: Town) -> list[tuple[str, str]]:
    query = "SELECT state, reason FROM delivery ORDER BY pair"
    return await here.database.read(lambda tx: tx.execute(query).fetchall())


async def test_one_write_per_record_and_side(tmp_path: Path) -> None:
    """Many edits of few records, answers that are slow or lost:
    no two writes of one record are ever on the wire.
    """
    async with town(tmp_path) as here:
        refs = [here.emias.put("policy", policy(number)) for number in range(5)]
        await here.settles()
        flying: Counter[str] = Counter()
        most: Counter[str] = Counter()
        plain = here.gosuslugi.write

        async def slow(write: Write) -> Any:
            name = str(write.ref)
            flying[name] += 1
            most[name] = max(most[name], flying[name])
            try:
                for _ in range(20):
                    await asyncio.sleep(0)
                return await plain(write)
            finally:
                flying[name] -= 1

        here.gosuslugi.write = slow  # type: ignore[method-assign]  # the same call, only slower
        deliverer = here.engine.deliverers[G]
        for turn in range(12):
            for ref in refs:
                here.emias.edit("policy", ref, phone=f"+7916000{turn:02}{refs.index(ref):02}")
            here.gosuslugi.loses_answers(turn % 2)
            await here.engine.poll_once()
            await deliverer._run_once()
        await deliverer.drain()
        assert len(most) == 5
        assert set(most.values()) == {1}


async def test_children_wake_when_their_parent_lands(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        example = {rule.name: rule.example for rule in MAPPINGS["organization"].rule.fields}
        child = example | {"oid": "1.2.643.5.1.13.13.12.2.77.9999.0.1", "parent_oid": example["oid"]}
        known: set[str] = set()
        oid = "OID"
        here.gosuslugi.refuses(
            "organization", "unknown_reference", "Нет головной организации",
            lambda doc: (doc[oid] if doc[oid] == example["oid"] else "head") not in known,
        )  # fmt: skip
        here.emias.put("organization", MAPPINGS["organization"].write(E, child, None))
        here.emias.put(
            "organization", MAPPINGS["organization"].write(E, example | {"parent_oid": None}, None)
        )
        await here.engine.poll_once()
        deliverer = here.engine.deliverers[G]
        await deliverer.run_until_idle(0.1)
        states = await rows(here)
        assert here.gosuslugi.calls["write"] < 8  # waiting is waiting: nobody asks again and again
        assert [reason.partition(":")[0] for _, reason in states] == ["parent", "parent"]
        assert states[0][1].startswith("parent:")
        known.add(example["oid"])

        async def lands() -> None:
            while example["oid"] not in [here.gosuslugi.doc("organization", ref)[oid] for ref in refs()]:
                await deliverer.run_until_idle(0.1)

        def refs() -> list[str]:
            return here.gosuslugi.refs("organization")

        async with asyncio.timeout(20):
            await lands()
            known.add("head")
            while await here.states("organization") != {"level": 2}:
                await deliverer.run_until_idle(0.1)


async def test_children_of_a_refused_parent_wait_for_it(tmp_path: Path) -> None:
    """Who mends the parent has mended them all: none of them was refused for good meanwhile."""
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        example = {rule.name: rule.example for rule in MAPPINGS["organization"].rule.fields}
        child = example | {"oid": "1.2.643.5.1.13.13.12.2.77.9999.0.1", "parent_oid": example["oid"]}

        def head(doc: dict[str, Any]) -> bool:
            return bool(doc["OID"] == example["oid"])

        here.gosuslugi.refuses("organization", "invalid_field", "Адрес не найден", head)
        here.gosuslugi.refuses(
            "organization", "unknown_reference", "Нет головной организации", lambda doc: not head(doc)
        )
        ref = here.emias.put(
            "organization", MAPPINGS["organization"].write(E, example | {"parent_oid": None}, None)
        )
        here.emias.put("organization", MAPPINGS["organization"].write(E, child, None))
        await here.engine.poll_once()
        for _ in range(20):
            clock.at += 60
            while await here.engine.deliverers[G]._run_once():
                pass
        assert await here.states("organization") == {"refused": 1, "behind": 1}
        here.gosuslugi.takes_everything()
        here.emias.edit("organization", ref, defaultAddress="Москва, Лесная ул., д. 5")
        await here.engine.poll_once()
        while await here.engine.deliverers[G]._run_once():
            pass
        assert await here.states("organization") == {"level": 2}


async def test_three_days_of_waiting_end_with_a_person(tmp_path: Path) -> None:
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        for number in range(2):
            here.emias.put("policy", policy(number))
        await here.engine.poll_once()
        here.gosuslugi.goes_down()
        deliverer = here.engine.deliverers[G]
        for _ in range(12):
            clock.at += 6.6 * 3600
            while await deliverer._run_once():
                pass
        assert [state for state, _ in await rows(here)] == ["dead", "dead"]
        here.gosuslugi.comes_back()
        clock.at += 3600
        while await deliverer._run_once():
            pass
        assert here.gosuslugi.written() == []
        dead = await here.database.read(
            lambda tx: tx.execute("SELECT pair FROM delivery ORDER BY pair").fetchall()
        )
        app: Any = SimpleNamespace(
            context=here.context,
            database=here.database,
            bell=here.engine.bell,
            engine=SimpleNamespace(running=True),
        )
        await operate(app, "dead.retry", {"ids": [f"{dead[1][0]}.gosuslugi"]})
        while await deliverer._run_once():
            pass
        (only,) = here.gosuslugi.written()
        assert here.gosuslugi.doc("policy", only.ref)["Номер полиса"] == "7756410834100001"
        assert [state for state, _ in await rows(here)] == ["dead"]
        assert (await here.database.read(deliveries.pending))["dead"] == 1


async def test_a_parent_that_is_there_is_not_waited_for(tmp_path: Path) -> None:
    """The visit was refused a moment before its policy landed:
    a further change of the policy is no reason to wait.
    """
    async with town(tmp_path) as here:
        fields = {rule.name: rule.example for rule in MAPPINGS["visit"].rule.fields}
        number = "7756410834100001"
        ref = here.emias.put("policy", policy(1))
        await here.settles()
        await here.links(number)
        here.gosuslugi.refuses("visit", "unknown_reference", "Нет такого полиса", lambda _: True)
        here.emias.put("visit", MAPPINGS["visit"].write(E, fields | {"policy_number": number}, None))
        here.emias.edit("policy", ref, phone="+79160000001")
        await here.engine.poll_once()
        later = "UPDATE delivery SET state = 'waiting', not_before = not_before + 3000 WHERE kind = 'policy'"
        await here.database.write(lambda tx: tx.execute(later).rowcount)
        await here.engine.deliverers[G].run_until_idle(0.1)
        assert await rows(here) == [("waiting", ""), ("waiting", "parent")]


async def test_a_landing_heard_of_by_a_poll_wakes_the_children(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        example = {rule.name: rule.example for rule in MAPPINGS["organization"].rule.fields}
        head = MAPPINGS["organization"].write(E, example | {"parent_oid": None}, None)
        here.emias.put("organization", head)
        here.emias.put("policy", policy(1))
        await here.engine.poll_once()
        waits = (
            "UPDATE delivery SET state = 'waiting', not_before = not_before + 3000, "
            "reason = 'parent:' || (SELECT id FROM pair WHERE kind = 'organization')"
        )
        await here.database.write(lambda tx: tx.execute(waits).rowcount)
        here.gosuslugi.put(
            "organization", MAPPINGS["organization"].write(G, example | {"parent_oid": None}, None)
        )
        await here.engine.poll_once()
        assert await rows(here) == [("due", f"parent:{await first(here)}")]


async def first(here: Town) -> int:
    query = "SELECT id FROM pair WHERE kind = 'organization'"
    return int((await here.database.read(lambda tx: tx.execute(query).fetchone()))[0])
