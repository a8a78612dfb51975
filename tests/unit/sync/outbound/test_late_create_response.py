"""Staff move a new booking before the response to its create arrives (rule: moved-visit-stays-paired)."""

import pytest

from medmost.domain.record import Side
from support.memory.app import ManualClock, memory_env
from support.memory.clinic import ANNA, FIRST, Clinic
from support.memory.patients import records, visit, visits


@pytest.mark.parametrize("is_read_before_move", [True, False])
@pytest.mark.parametrize("comment", ["С ребёнком", "Взять снимок"], ids=["same", "edited"])
async def test_booking_follows_the_move(tmp_path, monkeypatch, is_read_before_move, comment):
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        clinic = Clinic(env, clock)
        await clinic.register(FIRST, ANNA)
        await clinic.link(FIRST)
        create = env.emias.write
        poller = env.engine.pollers[Side.EMIAS]

        async def create_and_respond_late(*args, **kwargs):
            monkeypatch.setattr(env.emias, "write", create)
            response = await create(*args, **kwargs)
            (ref,) = env.emias.refs("visit")
            if is_read_before_move:
                await poller.poll_once("visit")
            moved = visit(Side.EMIAS, FIRST, 14, comment=comment) | {"movedFrom": ref}
            env.emias.edit("visit", ref, status="CANCELLED", movedTo=env.emias.put("visit", moved))
            await poller.poll_once("visit")
            return response

        monkeypatch.setattr(env.emias, "write", create_and_respond_late)
        booking = env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 13, comment="С ребёнком"))
        await clinic.wait_minutes(5)
        assert visits(env, Side.GOSUSLUGI) == [(FIRST, 14, "booked")]
        assert env.gosuslugi.refs("visit") == [booking]
        assert records(env, Side.GOSUSLUGI, "visit")[0]["comment"] == comment
        assert [write.op for write in env.emias.written("visit")] == ["create"]
