"""A record that we made for a pair is that pair's, whatever has been taken for it meanwhile."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import msgspec
import pytest

from medmost.domain.record import Observation, Side
from medmost.sync.inbound.ingest import WEBHOOK, ingest_mapped
from medmost.systems.contract import Write
from medmost.systems.error_mapping import lost
from support.memory.app import HandClock, Town, town
from support.memory.visits import ANNA, anna_arrives, pass_minutes, visit

G, E = Side.GOSUSLUGI, Side.EMIAS
STATUS = {G: "Статус записи", E: "status"}
CANCELLED = {G: "Отменена", E: "CANCELLED"}
BOOKED = {G: "Записан", E: "BOOKED"}
both = pytest.mark.parametrize("side", [G, E])


def first_write(here: Town, side: Side, then: Callable[[Write, Any], Awaitable[Any]]) -> None:
    """`then` happens between the effect of the next write to `side` and its answer, which it gives."""
    system = here.systems[side]
    send = system.write

    async def write(asked: Write) -> Any:
        system.write = send  # type: ignore[method-assign]
        return await then(asked, await send(asked))

    system.write = write  # type: ignore[method-assign]


async def quiet_down(here: Town, clock: HandClock) -> None:
    for _ in range(4):
        await here.engine.poll_once()
        for side in (E, G):
            await pass_minutes(here, clock, side, 2)


def shown(here: Town, side: Side) -> list[str]:
    system = here.systems[side]
    return sorted(system.doc("visit", ref)[STATUS[side]] for ref in system.refs("visit"))


async def hear(here: Town, seen: Observation) -> None:
    """A notice of the system comes in."""
    await here.database.write(
        lambda tx: ingest_mapped(tx, here.context, [here.context.map_observation(seen)], act=WEBHOOK)
    )


async def both_show_two_visits(here: Town) -> None:
    assert await here.states("visit") == {"level": 2}
    for side in (G, E):
        assert shown(here, side) == sorted([BOOKED[side], CANCELLED[side]])


@both
@pytest.mark.parametrize("answered", [True, False])
async def test_hour_booked_again_before_our_create_is_answered(
    tmp_path: Path, side: Side, answered: bool
) -> None:
    """Our copy was called off and its hour booked anew, and of the new visit we hear first:
    two visits at both.
    """
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        await anna_arrives(here)
        system = here.systems[side]

        async def called_off(_: Write, answer: Any) -> Any:
            system.edit("visit", answer.ref, **{STATUS[side]: CANCELLED[side]})
            again = system.seen("visit", system.put("visit", visit(side, ANNA)))
            await hear(here, again)
            if not answered:
                raise lost(side, "no answer")
            return answer

        first_write(here, side, called_off)
        here.systems[side.other].put("visit", visit(side.other, ANNA))
        await quiet_down(here, clock)
        await both_show_two_visits(here)


@both
async def test_hour_booked_by_the_other_system_before_our_cancelled_copy_is_known(
    tmp_path: Path, side: Side
) -> None:
    """Booked here and called off at once;
    the copy is made as cancelled, beside a visit of the system's own.
    """
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        await anna_arrives(here)
        system = here.systems[side]
        before = system.now()

        async def booked(_: Write, answer: Any) -> Any:
            own = system.seen("visit", system.put("visit", visit(side, ANNA), at=before))
            await hear(here, own)
            return answer

        first_write(here, side, booked)
        other = here.systems[side.other]
        other.put("visit", visit(side.other, ANNA) | {STATUS[side.other]: CANCELLED[side.other]})
        await quiet_down(here, clock)
        await both_show_two_visits(here)


@both
async def test_called_off_visit_that_was_taken_for_our_copy_waits_for_nothing(
    tmp_path: Path, side: Side
) -> None:
    """The system's own visit of that hour is called off while we make ours:
    it has given the hour up already.
    """
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        await anna_arrives(here)
        system = here.systems[side]

        async def called_off(_: Write, answer: Any) -> Any:
            own = system.seen(
                "visit", system.put("visit", visit(side, ANNA) | {STATUS[side]: CANCELLED[side]})
            )
            await hear(here, own)
            return answer

        first_write(here, side, called_off)
        here.systems[side.other].put("visit", visit(side.other, ANNA))
        await quiet_down(here, clock)
        await both_show_two_visits(here)


@both
async def test_record_made_twice_waits_for_a_person(tmp_path: Path, side: Side) -> None:
    """A system that forgot the idempotency key and obeyed twice:
    which of the two is to stay, the data do not tell.
    """
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        await anna_arrives(here)

        async def twice(asked: Write, answer: Any) -> Any:
            await here.systems[side].write(msgspec.structs.replace(asked, key="forgotten"))
            return answer

        first_write(here, side, twice)
        here.systems[side.other].put("visit", visit(side.other, ANNA))
        await quiet_down(here, clock)
        assert await here.states("visit") == {"ambiguous": 1}
        assert (len(shown(here, side)), len(shown(here, side.other))) == (2, 1)
