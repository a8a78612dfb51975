"""A record that medmost created for a pair belongs to it, even if another record was adopted meanwhile."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import msgspec
import pytest

from medmost.domain.record import Observation, Side
from medmost.sync.inbound.ingest import WEBHOOK, ingest_mapped
from medmost.systems.contract import Write
from medmost.systems.error_mapping import lost_response_error
from support.memory.app import HandClock, Town, town
from support.memory.visits import ANNA, anna_arrives, pass_minutes, visit

G, E = Side.GOSUSLUGI, Side.EMIAS
STATUS = {G: "Статус записи", E: "status"}
CANCELLED = {G: "Отменена", E: "CANCELLED"}
BOOKED = {G: "Записан", E: "BOOKED"}
both_sides = pytest.mark.parametrize("side", [G, E])


def first_write(here: Town, side: Side, then: Callable[[Write, Any], Awaitable[Any]]) -> None:
    """Call `then` after the next write to `side` takes effect, and return its result as the response."""
    system = here.systems[side]
    send = system.write

    async def write(asked: Write) -> Any:
        system.write = send  # type: ignore[method-assign]
        return await then(asked, await send(asked))

    system.write = write  # type: ignore[method-assign]


async def run_until_stable(here: Town, clock: HandClock) -> None:
    for _ in range(4):
        await here.engine.poll_once()
        for side in (E, G):
            await pass_minutes(here, clock, side, 2)


def statuses(here: Town, side: Side) -> list[str]:
    system = here.systems[side]
    return sorted(system.doc("visit", ref)[STATUS[side]] for ref in system.refs("visit"))


async def receive_webhook(here: Town, seen: Observation) -> None:
    """Ingest an observation as if it came from a webhook."""
    await here.database.write(
        lambda tx: ingest_mapped(tx, here.context, [here.context.map_observation(seen)], act=WEBHOOK)
    )


async def both_show_two_visits(here: Town) -> None:
    assert await here.states("visit") == {"level": 2}
    for side in (G, E):
        assert statuses(here, side) == sorted([BOOKED[side], CANCELLED[side]])


@both_sides
@pytest.mark.parametrize("answered", [True, False])
async def test_slot_rebooked_before_create_response(tmp_path: Path, side: Side, answered: bool) -> None:
    """The copy is canceled and its slot rebooked. The new visit arrives first, and both are synchronized."""
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        await anna_arrives(here)
        system = here.systems[side]

        async def cancel(_: Write, answer: Any) -> Any:
            system.edit("visit", answer.ref, **{STATUS[side]: CANCELLED[side]})
            rebooked = system.seen("visit", system.put("visit", visit(side, ANNA)))
            await receive_webhook(here, rebooked)
            if not answered:
                raise lost_response_error(side, "no answer")
            return answer

        first_write(here, side, cancel)
        here.systems[side.other].put("visit", visit(side.other, ANNA))
        await run_until_stable(here, clock)
        await both_show_two_visits(here)


@both_sides
async def test_slot_booked_by_other_system_before_canceled_copy_is_known(tmp_path: Path, side: Side) -> None:
    """A visit is booked and canceled immediately. Its canceled copy coexists with the system's own visit."""
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        await anna_arrives(here)
        system = here.systems[side]
        before = system.now()

        async def booked(_: Write, answer: Any) -> Any:
            own = system.seen("visit", system.put("visit", visit(side, ANNA), at=before))
            await receive_webhook(here, own)
            return answer

        first_write(here, side, booked)
        other = here.systems[side.other]
        other.put("visit", visit(side.other, ANNA) | {STATUS[side.other]: CANCELLED[side.other]})
        await run_until_stable(here, clock)
        await both_show_two_visits(here)


@both_sides
async def test_canceled_visit_mistaken_for_copy_does_not_wait(tmp_path: Path, side: Side) -> None:
    """The system's own visit is canceled during the create, so it has already released the slot."""
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        await anna_arrives(here)
        system = here.systems[side]

        async def cancel(_: Write, answer: Any) -> Any:
            own = system.seen(
                "visit", system.put("visit", visit(side, ANNA) | {STATUS[side]: CANCELLED[side]})
            )
            await receive_webhook(here, own)
            return answer

        first_write(here, side, cancel)
        here.systems[side.other].put("visit", visit(side.other, ANNA))
        await run_until_stable(here, clock)
        await both_show_two_visits(here)


@both_sides
async def test_record_created_twice_requires_review(tmp_path: Path, side: Side) -> None:
    """The system ignored the idempotency key. The data does not determine which record to retain."""
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        await anna_arrives(here)

        async def twice(asked: Write, answer: Any) -> Any:
            await here.systems[side].write(msgspec.structs.replace(asked, key="forgotten"))
            return answer

        first_write(here, side, twice)
        here.systems[side.other].put("visit", visit(side.other, ANNA))
        await run_until_stable(here, clock)
        assert await here.states("visit") == {"ambiguous": 1}
        assert (len(statuses(here, side)), len(statuses(here, side.other))) == (2, 1)
