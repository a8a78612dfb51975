"""Bulkheads: a slow kind or patient uses at most a fifth of the request slots, so others can proceed."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Side
from medmost.domain.traffic.bulkheads import (
    NOT_STARTED,
    PREFETCH_PER_SLOT,
    SLOW_RESPONSE_SECONDS,
    Bulkheads,
    SlotsSnapshot,
)
from medmost.domain.traffic.priorities import LAST_RANK, Lane, Priority, lane_of
from medmost.mapping import load_mappings
from medmost.systems.contract import Write
from support.memory.app import MemoryEnv, memory_env

MAPPINGS = load_mappings()


def fill(bulkheads: Bulkheads, owner: str, others: int, now: float) -> int:
    """Take all free slots and return the number of requests in flight."""
    while bulkheads.free_slots(owner, others, now) > 0:
        bulkheads.start_request(owner, now)
    return len(bulkheads._in_flight[owner])


def test_unresponsive_kind_uses_a_fifth_of_slots() -> None:
    assert fill(Bulkheads(32), "slot", 0, 0.0) == 6
    assert fill(Bulkheads(3), "slot", 0, 0.0) == 1


def test_signing_time_leaves_the_slots_of_documents_in_use() -> None:
    def slots_after(seconds: float, kind: str) -> int:
        bulkheads = Bulkheads(32, ["result"]).snapshot()
        for step in range(5):
            for _ in range(fill(bulkheads, kind, 0, step * seconds)):
                bulkheads.finish_request(kind, step * seconds, (step + 1) * seconds)
        return fill(bulkheads, kind, 0, 5 * seconds)

    assert [slots_after(1.5, "result"), slots_after(4.0, "result"), slots_after(1.5, "slot")] == [26, 6, 6]


def test_fast_responses_raise_limit_but_reserve_a_fifth() -> None:
    bulkheads = Bulkheads(30)
    for step in range(60):
        acquired = fill(bulkheads, "slot", 0, float(step))
        bulkheads.finish_request("slot", float(step), step + 0.02)
        for _ in range(acquired - 1):
            bulkheads.finish_request("slot", float(step), step + 0.02)
            bulkheads.start_request("slot", step + 1.0)
    assert fill(bulkheads, "slot", 0, 61.0) == 24
    assert bulkheads.free_slots("visit", 1, 61.0) == 6


def test_patient_claims_at_most_a_fifth_of_slots() -> None:
    slots = SlotsSnapshot(Bulkheads(30), {}, {b"patient": 4})
    assert [slots.admits_patient(b"patient", count) for count in range(3)] == [True, True, False]
    assert slots.admits_patient(b"another", 5)


def test_only_fast_kinds_are_prefetched() -> None:
    quick = Bulkheads(30)
    for step in range(30):
        quick.start_request("slot", step * 0.1)
        quick.finish_request("slot", step * 0.1, step * 0.1 + 0.02)
    assert SlotsSnapshot(quick, {}, {}).claim_capacity("slot", (), 3.0) == PREFETCH_PER_SLOT * 24
    assert (
        SlotsSnapshot(quick, {"slot": 20}, {}).claim_capacity("slot", (), 3.0) == PREFETCH_PER_SLOT * 24 - 20
    )
    assert SlotsSnapshot(quick, {}, {}).claim_capacity("visit", (), 3.0) == 6
    quick.start_request("slot", 3.0)
    assert (
        SlotsSnapshot(quick, {"slot": 5}, {}).claim_capacity("slot", (), 3.0 + SLOW_RESPONSE_SECONDS * 2) == 0
    )


def test_fast_kinds_are_prefetched_however_many_compete() -> None:
    quick = Bulkheads(32)
    quick.start_request("0", 0.0)
    quick.finish_request("0", 0.0, 0.02)
    for count in range(1, 9):
        capacity = SlotsSnapshot(quick, {}, {}).claim_capacity("0", map(str, range(count)), 0.1)
        assert 4 * quick.base_limit <= capacity <= PREFETCH_PER_SLOT * (32 - quick.base_limit) / count


def test_raised_limit_persists_between_claims() -> None:
    bulkheads = Bulkheads(30)
    for step in range(20):
        for _ in range(fill(bulkheads, "slot", 0, step * 0.1)):
            bulkheads.finish_request("slot", step * 0.1, step * 0.1 + 0.02)
    assert bulkheads.snapshot().free_slots("slot", 0, 2.0) == 24
    assert bulkheads.free_slots("slot", 0, 2.0 + SLOW_RESPONSE_SECONDS) == 6
    assert (bulkheads._limits, bulkheads._idle_since) == ({}, {})


def test_slow_response_resets_limit() -> None:
    """The free slots are negative while more requests run than the limit allows."""
    bulkheads = Bulkheads(30)
    base_limit, running = 6, 10
    for _ in range(running):
        bulkheads.start_request("slot", 0.0)
    assert bulkheads.free_slots("slot", 0, SLOW_RESPONSE_SECONDS + 1) == base_limit - running
    bulkheads.finish_request("slot", 0.0, SLOW_RESPONSE_SECONDS + 1)
    assert bulkheads.free_slots("slot", 0, 0.5) == base_limit - (running - 1)


def test_snapshot_is_isolated_from_later_changes() -> None:
    bulkheads = Bulkheads(10)
    snapshot = bulkheads.snapshot()
    bulkheads.start_request("slot", 0.0)
    assert (snapshot.free_slots("slot", 0, 0.0), bulkheads.free_slots("slot", 0, 0.0)) == (2, 1)


def policies(env: MemoryEnv, number: int) -> None:
    example = {rule.name: rule.example for rule in MAPPINGS["policy"].rule.fields}
    for index in range(number):
        fields = example | {"policy_number": f"77564108341{index:05}", "snils": None}
        env.emias.put("policy", MAPPINGS["policy"].write(Side.EMIAS, fields, None))


async def test_hanging_kind_does_not_block_others(tmp_path: Path) -> None:
    async with memory_env(tmp_path, threads=True) as env:
        policies(env, 40)
        example = {rule.name: rule.example for rule in MAPPINGS["organization"].rule.fields}
        await env.engine.poll_once()
        original_write = env.gosuslugi.write
        hanging = asyncio.Event()
        peak = 0

        async def slow(write: Write) -> Any:
            nonlocal peak
            if write.kind == "policy":
                peak += 1
                await hanging.wait()
            return await original_write(write)

        env.gosuslugi.write = slow  # type: ignore[method-assign]  # same signature, with a delay
        stop = asyncio.Event()
        deliverer = env.engine.deliverers[Side.GOSUSLUGI]
        delivery_task = asyncio.create_task(deliverer.run(stop))
        async with asyncio.timeout(30):
            while peak < 12:
                await asyncio.sleep(0.01)
            env.emias.put(
                "organization",
                MAPPINGS["organization"].write(Side.EMIAS, example | {"parent_oid": None}, None),
            )
            await env.engine.poll_once(["organization"])
            while not env.gosuslugi.refs("organization"):
                await asyncio.sleep(0.01)
        assert peak == 12  # of 64 slots
        hanging.set()
        async with asyncio.timeout(30):
            while len(env.gosuslugi.refs("policy")) < 40:
                await asyncio.sleep(0.01)
        stop.set()
        await delivery_task


def test_turns_of_a_long_history_are_spread_over_at_most_an_hour() -> None:
    slots = SlotsSnapshot(Bulkheads(30), {}, {b"patient": 6}, {b"patient": 12})
    assert [slots.max_turn_seconds(b"patient", count) for count in (0, 6, 10**6)] == [3, 4, 3600]


def test_claimed_history_leaves_room_only_for_current_changes() -> None:
    kinds = Bulkheads(40)
    kinds.start_request("result", 0.0)
    kinds.finish_request("result", 0.0, 0.1)
    slots = SlotsSnapshot(kinds, {"result": 1000}, {}, current={"result": 1})
    assert slots.lane_capacity(lane_of(LAST_RANK, "result", 0.1), [], 0.1) == 0
    assert slots.lane_capacity(lane_of(0, "result", 0.1), [], 0.1) == 1


def test_throttled_history_claims_the_slots_for_one_kind_at_a_time() -> None:
    kinds = ["slot", "visit", "result", "vaccination", "schedule"]
    bulkheads = Bulkheads(64)

    def capacity(kind: str, now: float, priority: Priority = Priority.OLD_HISTORY) -> int:
        return SlotsSnapshot(bulkheads.snapshot(), {}, {}).lane_capacity(
            Lane(priority, kind, 0, 0), kinds, now
        )

    assert capacity("visit", 0.0) == 12
    for _ in range(52):
        bulkheads.start_request("slot", 0.0)
        bulkheads.restart_request("slot", 0.0, NOT_STARTED, 0.0)
    assert capacity("visit", 8.0) == 0
    assert capacity("slot", 8.0, Priority.CURRENT) == 3
    for _ in range(52):
        bulkheads.restart_request("slot", NOT_STARTED, 8.0, 8.0)
    assert capacity("visit", 8.5) == 0
    assert capacity("visit", 9.5) == 52, "a slow kind must not hold up the others"
    assert capacity("slot", 9.5) == 0
    assert capacity("visit", 14.0) == 12


def test_request_that_is_canceled_while_it_waits_ends_the_throttling() -> None:
    bulkheads = Bulkheads(64)
    bulkheads.start_request("slot", 0.0)
    bulkheads.restart_request("slot", 0.0, NOT_STARTED, 0.0)
    assert bulkheads.is_throttled(60.0)
    bulkheads.finish_request("slot", NOT_STARTED, 60.0)
    assert not bulkheads.is_throttled(120.0)


def test_wait_for_the_rate_limit_is_remembered() -> None:
    bulkheads = Bulkheads(30)
    bulkheads.start_request("result", 1.0)
    assert not bulkheads.was_throttled_since(0.0)
    bulkheads.restart_request("result", 1.0, NOT_STARTED, 2.0)
    assert bulkheads.was_throttled_since(3.0)
    bulkheads.restart_request("result", NOT_STARTED, 4.0, 4.0)
    assert [bulkheads.was_throttled_since(moment) for moment in (3.0, 5.0)] == [True, False]


def test_throttled_history_leaves_a_patient_slots_for_current_changes() -> None:
    bulkheads = Bulkheads(30)
    bulkheads.start_request("result", 0.0)
    slots = SlotsSnapshot(bulkheads, {}, {b"patient": 10}, patients_history={b"patient": 6})
    assert not slots.admits_current_change(b"patient", 0, 1.0)
    bulkheads.restart_request("result", 0.0, NOT_STARTED, 1.0)
    assert [slots.admits_current_change(b"patient", count, 1.0) for count in range(3)] == [True, True, False]
    assert not slots.admits_patient(b"patient", 0)


def test_late_response_does_not_raise_the_limit() -> None:
    bulkheads = Bulkheads(40)
    for started_at in (0.0, 1.1, 1.1):
        bulkheads.start_request("result", started_at)
    bulkheads.finish_request("result", 0.0, 1.2)
    assert bulkheads.limit("result", 0, 1.2) == bulkheads.base_limit


def test_slow_key_leaves_half_of_the_reserved_slots_free() -> None:
    bulkheads = Bulkheads(40)
    for _ in range(35):
        bulkheads.start_request("result", 0.0)
    assert bulkheads.express_slots("result", 2.0) == 2
    bulkheads.start_request("result", 0.0)
    assert bulkheads.express_slots("result", 2.0) == 0


def test_waiting_requests_do_not_hide_a_slow_key() -> None:
    bulkheads = Bulkheads(40)
    for _ in range(3):
        bulkheads.start_request("result", 0.0)
    for _ in range(2):
        bulkheads.restart_request("result", 0.0, NOT_STARTED, 0.0)
    assert bulkheads.is_slow("result", 2.0)


def test_lone_kind_uses_every_slot_if_no_other_is_expected() -> None:
    bulkheads = Bulkheads(32)
    bulkheads.command_key_count = 1
    assert bulkheads.snapshot().limit("slot", 0, 0.0) == 32
    assert bulkheads.limit("slot", 1, 0.0) == 6
    assert fill(bulkheads, "slot", 0, 0.0) == 32
    assert bulkheads.limit("slot", 0, 2 * SLOW_RESPONSE_SECONDS) == 6


@pytest.mark.parametrize(("kinds", "shares"), [("a", [31]), ("ab", [16, 15]), ("abc", [11, 11, 9])])
def test_kinds_of_a_command_share_all_slots_but_one(kinds: str, shares: list[int]) -> None:
    bulkheads = Bulkheads(32)
    bulkheads.command_key_count = 4
    for kind in kinds * 32:
        bulkheads.start_request(kind, 0.0)
        bulkheads.finish_request(kind, 0.0, 0.0)
    assert [fill(bulkheads, kind, len(kinds) - 1, 0.0) for kind in kinds] == shares
    assert bulkheads.free_slots("next", len(kinds), 0.0) > 0


def test_lone_kind_leaves_the_reserve_while_the_system_is_throttled() -> None:
    bulkheads = Bulkheads(32)
    bulkheads.command_key_count = 1
    bulkheads.start_request("slot", 0.0)
    bulkheads.restart_request("slot", 0.0, NOT_STARTED, 0.0)
    assert bulkheads.limit("slot", 0, 0.0) == 26


async def test_command_with_one_kind_uses_every_connection_and_restores_the_reserve(tmp_path: Path) -> None:
    async with memory_env(tmp_path, connections=dict.fromkeys(Side, 10)) as env:
        policies(env, 12)
        await env.engine.poll_once()
        original_write = env.gosuslugi.write
        all_connections = asyncio.Event()
        started = 0

        async def wait_for_the_others(write: Write) -> Any:
            nonlocal started
            started += 1
            if started == 10:
                all_connections.set()
            await all_connections.wait()
            return await original_write(write)

        env.gosuslugi.write = wait_for_the_others  # type: ignore[method-assign]  # same signature
        deliverer = env.engine.deliverers[Side.GOSUSLUGI]
        async with asyncio.timeout(30):
            await deliverer.run_until_idle(0)
        assert len(env.gosuslugi.refs("policy")) == 12
        assert deliverer._slots._bulkheads.limit("visit", 0, env.context.clock.now()) == 2
