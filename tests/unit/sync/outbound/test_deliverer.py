"""The loop that delivers to one side: nothing that landed is left lying, whenever it lands."""

from __future__ import annotations

import asyncio
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Observation, Side
from medmost.mapping import load_mappings
from medmost.store.database import Database
from medmost.store.records import deliveries
from medmost.store.records import refs as record_refs
from medmost.sync.outbound import deliver
from medmost.sync.outbound.claim import claim
from support.memory.app import HandClock, Town, town

POLICY = {rule.name: rule.example for rule in load_mappings()["policy"].rule.fields}
NOTHING_OWED = dict.fromkeys(("due", "in_flight", "waiting", "awaiting_answer", "dead"), 0)


def policies(here: Town, number: int) -> None:
    """So many at EMIAS, of which Gosuslugi has not heard."""
    mapping = here.context.mappings["policy"]
    for one in range(number):
        fields = {**POLICY, "policy_number": f"775641083412345{one}", "snils": None}
        here.emias.put("policy", mapping.write(Side.EMIAS, fields, None))


class SlowCommits:
    """A state whose commits outlast the flights, and readers as they are."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self.read = database.read

    async def write(self, work: Any) -> Any:
        result = await self._database.write(work)
        for _ in range(50):
            await asyncio.sleep(0)
        return result


async def test_answers_during_a_commit_are_settled(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        policies(here, 5)
        await here.engine.poll_once()
        deliverer = here.engine.deliverers[Side.GOSUSLUGI]
        deliverer.database = SlowCommits(here.database)  # type: ignore[assignment]  # what the loop asks of it
        assert await deliverer.run_until_idle(1.0)
        assert await here.database.read(deliveries.pending) == NOTHING_OWED
        assert await here.states("policy") == {"level": 5}


async def test_the_end_waits_for_answers_on_the_wire(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        policies(here, 2)
        await here.engine.poll_once()
        deliverer = here.engine.deliverers[Side.GOSUSLUGI]
        await deliverer._commit_and_dispatch()
        await deliverer.drain()
        assert await here.states("policy") == {"level": 2}


async def test_a_late_answer_outlives_other_commits(tmp_path: Path) -> None:
    """One request is on the wire while the answer to another is committed:
    its own answer is settled after that.
    """
    async with town(tmp_path) as here:
        policies(here, 2)
        await here.engine.poll_once()
        plain, calls = here.gosuslugi.write, 0

        async def write(wanted: Any) -> Any:
            nonlocal calls
            calls += 1
            if calls == 1:
                async with asyncio.timeout(60):
                    while await here.states("policy") != {"level": 1, "behind": 1}:
                        await asyncio.sleep(0.01)
            return await plain(wanted)

        here.gosuslugi.write = write  # type: ignore[method-assign]  # the same call, one of them late
        assert await here.engine.deliverers[Side.GOSUSLUGI].run_until_idle(1.0)
        assert await here.states("policy") == {"level": 2}


async def test_a_new_change_leaves_while_another_answer_is_awaited(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(deliver, "IDLE_SECONDS", 60.0)  # the sweep would find it, too, much later
    async with town(tmp_path) as here:
        mapping = here.context.mappings["policy"]
        refs = [
            here.emias.put(
                "policy", mapping.write(Side.EMIAS, {**POLICY, "policy_number": number, "snils": None}, None)
            )
            for number in ("7756410834123450", "7756410834123451")
        ]
        await here.settles()
        plain, answer = here.gosuslugi.write, asyncio.Event()

        async def write(wanted: Any) -> Any:
            if wanted.doc["Телефон"] == "+7(916)0000001":
                await answer.wait()
            return await plain(wanted)

        here.gosuslugi.write = write  # type: ignore[method-assign]  # the same call, one of them held
        deliverer, stop = here.engine.deliverers[Side.GOSUSLUGI], asyncio.Event()
        running = asyncio.create_task(deliverer.run(stop))
        here.emias.edit("policy", refs[0], phone="+79160000001")
        await here.engine.pollers[Side.EMIAS].poll_once("policy")
        async with asyncio.timeout(60):
            while await here.database.read(deliveries.pending) != {**NOTHING_OWED, "in_flight": 1}:
                await asyncio.sleep(0.01)
            here.emias.edit("policy", refs[1], phone="+79160000002")
            await here.engine.pollers[Side.EMIAS].poll_once("policy")
            while not any(doc["Телефон"] == "+7(916)0000002" for doc in shown(here)):
                await asyncio.sleep(0.005)
        stop.set()
        answer.set()
        await running


async def test_a_clock_that_jumps_sends_nothing_twice(tmp_path: Path) -> None:
    """By the clock its lease is over, yet the request is on our own wire:
    the lease goes on, and its answer settles.
    """
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        mapping = here.context.mappings["policy"]
        ref = here.emias.put("policy", mapping.write(Side.EMIAS, {**POLICY, "snils": None}, None))
        await here.settles()
        plain, answer, calls = here.gosuslugi.write, asyncio.Event(), 0

        async def write(wanted: Any) -> Any:
            nonlocal calls
            calls += 1
            await answer.wait()
            return await plain(wanted)

        here.gosuslugi.write = write  # type: ignore[method-assign]  # the same call, held
        here.emias.edit("policy", ref, phone="+79160000001")
        await here.engine.pollers[Side.EMIAS].poll_once("policy")
        deliverer = here.engine.deliverers[Side.GOSUSLUGI]
        for _ in range(3):
            await deliverer._commit_and_dispatch()
            await asyncio.sleep(0)
            clock.at += 2 * here.context.lease
        assert calls == 1
        answer.set()
        assert await deliverer.run_until_idle(1.0)
        assert (calls, await here.states("policy")) == (1, {"level": 1})


async def test_creates_leave_once_their_side_has_been_read(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        here.emias.put(
            "policy", here.context.mappings["policy"].write(Side.EMIAS, {**POLICY, "snils": None}, None)
        )
        await here.engine.pollers[Side.EMIAS].poll_once("policy")
        deliverer = here.engine.deliverers[Side.GOSUSLUGI]
        assert not await deliverer.run_until_idle(0.0)
        assert here.gosuslugi.written() == []
        await here.engine.pollers[Side.GOSUSLUGI].poll_once("policy")
        assert await deliverer.run_until_idle(0.0)
        assert len(here.gosuslugi.written()) == 1


async def test_what_another_pair_has_just_made_is_not_ours(tmp_path: Path) -> None:
    """Its answer may not be committed yet. What a lost state has made is nobody's, and is taken.

    What we made for this one and another has by now, as after a correction, is the other's.
    """
    async with town(tmp_path) as here:
        policies(here, 2)
        await here.engine.poll_once()
        deliverer = here.engine.deliverers[Side.GOSUSLUGI]
        one, other = (
            await here.database.write(partial(claim, context=here.context, side=Side.GOSUSLUGI, limit=2))
        ).requests

        def made_by(pair: int) -> Observation:
            mark = here.context.cipher.mark(pair, 0)
            return Observation(
                side=Side.GOSUSLUGI, kind="policy", ref="new", version=1, doc=one.doc, origin=mark
            )

        assert await deliverer._classify_match(one, made_by(one.pair)) == "ours"
        assert await deliverer._classify_match(one, made_by(other.pair)) == "twin"
        assert await deliverer._classify_match(one, made_by(10**9)) == "ours"
        bound = ("policy", "gosuslugi", "new", other.pair, None)
        await here.database.write(lambda tx: record_refs.save(tx, [bound]))
        assert await deliverer._classify_match(one, made_by(one.pair)) == "twin"


async def test_a_wide_search_adopts_no_stranger(tmp_path: Path) -> None:
    """Some systems search by a part of the key only, such as visits by their hour:
    the others there are not ours.
    """
    async with town(tmp_path) as here:
        policies(here, 1)
        await here.engine.poll_once()
        stranger = {**POLICY, "policy_number": "7756410834123499", "snils": None}
        here.gosuslugi.put("policy", here.context.mappings["policy"].write(Side.GOSUSLUGI, stranger, None))
        plain = here.gosuslugi.find

        async def find(kind: str, *, origin: str | None = None, natural: Any = None) -> list[Observation]:
            return await plain(kind, origin=origin, natural=None if natural is None else {})

        here.gosuslugi.find = find  # type: ignore[method-assign]  # the same call, asked for less
        assert await here.engine.deliverers[Side.GOSUSLUGI].run_until_idle(1.0)
        assert len(shown(here)) == 2


def shown(here: Town) -> list[dict[str, Any]]:
    return [here.gosuslugi.doc("policy", ref) for ref in here.gosuslugi.refs("policy")]
