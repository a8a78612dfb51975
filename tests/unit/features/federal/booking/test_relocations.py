"""The hub is told about a booking that moves to another building, and about no other change of place."""

from unittest.mock import AsyncMock

import pytest

from medmost.dispatch import run
from medmost.domain.errors import Transient
from medmost.features.daily_work.tasks.causes import advice_for
from medmost.features.daily_work.tasks.schemas import ListTasks
from medmost.features.federal.booking.places import is_same_address
from medmost.features.records.conflicts.schemas import ListConflictPage, ResolveConflict
from medmost.translation import verbatim
from support.console.server import app_of
from support.fakes.fer_hub import ANNA, BORIS, CLINIC, OTHER_CLINIC, at, booking_env, record
from support.memory.app import ManualClock

pytestmark = pytest.mark.slow

HERE = "г. Москва, ул. Большая Полянка, д. 1, корп. 2"
THERE = "ул. Дальняя, 90"
MOVED = ("cancelled", f"Приём перенесён. Новое место: Филиал, {THERE}")


@pytest.fixture
async def booked(tmp_path):
    async with booking_env(tmp_path, ManualClock()) as (env, hub):
        env.emias.edit("organization", env.emias.refs("organization")[0], defaultAddress=HERE)
        await hub.identify(ANNA)
        await hub.book((await hub.free_times())[0])
        await env.synchronize()
        yield env, hub


def open_branch(env, address):
    fields = {"oid": OTHER_CLINIC, "parent_oid": CLINIC, "short_name": "Филиал", "address": address}
    env.emias.put("organization", record("organization", **fields))


async def edit_visit(env, hub, **changes):
    env.emias.edit("visit", env.emias.refs("visit")[0], **changes)
    await env.engine.poll_once(["visit"])
    await env.engine.run_until_idle(0.0)
    return [notification[1:] for notification in hub.client.notifications]


@pytest.mark.parametrize("previous", ["open", "closed"])
@pytest.mark.parametrize(("address", "expected"), [(THERE, [MOVED]), (HERE.upper(), []), (None, [])])
async def test_only_another_address_is_reported(booked, previous, address, expected):
    env, hub = booked
    (ref,) = env.emias.refs("organization")
    open_branch(env, address)
    if previous == "closed":
        env.emias.edit("organization", ref, deleteDate="2026-01-01")
    await env.synchronize()
    assert await edit_visit(env, hub, lpuOid=OTHER_CLINIC) == expected
    assert await edit_visit(env, hub, roomNumber="7") == expected


async def test_new_time_is_reported_with_a_place_that_was_not_polled_yet(booked):
    env, hub = booked
    open_branch(env, THERE)
    times = {"startTime": at(env.context.clock, 48), "endTime": at(env.context.clock, 49)}
    ((status, comment),) = await edit_visit(env, hub, lpuOid=OTHER_CLINIC, **times)
    assert status == "cancelled"
    assert comment.startswith("Приём перенесён на 20.11.2026")
    assert comment.endswith(THERE)


async def test_move_is_reported_after_a_failed_search_for_its_place(booked, monkeypatch):
    env, hub = booked
    open_branch(env, THERE)
    monkeypatch.setattr(env.emias, "find", AsyncMock(side_effect=Transient("MM-SYS-DOWN", verbatim("down"))))
    assert await edit_visit(env, hub, lpuOid=OTHER_CLINIC) == []
    await env.engine.poll_once(["organization"])
    env.context.clock.at += 600
    assert await edit_visit(env, hub) == [MOVED]


async def test_unknown_previous_address_is_not_taken_for_a_move(booked):
    env, hub = booked
    env.emias.remove("organization", env.emias.refs("organization")[0])
    open_branch(env, HERE)
    await env.synchronize()
    assert await edit_visit(env, hub, lpuOid=OTHER_CLINIC) == []


async def test_edited_organization_is_not_reported(booked):
    env, hub = booked
    env.emias.edit("organization", env.emias.refs("organization")[0], defaultAddress=THERE)
    await env.synchronize()
    assert await edit_visit(env, hub, roomNumber="7") == []


@pytest.mark.parametrize(("hours", "status", "expected"), [(30, "BOOKED", []), (0, "ARRIVED", ["arrived"])])
async def test_place_of_a_past_or_attended_visit_is_not_reported(booked, hours, status, expected):
    env, hub = booked
    open_branch(env, THERE)
    env.context.clock.at += hours * 3600
    assert [item[0] for item in await edit_visit(env, hub, lpuOid=OTHER_CLINIC, status=status)] == expected


async def test_task_of_a_reassigned_booking_points_to_its_conflict(booked, tmp_path):
    env, hub = booked
    app = app_of(env, tmp_path)
    await edit_visit(env, hub, policyNumber=BORIS)
    await env.synchronize()
    urgent, conflict = await run(app, ListTasks())
    assert conflict.cause == "conflict"
    assert "conflict" in advice_for(urgent, "en")[0]
    (row,) = (await run(app, ListConflictPage())).rows
    await run(app, ResolveConflict(id=row.id, take="emias"))
    await env.synchronize()
    assert await run(app, ListTasks()) == []
    assert len(env.emias.refs("visit")) == 1


@pytest.mark.parametrize(
    ("address", "is_same"),
    [
        ("119180, Россия, город Москва, улица Большая Полянка, дом 1, корпус 2", True),
        ("Б. Полянка ул., 1к2, 3 этаж, каб. 12", True),
        ("Москва г, Большая Полянка ул, д.1 к.2", True),
        ("ул. Малая Полянка, д. 1, корп. 2", False),
        ("пер. Большая Полянка, д. 1, корп. 2", False),
        ("ул. Большая Полянка, д. 1А, корп. 2", False),
        ("ул. Большая Полянка, д. 2, корп. 1", False),
        ("ул. Большая Полянка, д. 1", False),
        ("г. Тверь, ул. Большая Полянка, д. 1, корп. 2", False),
    ],
)
def test_spelling_does_not_make_another_address(address, is_same):
    assert is_same_address(HERE, address) == is_same_address(address, HERE) == is_same


@pytest.mark.parametrize(
    "detail",
    ["этаж 2", ", 2 эт.", ", эт. 1, ком. 3", ", помещ. 1/1", "каб. 12-14", "(вход 2)", "тел. 8 (495) 123-45"],
)
def test_details_after_the_house_number_are_ignored(detail):
    assert is_same_address("Москва, ул. Ленина, 5", f"ул. Ленина, 5 {detail}")
    assert not is_same_address("Москва, ул. Ленина, 5", f"ул. Ленина, 7 {detail}")


@pytest.mark.parametrize(
    ("first", "second", "is_same"),
    [
        ("Россия, Москва, Ленина, 5", "Российская Федерация, ул. Ленина, 5", True),
        ("Москва, ЦАО, Арбат, 5", "Москва, вн.тер.г. муниципальный округ Якиманка, Арбат, 5", True),
        ("Научный пр., 5\N{LATIN CAPITAL LETTER A}", "Научный проезд, 5 «А»", True),
        ("Ленина, 5А", "Ленина, 5, лит. А", True),
        ("Ленина, 5", "не указан", True),
        ("Ленина, 5, лит. А", "Ленина, 5, лит. Б", False),
        ("Ленина, 5 (корпус 1)", "Ленина, 5 (корпус 2)", False),
        ("Научный проспект, 5", "Научный проезд, 5", False),
    ],
)
def test_addresses_in_different_styles_are_compared(first, second, is_same):
    assert is_same_address(first, second) == is_same_address(second, first) == is_same
