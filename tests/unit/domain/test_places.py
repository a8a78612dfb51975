"""Bulkheads: a slow kind or patient uses at most a fifth of the request slots, so others can proceed."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

from medmost.domain.bulkheads import PREFETCH_PER_SLOT, SLOW_RESPONSE_SECONDS, Bulkheads, SlotsSnapshot
from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.systems.contract import Write
from support.memory.app import Town, town

G, E = Side.GOSUSLUGI, Side.EMIAS
MAPPINGS = load_mappings()


def fill(places: Bulkheads, who: str, others: int, now: float) -> int:
    """Take all free slots and return the number of requests in flight."""
    while places.free(who, others, now) > 0:
        places.leave(who, now)
    return len(places._in_flight[who])


def test_unresponsive_kind_uses_a_fifth_of_slots() -> None:
    assert fill(Bulkheads(32), "slot", 0, 0.0) == 6
    assert fill(Bulkheads(3), "slot", 0, 0.0) == 1


def test_fast_responses_raise_limit_but_reserve_a_fifth() -> None:
    places = Bulkheads(30)
    for step in range(60):
        held = fill(places, "slot", 0, float(step))
        places.finish_request("slot", float(step), step + 0.02)
        for _ in range(held - 1):
            places.finish_request("slot", float(step), step + 0.02)
            places.leave("slot", step + 1.0)
    assert fill(places, "slot", 0, 61.0) == 24
    assert places.free("visit", 1, 61.0) == 6


def test_patient_claims_at_most_a_fifth_of_slots() -> None:
    slots = SlotsSnapshot(Bulkheads(30), {}, {b"patient": 4})
    assert [slots.turn(b"patient", more) for more in range(3)] == [True, True, False]
    assert slots.turn(b"another", 5)


def test_only_fast_kinds_are_prefetched() -> None:
    quick = Bulkheads(30)
    for step in range(30):
        quick.leave("slot", step * 0.1)
        quick.finish_request("slot", step * 0.1, step * 0.1 + 0.02)
    assert SlotsSnapshot(quick, {}, {}).room("slot", (), 3.0) == PREFETCH_PER_SLOT * 24
    assert SlotsSnapshot(quick, {"slot": 20}, {}).room("slot", (), 3.0) == PREFETCH_PER_SLOT * 24 - 20
    assert SlotsSnapshot(quick, {}, {}).room("visit", (), 3.0) == 6
    quick.leave("slot", 3.0)
    assert SlotsSnapshot(quick, {"slot": 5}, {}).room("slot", (), 3.0 + SLOW_RESPONSE_SECONDS * 2) == 0


def test_raised_limit_persists_between_claims() -> None:
    places = Bulkheads(30)
    for step in range(20):
        for _ in range(fill(places, "slot", 0, step * 0.1)):
            places.finish_request("slot", step * 0.1, step * 0.1 + 0.02)
    assert places.snapshot().free("slot", 0, 2.0) == 24
    assert places.free("slot", 0, 2.0 + SLOW_RESPONSE_SECONDS) == 6
    assert (places._limits, places._idle_since) == ({}, {})


def test_slow_response_resets_limit() -> None:
    places = Bulkheads(30)
    for _ in range(10):
        places.leave("slot", 0.0)
    assert places.free("slot", 0, SLOW_RESPONSE_SECONDS + 1) == 6 - 10
    places.finish_request("slot", 0.0, SLOW_RESPONSE_SECONDS + 1)
    assert places.free("slot", 0, 0.5) == 6 - 9


def test_snapshot_is_isolated_from_later_changes() -> None:
    places = Bulkheads(10)
    snapshot = places.snapshot()
    places.leave("slot", 0.0)
    assert (snapshot.free("slot", 0, 0.0), places.free("slot", 0, 0.0)) == (2, 1)


def policies(here: Town, number: int) -> None:
    example = {rule.name: rule.example for rule in MAPPINGS["policy"].rule.fields}
    for index in range(number):
        fields = example | {"policy_number": f"77564108341{index:05}", "snils": None}
        here.emias.put("policy", MAPPINGS["policy"].write(E, fields, None))


async def test_hanging_kind_does_not_block_others(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        policies(here, 40)
        example = {rule.name: rule.example for rule in MAPPINGS["organization"].rule.fields}
        await here.engine.poll_once()
        original_write, hanging = here.gosuslugi.write, asyncio.Event()
        most = 0

        async def slow(write: Write) -> Any:
            nonlocal most
            if write.kind == "policy":
                most += 1
                await hanging.wait()
            return await original_write(write)

        here.gosuslugi.write = slow  # type: ignore[method-assign]  # same signature, with a delay
        stop, deliverer = asyncio.Event(), here.engine.deliverers[G]
        running = asyncio.create_task(deliverer.run(stop))
        async with asyncio.timeout(30):
            while most < 12:
                await asyncio.sleep(0.01)
            here.emias.put(
                "organization", MAPPINGS["organization"].write(E, example | {"parent_oid": None}, None)
            )
            await here.engine.poll_once(["organization"])
            while not here.gosuslugi.refs("organization"):
                await asyncio.sleep(0.01)
        assert most == 12  # of 64 slots
        hanging.set()
        async with asyncio.timeout(30):
            while len(here.gosuslugi.refs("policy")) < 40:
                await asyncio.sleep(0.01)
        stop.set()
        await running
