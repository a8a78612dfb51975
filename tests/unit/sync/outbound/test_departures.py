"""From claim to landing: a place never waits for a commit,
and a kind that hangs keeps nobody else waiting.
"""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

from medmost.domain.bulkheads import PREFETCH_PER_SLOT, SLOW_RESPONSE_SECONDS
from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.store.records import deliveries
from medmost.sync.outbound.send import Request
from medmost.sync.outbound.send_slots import SendSlots
from support.memory.app import HandClock, town

POLICY = {rule.name: rule.example for rule in load_mappings()["policy"].rule.fields}


def flight(pair: int, kind: str = "policy", patient: bytes | None = None) -> Request:
    return Request(
        pair=pair, side=Side.EMIAS, kind=kind, token=pair * 10, lease_until=60.0, op="put", ref=str(pair),
        doc={},
        base={}, expected=1, key="", origin=None, natural=None, again=False, only_look=False, repeat=False,
        ended=False,
        correlation="", first_at=0.0, patient=patient,
    )  # fmt: skip


def quick(number: int) -> SendSlots:
    """One whose policies were all answered at once so far."""
    made = SendSlots(number)
    for turn in range(2 * number):
        made.enqueue([flight(turn)])
        for one in list(made.leaving(turn * 0.01)):
            made.landed(one, turn * 0.01)
    return made


def test_whoever_lies_ready_takes_the_next_place() -> None:
    made, now = quick(10), 0.2
    made.enqueue(flight(pair) for pair in range(12))
    left = list(made.leaving(now))
    assert [one.pair for one in left] == list(range(8))  # never the last fifth
    assert list(made.leaving(now)) == []
    made.landed(left[3], now)
    assert [one.pair for one in made.leaving(now)] == [8]
    assert (len(made), made.tokens()[11]) == (11, 110)


def test_another_kind_leaves_past_those_that_lie_ready() -> None:
    made = quick(10)
    made.enqueue([*(flight(pair) for pair in range(12)), flight(99, "visit")])
    assert 99 in [one.pair for one in made.leaving(0.2)]


def test_room_is_for_a_whole_load_or_none() -> None:
    made = SendSlots(10)
    assert made.room() == PREFETCH_PER_SLOT * 10
    made.enqueue(flight(pair) for pair in range(PREFETCH_PER_SLOT * 10 - 10))
    assert made.room() == 10
    made.enqueue([flight(PREFETCH_PER_SLOT * 10)])
    assert made.room() == 0


def test_what_lies_ready_goes_back_once_answers_come_late() -> None:
    made = quick(10)
    made.enqueue(flight(pair, patient=b"patient") for pair in range(12))
    assert len(list(made.leaving(0.2))) == 8
    assert made.release_queued(0.3) == []
    assert [one.pair for one in made.release_queued(0.3 + SLOW_RESPONSE_SECONDS)] == [8, 9, 10, 11]
    assert (len(made), made.wire().turn(b"patient", 0)) == (8, False)


async def test_what_never_left_starts_clean_the_next_time(tmp_path: Path) -> None:
    """Told to stop while one kind fills the wire:
    what lay ready is due as before, and no look for it is needed.
    """
    async with town(tmp_path, in_flight=5) as here:
        mapping = here.context.mappings["policy"]
        people = [
            {**POLICY, "policy_number": f"77564108341234{number}", "snils": None} for number in range(10, 40)
        ]
        refs = [here.emias.put("policy", mapping.write(Side.EMIAS, fields, None)) for fields in people]
        await here.settles()
        deliverer, stop, answer = here.engine.deliverers[Side.GOSUSLUGI], asyncio.Event(), asyncio.Event()
        plain, read, calls, looks = here.gosuslugi.write, here.gosuslugi.read, 0, 0

        async def write(wanted: Any) -> Any:
            nonlocal calls
            calls += 1
            await answer.wait()
            return await plain(wanted)

        async def look(kind: str, ref: str) -> Any:
            nonlocal looks
            looks += 1
            return await read(kind, ref)

        here.gosuslugi.write, here.gosuslugi.read = write, look  # type: ignore[method-assign]  # the same calls, held
        for ref in refs:
            here.emias.edit("policy", ref, phone="+79160000001")
        await here.engine.pollers[Side.EMIAS].poll_once("policy")
        running = asyncio.create_task(deliverer.run(stop))
        async with asyncio.timeout(60):
            while (await here.database.read(deliveries.pending))["in_flight"] <= calls or not calls:
                await asyncio.sleep(0.005)
        stop.set()
        here.engine.bell.ring(deliverer.topic)  # as the engine does
        await asyncio.sleep(0.01)
        sent = calls
        answer.set()
        await running
        assert calls == sent < 10
        await here.settles()
        assert calls == 30
        assert looks < 5, "a look now and then at the system's present form, none for each record"


async def test_one_late_answer_leaves_its_kind_a_fifth_of_the_places(tmp_path: Path) -> None:
    clock = HandClock()
    async with town(tmp_path, clock=clock, in_flight=10) as here:
        mapping = here.context.mappings["policy"]
        people = [
            {**POLICY, "policy_number": f"775641083412345{number}", "snils": None} for number in range(2)
        ]
        refs = [here.emias.put("policy", mapping.write(Side.EMIAS, fields, None)) for fields in people]
        await here.settles()
        plain, answer, calls = here.gosuslugi.write, asyncio.Event(), 0

        async def write(wanted: Any) -> Any:
            nonlocal calls
            calls += 1
            if calls == 1:
                await answer.wait()
            return await plain(wanted)

        here.gosuslugi.write = write  # type: ignore[method-assign]  # the same call, the first one held
        deliverer = here.engine.deliverers[Side.GOSUSLUGI]
        for ref in refs:
            here.emias.edit("policy", ref, phone="+79160000001")
            await here.engine.pollers[Side.EMIAS].poll_once("policy")
            await deliverer._commit_and_dispatch()
            await asyncio.sleep(0)
            clock.at += 2 * SLOW_RESPONSE_SECONDS
        assert calls == 2
        answer.set()
        assert await deliverer.run_until_idle(1.0)
