"""Send slots: a slot never waits for a commit, and a hanging kind does not block others."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Side
from medmost.domain.traffic.bulkheads import PREFETCH_PER_SLOT, SLOW_RESPONSE_SECONDS
from medmost.domain.traffic.priorities import LAST_RANK, Priority, lane_of
from medmost.mapping import load_mappings
from medmost.store.records.outbox import deliveries
from medmost.sync.outbound.send_slots import SendSlots
from support.engine.requests import put_request
from support.memory.app import ManualClock, memory_env

pytestmark = pytest.mark.slow

POLICY = {rule.name: rule.example for rule in load_mappings()["policy"].rule.fields}


def fast_slots(number: int) -> SendSlots:
    """Return slots whose policy requests have all had immediate responses."""
    slots = SendSlots(number)
    for step in range(2 * number):
        slots.enqueue([put_request(step)])
        for sent_request in list(slots.start_ready(step * 0.01)):
            slots.finish(sent_request, step * 0.01)
    return slots


def test_queued_request_takes_next_free_slot() -> None:
    slots = fast_slots(10)
    now = 0.2
    slots.enqueue(put_request(pair) for pair in range(12))
    released = list(slots.start_ready(now))
    assert [sent_request.pair for sent_request in released] == list(range(8))  # a fifth stays reserved
    assert list(slots.start_ready(now)) == []
    slots.finish(released[3], now)
    assert [sent_request.pair for sent_request in slots.start_ready(now)] == [8]
    assert (len(slots), slots.tokens()[11]) == (11, 110)


def test_other_kind_overtakes_queued_requests() -> None:
    slots = fast_slots(10)
    slots.enqueue([*(put_request(pair) for pair in range(12)), put_request(99, "visit")])
    assert 99 in [sent_request.pair for sent_request in slots.start_ready(0.2)]


def test_capacity_is_a_full_batch_or_zero() -> None:
    slots = SendSlots(10)
    assert slots.claim_capacity() == PREFETCH_PER_SLOT * 10
    slots.enqueue(put_request(pair) for pair in range(PREFETCH_PER_SLOT * 10 - 10))
    assert slots.claim_capacity() == 10
    slots.enqueue([put_request(PREFETCH_PER_SLOT * 10)])
    assert slots.claim_capacity() == 0


def test_queued_requests_are_released_when_responses_slow_down() -> None:
    slots = fast_slots(10)
    slots.enqueue(put_request(pair, patient=b"patient") for pair in range(12))
    assert len(list(slots.start_ready(0.2))) == 8
    assert slots.release_queued(0.3) == []
    assert [sent_request.pair for sent_request in slots.release_queued(0.3 + SLOW_RESPONSE_SECONDS)] == [
        8,
        9,
        10,
        11,
    ]
    assert (len(slots), slots.snapshot().admits_patient(b"patient", 0)) == (8, False)


async def test_unsent_request_needs_no_read_back_after_restart(tmp_path: Path) -> None:
    """Stop while one kind fills the slots. Queued requests become due again and need no read-back."""
    async with memory_env(tmp_path, in_flight=5, threads=True) as env:
        mapping = env.context.mappings["policy"]
        patients = [
            {**POLICY, "policy_number": f"77564108341234{number}", "snils": None} for number in range(10, 40)
        ]
        refs = [env.emias.put("policy", mapping.write(Side.EMIAS, fields, None)) for fields in patients]
        await env.synchronize()
        deliverer = env.engine.deliverers[Side.GOSUSLUGI]
        stop = asyncio.Event()
        respond = asyncio.Event()
        original = env.gosuslugi.write
        read = env.gosuslugi.read
        calls = 0
        read_count = 0

        async def write(wanted: Any) -> Any:
            nonlocal calls
            calls += 1
            await respond.wait()
            return await original(wanted)

        async def recording_read(kind: str, ref: str) -> Any:
            nonlocal read_count
            read_count += 1
            return await read(kind, ref)

        env.gosuslugi.write, env.gosuslugi.read = write, recording_read  # type: ignore[method-assign]  # wrappers
        for ref in refs:
            env.emias.edit("policy", ref, phone="+79160000001")
        await env.engine.pollers[Side.EMIAS].poll_once("policy")
        running = asyncio.create_task(deliverer.run(stop))
        async with asyncio.timeout(60):
            while (await env.database.read(deliveries.pending))["in_flight"] <= calls or not calls:
                await asyncio.sleep(0.005)
        stop.set()
        env.engine.wakeup.notify(deliverer.topic)  # as the engine does
        await asyncio.sleep(0.01)
        sent = calls
        respond.set()
        await running
        assert calls == sent < 10
        await env.synchronize()
        assert calls == 30
        assert read_count < 5, "only occasional schema checks, not a read for each record"


async def test_one_slow_response_leaves_its_kind_a_fifth_of_slots(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock, in_flight=10) as env:
        mapping = env.context.mappings["policy"]
        patients = [
            {**POLICY, "policy_number": f"775641083412345{number}", "snils": None} for number in range(2)
        ]
        refs = [env.emias.put("policy", mapping.write(Side.EMIAS, fields, None)) for fields in patients]
        await env.synchronize()
        original = env.gosuslugi.write
        respond = asyncio.Event()
        calls = 0

        async def write(wanted: Any) -> Any:
            nonlocal calls
            calls += 1
            if calls == 1:
                await respond.wait()
            return await original(wanted)

        env.gosuslugi.write = write  # type: ignore[method-assign]  # blocks the first call
        deliverer = env.engine.deliverers[Side.GOSUSLUGI]
        for ref in refs:
            env.emias.edit("policy", ref, phone="+79160000001")
            await env.engine.pollers[Side.EMIAS].poll_once("policy")
            await deliverer._commit_and_dispatch()
            await asyncio.sleep(0)
            clock.at += 2 * SLOW_RESPONSE_SECONDS
        assert calls == 2
        respond.set()
        assert await deliverer.run_until_idle(1.0)


def slots_full_of_history(now: float) -> SendSlots:
    slots = fast_slots(40)
    history = [put_request(pair) for pair in range(32 * PREFETCH_PER_SLOT)]
    for request in history:
        request.priority = Priority.OLD_HISTORY
    slots.enqueue(history)
    assert len(list(slots.start_ready(now))) == 32
    return slots


def test_current_change_does_not_wait_for_a_slot_that_history_occupies() -> None:
    now = 0.8
    slots = slots_full_of_history(now)
    current = lane_of(0, "policy", now)
    assert slots.snapshot().lane_capacity(lane_of(LAST_RANK, "policy", now), [], now) == 0
    assert slots.snapshot().lane_capacity(current, [], now) == 2
    slots.enqueue(put_request(pair) for pair in (1001, 1002, 1003))
    first, second = slots.start_ready(now)
    assert (first.pair, second.pair) == (1001, 1002)  # most of the last fifth stays reserved
    assert slots.snapshot().lane_capacity(current, [], now) == 0
    slots.finish(first, now)
    assert [request.pair for request in slots.start_ready(now)] == [1003]


def test_current_change_has_a_slot_while_history_is_slow() -> None:
    slots = slots_full_of_history(0.8)
    now = 0.9 + SLOW_RESPONSE_SECONDS
    slots.enqueue(put_request(pair) for pair in range(1001, 1010))
    assert [request.pair for request in slots.start_ready(now)] == [1001, 1002]
    assert list(slots.start_ready(now + 10)) == []


@pytest.mark.parametrize(("late", "is_slow"), [(1, False), (15, False), (17, True)])
def test_kind_is_slow_only_if_half_of_its_requests_are_late(late, is_slow) -> None:
    slots = fast_slots(40)
    slots.enqueue(put_request(pair, patient=bytes([pair // 8])) for pair in range(200))
    running = list(slots.start_ready(0.8))[late:]
    for now in (1.3, 1.7, 2.1):
        started = []
        for request in running:
            slots.finish(request, now)
            started += slots.start_ready(now)
        running = started
    assert (len(running), bool(slots.release_queued(now))) == (0 if is_slow else 32 - late, is_slow)
