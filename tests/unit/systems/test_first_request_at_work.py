"""EMIAS answers 409 because the first request with the same key is still at work:
that is no refusal for good.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.store.records import deliveries
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.error_mapping import failure
from support.memory.app import HandClock, Town, mappings, town

G, E = Side.GOSUSLUGI, Side.EMIAS
POLICY = {rule.name: rule.example for rule in mappings()["policy"].rule.fields}


def is_still_at_work(here: Town, times: int) -> None:
    """The next writes to EMIAS, so many of them, meet a first request that has not ended."""

    def answer() -> None:
        if times > 1:
            is_still_at_work(here, times - 1)
        raise failure(
            E, 409, shipped("emias").errors.complaint(409, {"error": {"code": "REQUEST_IN_PROGRESS"}}), None
        )

    here.emias.meanwhile("write", answer)


@pytest.mark.parametrize("side", [G, E])
def test_record_that_somebody_has_open_is_waited_for(side: Side) -> None:
    error = failure(side, 423, shipped(side.value).errors.complaint(423, {"code": "OPEN"}), 60.0)
    assert isinstance(error, Transient)
    assert (error.code, error.retry_after) == ("MM-SYS-WAIT", 60.0)


async def delivers(here: Town, clock: HandClock, seconds: int) -> None:
    for _ in range(seconds):
        while await here.engine.deliverers[E]._run_once():
            pass
        clock.at += 1.0


async def test_create_is_repeated_until_the_first_has_ended(tmp_path: Path) -> None:
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        here.gosuslugi.put("policy", mappings()["policy"].write(G, POLICY, None))
        here.emias.loses_requests()
        is_still_at_work(here, 3)
        await here.engine.poll_once()
        await delivers(here, clock, 60)
        await here.settles()
        assert await here.states("policy") == {"level": 1}
        assert len({effect.key for effect in here.emias.written()}) == len(here.emias.refs("policy")) == 1


async def test_change_is_made_once_the_first_has_ended(tmp_path: Path) -> None:
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        ref = here.gosuslugi.put("policy", mappings()["policy"].write(G, POLICY, None))
        await here.settles()
        here.gosuslugi.edit("policy", ref, Телефон="+7(910)7654321")
        is_still_at_work(here, 2)
        await here.engine.poll_once()
        await delivers(here, clock, 60)
        assert await here.states("policy") == {"level": 1}
        assert here.emias.doc("policy", here.emias.refs("policy")[0])["phone"] == "+79107654321"


async def test_a_no_that_lasts_is_a_persons(tmp_path: Path) -> None:
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        here.gosuslugi.put("policy", mappings()["policy"].write(G, POLICY, None))
        is_still_at_work(here, 1000)
        await here.engine.poll_once()
        await delivers(here, clock, 180)
        assert await here.states("policy") == {"refused": 1}
        assert here.emias.calls["write"] < 10
        assert (await here.database.read(deliveries.pending))["waiting"] == 0
