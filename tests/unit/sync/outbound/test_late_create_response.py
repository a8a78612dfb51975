"""Users change a new booking before the response to its create arrives (rule: moved-visit-stays-paired)."""

import msgspec
import pytest

from medmost.domain.errors import Transient
from medmost.domain.record import Side
from support.memory.app import ManualClock, memory_env
from support.memory.clinic import ANNA, FIRST, SECOND, ZOYA, Clinic
from support.memory.patients import records, result, visit, visits

COMMENT = "С ребёнком"
NEW_COMMENT = "Взять снимок"


class Booking:
    """A citizen's booking for 13:00, and the steps that can precede the response to its create."""

    def __init__(self, env, clinic):
        self.env = env
        self.clinic = clinic
        self.hour = 13
        self.visit_ref = None
        self.ref = env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, self.hour, comment=COMMENT))

    async def play(self, steps, response):
        emias = self.env.emias
        create = emias.write

        async def create_and_respond_late(write):
            emias.write = create
            if response == "late-without-origin":
                write = msgspec.structs.replace(write, origin=None)
            created = await create(write)
            self.visit_ref = created.ref
            for step in steps.split():
                await getattr(self, step)()
            if response == "lost":
                raise Transient("MM-SYS-LOST", "ответ не получен", "no response")
            return created

        emias.write = create_and_respond_late
        await self.clinic.wait_minutes(5)

    async def poll(self):
        await self.env.engine.pollers[Side.EMIAS].poll_once("visit")

    async def move(self, patient=FIRST):
        emias = self.env.emias
        self.hour += 1
        moved = visit(Side.EMIAS, patient, self.hour, comment=COMMENT) | {"movedFrom": self.visit_ref}
        successor = emias.put("visit", moved)
        emias.edit("visit", self.visit_ref, status="CANCELLED", movedTo=successor)
        self.visit_ref = successor

    async def reassign(self):
        await self.move(SECOND)

    async def edit(self):
        self.env.emias.edit(
            "visit", self.visit_ref, **visit(Side.EMIAS, FIRST, self.hour, comment=NEW_COMMENT)
        )

    async def cancel(self):
        self.env.emias.edit("visit", self.visit_ref, status="CANCELLED")

    async def delete(self):
        self.env.emias.remove("visit", self.visit_ref)

    async def enter(self):
        self.visit_ref = self.env.emias.put("visit", visit(Side.EMIAS, FIRST, self.hour, comment=COMMENT))

    async def cancel_booking(self):
        canceled = visit(Side.GOSUSLUGI, FIRST, 13, "cancelled", comment=COMMENT)
        self.env.gosuslugi.put("visit", canceled, self.ref)
        await self.env.engine.pollers[Side.GOSUSLUGI].poll_once("visit")


@pytest.fixture
async def booking(tmp_path):
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        clinic = Clinic(env, clock)
        await clinic.register(FIRST, ANNA)
        await clinic.register(SECOND, ZOYA)
        await clinic.link(FIRST)
        yield Booking(env, clinic)


@pytest.mark.parametrize("response", ["late", "lost", "late-without-origin"])
@pytest.mark.parametrize(
    ("steps", "hour", "status"),
    [
        ("move poll", 14, "booked"),
        ("poll move poll", 14, "booked"),
        ("move edit poll", 14, "booked"),
        ("poll move edit poll", 14, "booked"),
        ("move move poll", 15, "booked"),
        ("move cancel poll", 14, "cancelled"),
        ("move delete poll", 13, "cancelled"),
        ("poll move poll delete poll", 13, "cancelled"),
        ("poll delete poll enter poll", 13, "booked"),
    ],
)
@pytest.mark.ci_variants(every=4)
async def test_booking_follows_the_clinic(booking, steps, hour, status, response):
    env = booking.env
    await booking.play(steps, response)
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, hour, status)]
    assert env.gosuslugi.refs("visit") == [booking.ref]
    assert [write.op for write in env.emias.written("visit")] == ["create"]
    assert await env.states("visit") == {"level": 1}
    if status == "booked":
        assert records(env, Side.GOSUSLUGI, "visit")[0]["comment"] == (
            NEW_COMMENT if "edit" in steps else COMMENT
        )


@pytest.mark.parametrize("response", ["late", "lost"])
@pytest.mark.parametrize(
    "steps", ["move poll cancel_booking", "cancel_booking move poll", "move edit poll cancel_booking"]
)
async def test_citizens_cancellation_reaches_the_moved_visit(booking, steps, response):
    await booking.play(steps, response)
    assert visits(booking.env, Side.EMIAS) == [(FIRST, 13, "cancelled"), (FIRST, 14, "cancelled")]
    assert visits(booking.env, Side.GOSUSLUGI) == [(FIRST, 14, "cancelled")]


async def test_visit_moved_to_another_patient_is_shown_as_canceled_once(booking):
    await booking.play("poll reassign poll", "late")
    assert visits(booking.env, Side.GOSUSLUGI) == [(FIRST, 13, "cancelled")]


async def test_successor_without_a_reference_takes_over_the_pairs_values(booking):
    env = booking.env
    await booking.play("", "late")
    successor = env.emias.put("visit", visit(Side.EMIAS, FIRST, 14, comment=COMMENT))
    env.emias.edit("visit", booking.visit_ref, status="CANCELLED", movedTo=successor)
    await booking.poll()
    await booking.cancel_booking()
    await booking.clinic.wait_minutes(5)
    assert visits(env, Side.EMIAS) == [(FIRST, 13, "cancelled"), (FIRST, 14, "cancelled")]
    rows = await env.database.read(lambda tx: env.context.load_pairs(tx, list(range(1, 10))))
    (closed,) = (row.pair for row in rows.values() if row.pair.closed)
    assert (closed.emias.baseline, closed.emias.current, closed.emias.doc) == (None, None, None)


async def test_moved_visit_that_staff_entered_does_not_confirm_the_create(booking):
    env = booking.env
    create = env.emias.write

    async def lose_request(write):
        env.emias.write = create
        await booking.enter()
        await booking.move()
        env.emias.put("visit", visit(Side.EMIAS, FIRST, 14, comment=None), booking.visit_ref)
        await booking.poll()
        raise Transient("MM-SYS-LOST", "ответ не получен", "no response")

    env.emias.write = lose_request
    await booking.clinic.wait_minutes(5)
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 14, "booked")]
    assert records(env, Side.GOSUSLUGI, "visit")[0]["comment"] == COMMENT


async def test_copy_that_receives_its_previous_id_from_a_restored_system_is_withdrawn(booking):
    env = booking.env
    restore = env.gosuslugi.back_up()
    result_ref = env.emias.put("result", result(FIRST, "lab"))
    await booking.clinic.sync()
    (copy_ref,) = env.gosuslugi.refs("result")
    env.gosuslugi.remove("result", copy_ref)
    await env.engine.pollers[Side.GOSUSLUGI].poll_once("result")
    restore()
    create = env.gosuslugi.write

    async def delete_result_and_create(write):
        env.emias.remove("result", result_ref)
        await env.engine.pollers[Side.EMIAS].poll_once("result")
        return await create(write)

    env.gosuslugi.write = delete_result_and_create
    await booking.clinic.wait_minutes(5)
    writes = [(write.op, write.ref) for write in env.gosuslugi.written("result")]
    assert writes == [("create", copy_ref), ("create", copy_ref), ("delete", copy_ref)]
