"""A citizen books and cancels through КУ ФЭР:
told "yes" means booked at EMIAS, and a "no" leaves nothing behind.
"""

from __future__ import annotations

import asyncio
import time
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Side
from medmost.store import settings
from medmost.store.controls import drift
from medmost.store.records import deliveries
from medmost.systems.soap.envelope import IncomingCall
from support.fakes.fer_hub import (
    ANNA,
    BORIS,
    OTHER_CLINIC,
    V1,
    at,
    at_gosuslugi,
    booking_town,
    record,
    visits,
)
from support.memory.app import HandClock, Town
from support.memory.visits import pass_minutes

G, E = Side.GOSUSLUGI, Side.EMIAS


async def statuses(here: Town) -> list[str]:
    return sorted(str(one["status"]) for one in visits(here))


async def test_booked_visit_is_at_emias_and_known_by_its_number(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (here, hub):
        await hub.knows(ANNA)
        slot, *others = await hub.free_times()
        booked = await hub.book(slot)
        assert (booked.code, len(booked.booking), booked.one("Slot_Id")) == ("SUCCESS", 36, slot)
        (visit,) = visits(here)
        assert (visit["policyNumber"], visit["status"]) == (ANNA, "BOOKED")
        assert await here.states("visit") == {"level": 1}
        assert await hub.free_times() == others


async def test_same_call_again_gets_the_same_number(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (here, hub):
        await hub.knows(ANNA)
        slot = (await hub.free_times())[0]
        answers = await asyncio.gather(*(hub.book(slot) for _ in range(5)))
        answers.append(await hub.book(slot))
        assert len({one.booking for one in answers}) == 1
        assert (answers[0].code, await statuses(here)) == ("SUCCESS", ["BOOKED"])


async def test_hour_has_one_patient(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (here, hub):
        await hub.knows(ANNA, session="a")
        await hub.knows(BORIS, session="b")
        slot = (await hub.free_times(session="a"))[0]
        taken = {"n": 0}

        def second(doc: dict[str, Any]) -> bool:
            taken["n"] += "id" not in doc
            return taken["n"] > 1

        here.emias.refuses("visit", "SIM_SLOT_TAKEN", "Это время уже занято", second)
        codes = await asyncio.gather(hub.book(slot, session="a"), hub.book(slot, session="b"))
        assert sorted(one.code for one in codes) == ["ERROR_SLOT_TAKEN", "SUCCESS"]
        assert await statuses(here) == ["BOOKED"]


@pytest.mark.parametrize("lost", ["answers", "requests"])
async def test_what_emias_has_not_confirmed_is_not_booked(tmp_path: Path, lost: str) -> None:
    clock = HandClock()
    async with booking_town(tmp_path, clock) as (here, hub):
        await hub.knows(ANNA)
        getattr(here.emias, f"loses_{lost}")(1)
        assert (await hub.book((await hub.free_times())[0])).code == "ERROR_TRY_LATER"
        await pass_minutes(here, clock, E, 5)
        assert await statuses(here) == (["REJECTED"] if lost == "answers" else [])


async def test_slow_emias_gets_no_more_than_the_time_allowed(tmp_path: Path) -> None:
    async with booking_town(tmp_path, within=0.2) as (here, hub):
        await hub.knows(ANNA)
        slot, plain = (await hub.free_times())[0], here.emias.write

        async def slowly(write: Any) -> Any:
            await asyncio.sleep(0.5)
            return await plain(write)

        here.emias.write = slowly  # type: ignore[method-assign]
        began = asyncio.get_running_loop().time()
        assert (await hub.book(slot)).code == "ERROR_TRY_LATER"
        assert asyncio.get_running_loop().time() - began < 0.45
        await hub.bookings.close()
        await here.engine.run_until_idle(1.0)
        assert await statuses(here) == ["REJECTED"]


async def test_hub_that_hangs_up_has_booked_nothing(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (here, hub):
        await hub.knows(ANNA)
        gone, plain = asyncio.Event(), here.emias.write

        async def hung_up(write: Any) -> Any:
            gone.set()
            await asyncio.sleep(0.05)
            return await plain(write)

        here.emias.write = hung_up  # type: ignore[method-assign]
        await hub.book((await hub.free_times())[0], gone=gone)
        here.emias.write = plain  # type: ignore[method-assign]
        await hub.bookings.close()
        await here.engine.run_until_idle(1.0)
        assert await statuses(here) == ["REJECTED"]


async def test_call_of_a_killed_process_is_answered_no(tmp_path: Path) -> None:
    clock = HandClock()
    async with booking_town(tmp_path, clock) as (here, hub):
        await hub.knows(ANNA)
        slot = (await hub.free_times())[0]
        policy = await here.database.read(lambda tx: tx.execute("SELECT policy FROM dialogue").fetchone()[0])
        schedule, _, hour = slot.rpartition(".")
        now = time.monotonic()
        call = IncomingCall({}, b"", "127.0.0.1", asyncio.Event(), now, now + 8)
        begun = await here.database.write(
            lambda tx: hub.bookings._start_booking(tx, call, policy, schedule, int(hour))
        )
        # it arrived, and then we died
        await here.engine.deliverers[E].send_now(begun.request, call.until)
        systems = here.systems
    async with booking_town(tmp_path, clock, systems) as (here, hub):
        await here.database.write(deliveries.release_in_flight)
        assert await statuses(here) == ["BOOKED"]
        assert await hub.bookings.sweep(alone=True) == 1
        await pass_minutes(here, clock, E, 5)
        assert (await statuses(here), await hub.bookings.sweep(alone=True)) == (["REJECTED"], 0)


async def test_time_of_another_organization_is_refused(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (here, hub):
        await hub.knows(ANNA)
        slot = (await hub.free_times())[0]
        assert (await hub.book(slot, OTHER_CLINIC)).code == "ERROR_NO_DATA_FOUND"
        assert (await hub.book("sch-20417.x")).code == "ERROR_NO_DATA_FOUND"
        assert (await hub.book(slot.rpartition(".")[0] + ".1795000000")).code == "ERROR_SLOT_TAKEN"
        assert await statuses(here) == []


async def test_visit_that_the_registry_has_booked_already_is_his(tmp_path: Path) -> None:
    """The citizen asked at the window first, and then on the portal: one visit, and yes to both."""
    async with booking_town(tmp_path) as (here, hub):
        await hub.knows(ANNA)
        slot = (await hub.free_times())[0]
        first = await hub.book(slot)
        await here.settles()
        assert (await hub.book(slot)).booking == first.booking
        assert await statuses(here) == ["BOOKED"]


# ---------------------------------------------------------------- cancelling
async def test_cancelled_visit_frees_its_hour(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (here, hub):
        await hub.knows(ANNA)
        slot = (await hub.free_times())[0]
        booking = (await hub.book(slot)).booking
        assert (await hub.cancel(booking)).code == "SUCCESS"
        assert (await hub.cancel(booking)).code == "SUCCESS"
        assert await statuses(here) == ["CANCELLED"]
        await here.settles()
        assert slot in await hub.free_times()
        again = await hub.book(slot)
        assert (again.code, again.booking != booking) == ("SUCCESS", True)
        assert hub.line.told == []


async def test_refused_cancellation_leaves_the_visit(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (here, hub):
        await hub.knows(ANNA)
        booking = (await hub.book((await hub.free_times())[0])).booking
        here.emias.refuses("visit", "SIM_ARRIVED", "Пациент уже пришёл")
        assert (await hub.cancel(booking)).code == "ERROR_CANCEL_REFUSED"
        here.emias.takes_everything()
        await here.settles()
        shown = await at_gosuslugi(here, booking)
        assert shown is not None
        assert (shown.doc or {})["Статус записи"] == "Записан"
        assert await statuses(here) == ["BOOKED"]
        assert await here.states("visit") == {"level": 1}


async def test_cancellation_that_got_through_late_is_told_to_the_hub(tmp_path: Path) -> None:
    clock = HandClock()
    async with booking_town(tmp_path, clock) as (here, hub):
        await hub.knows(ANNA)
        booking = (await hub.book((await hub.free_times())[0])).booking
        here.emias.loses_answers(1)
        assert (await hub.cancel(booking)).code == "ERROR_TRY_LATER"
        await pass_minutes(here, clock, E, 5)
        await pass_minutes(here, clock, G, 5)
        assert await statuses(here) == ["CANCELLED"]
        assert [(one[0], one[1]) for one in hub.line.told] == [(booking, "cancelled")]


async def test_unknown_booking_is_not_cancelled(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (_, hub):
        assert (await hub.cancel("77-000451")).code == "ERROR_NO_DATA_FOUND"


# ---------------------------------------------------------------- statuses back
async def test_hub_hears_what_became_of_a_visit(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (here, hub):
        await hub.knows(ANNA)
        booking = (await hub.book((await hub.free_times())[0])).booking
        ref = here.emias.refs("visit")[0]
        for status in ("ARRIVED", "FULFILLED"):
            here.emias.edit("visit", ref, status=status)
            await here.settles()
        here.emias.edit("visit", ref, roomNumber="7")
        await here.settles()
        assert hub.line.told == [(booking, "arrived", ""), (booking, "fulfilled", "")]
        assert await here.states("visit") == {"level": 1}


async def test_visits_booked_elsewhere_stay_unknown_to_the_hub(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (here, hub):
        await here.links(ANNA)
        here.emias.put(
            "visit", record("visit", policy_number=ANNA, starts_at=at(None, 24), ends_at=at(None, 25))
        )
        await here.settles()
        assert (await here.states("visit"), hub.line.told) == ({"level": 1}, [])


async def test_nothing_else_of_an_unlinked_patient_is_kept(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (here, hub):
        here.emias.put(
            "visit", record("visit", policy_number=ANNA, starts_at=at(None, 90), ends_at=at(None, 91))
        )
        await hub.knows(ANNA)
        await hub.book((await hub.free_times())[0])
        await here.settles()
        assert await here.states("visit") == {"level": 1, "no_consent": 1}


# ---------------------------------------------------------------- when nothing may be sent
async def test_paused_exchange_answers_questions_and_books_nothing(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (here, hub):
        await hub.knows(ANNA)
        slot = (await hub.free_times())[0]
        await here.database.write(lambda tx: settings.pause_system(tx, "emias", True))
        assert (await hub.book(slot)).code == "ERROR_TRY_LATER"
        assert slot in await hub.free_times()
        assert await here.states("visit") == {}


async def test_taken_back_cancellations_are_no_change_of_form(tmp_path: Path) -> None:
    """What medmost writes down for Gosuslugi comes and goes; none of it may be held or read anew."""
    async with booking_town(tmp_path, hours=12) as (here, hub):
        await hub.knows(ANNA)
        booked = [(await hub.book(slot)).booking for slot in await hub.free_times()]
        here.emias.refuses(
            "visit", "SIM_ARRIVED", "Пациент уже пришёл", lambda doc: doc["status"] != "BOOKED"
        )
        for booking in booked:
            assert (await hub.cancel(booking)).code != "SUCCESS"
        assert await here.database.read(drift.standing) == []
        for booking in booked:
            seen = await at_gosuslugi(here, booking)
            assert seen is not None, "the state alone has it"


# ---------------------------------------------------------------- a state that is busy
class BusyState:
    """Lets the work for the state that one function asks for, `named` here, wait until `free` is set."""

    def __init__(self, here: Town, named: str) -> None:
        self.free, self._named = asyncio.Event(), named
        for way in ("read", "write"):
            setattr(here.database, way, partial(self._waits, getattr(here.database, way)))

    async def _waits(self, plain: Any, work: Any) -> Any:
        if self._named in getattr(work, "__qualname__", ""):
            await self.free.wait()
        return await plain(work)


@pytest.mark.parametrize("step", ["FerDoor._session_policy", "Bookings.book", "Bookings._execute"])
async def test_busy_state_holds_up_no_answer(tmp_path: Path, step: str) -> None:
    """The hub is told "later" in time; what was written for it afterwards leaves no visit."""
    clock = HandClock()
    async with booking_town(tmp_path, clock, within=0.3) as (here, hub):
        await hub.knows(ANNA)
        slot, busy = (await hub.free_times())[0], BusyState(here, step)
        async with asyncio.timeout(60):  # the state stays busy until the answer is there
            assert (await hub.book(slot)).code == "ERROR_TRY_LATER"
        busy.free.set()
        await hub.close()
        await pass_minutes(here, clock, E, 5)
        assert "BOOKED" not in await statuses(here)
        await here.settles()
        assert (await hub.book(slot)).code == "SUCCESS"
        assert (await statuses(here)).count("BOOKED") == 1


async def test_call_that_has_waited_too_long_is_not_begun(tmp_path: Path) -> None:
    """Under load nothing would be booked any more if each call were begun and then taken back."""
    async with booking_town(tmp_path, within=1.0) as (here, hub):
        await hub.knows(ANNA)
        slot, busy = (await hub.free_times())[0], BusyState(here, "Bookings.book")
        asyncio.get_running_loop().call_later(0.6, busy.free.set)
        assert (await hub.book(slot)).code == "ERROR_TRY_LATER"
        begun = await here.database.read(lambda tx: tx.execute("SELECT COUNT(*) FROM booking").fetchone()[0])
        assert begun == 0


async def test_older_version_hears_the_time_of_its_booking(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (_, hub):
        await hub.knows(ANNA)
        slot, other = (await hub.free_times())[:2]
        booked = await hub.book(slot, namespace=V1)
        assert booked.one("VisitTime") == f"{at(None, 24)[:19]}.000"
        assert (await hub.book(other)).all("VisitTime") == []
