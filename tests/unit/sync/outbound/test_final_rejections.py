"""Gosuslugi never keeps showing an appointment that the clinic does not have (rule: booking-is-true)."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from medmost.domain.appointments.answers import CHANGE_NOT_ACCEPTED, SLOT_TAKEN, UNKNOWN_DATA
from medmost.domain.record import Side
from medmost.store.controls import stages
from medmost.sync.engine.waiting_bookings import check_waiting_bookings
from support.memory.app import ManualClock, MemoryEnv, memory_env
from support.memory.visits import ANNA, pass_minutes, register_anna, visit

pytestmark = pytest.mark.slow

TEN = "23.11.2026 10:00"
ELEVEN = "23.11.2026 11:00"
PORTAL_MOVE = {"Начало приёма": ELEVEN, "Окончание приёма": "23.11.2026 11:12", "Кабинет": "1"}
CLINIC_MOVE = {"startTime": "2026-11-23T11:00:00+03:00", "endTime": "2026-11-23T11:12:00+03:00"}


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[MemoryEnv]:
    async with memory_env(tmp_path, clock=ManualClock()) as created:
        await register_anna(created)
        yield created


async def retry(env: MemoryEnv) -> None:
    """Poll both systems and deliver for long enough that all retries end."""
    await env.engine.poll_once()
    for side in (Side.EMIAS, Side.GOSUSLUGI, Side.EMIAS):
        await pass_minutes(env, env.context.clock, side, 4)


async def book(env: MemoryEnv) -> tuple[str, str]:
    ref = env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA))
    await env.synchronize()
    return ref, env.emias.refs("visit")[0]


def shown(env: MemoryEnv, *names: str) -> list[tuple[str, ...]]:
    docs = [env.gosuslugi.doc("visit", ref) for ref in env.gosuslugi.refs("visit")]
    return [tuple(doc[name] for name in ("Статус записи", *names)) for doc in docs]


async def events(env: MemoryEnv) -> list[str]:
    query = "SELECT event FROM event WHERE kind = 'visit' ORDER BY id"
    return await env.database.read(lambda tx: [event for (event,) in tx.execute(query)])


@pytest.mark.parametrize(
    ("code", "message", "reason"),
    [
        ("SIM_UNKNOWN_REFERENCE", "No such doctor", UNKNOWN_DATA.ru),
        ("NEW_CODE", "Constraint violated", "Поликлиника не приняла запись"),
    ],
)
async def test_any_final_rejection_is_shown(env: MemoryEnv, code: str, message: str, reason: str) -> None:
    env.emias.reject_writes("visit", code, message)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA))
    await retry(env)
    assert shown(env, "Причина отмены") == [("Отклонена", reason)]
    assert (await env.states("visit"), await events(env)) == ({"level": 1}, ["refused"])


async def test_temporary_rejection_is_retried_first(env: MemoryEnv) -> None:
    env.emias.reject_writes("visit", "SIM_UNKNOWN_REFERENCE", times=3)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA))
    await retry(env)
    assert (shown(env), len(env.emias.refs("visit"))) == ([("Записан",)], 1)


async def test_completed_visit_is_held_instead(env: MemoryEnv) -> None:
    env.emias.reject_writes("visit")
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA) | {"Статус записи": "Завершён"})
    await retry(env)
    assert (shown(env), await env.states("visit")) == ([("Завершён",)], {"refused": 1})


async def test_booking_does_not_wait_for_a_rejected_policy(env: MemoryEnv) -> None:
    number = "7756410834100002"
    policy = env.context.mappings["policy"]
    person = {field.name: field.example for field in policy.rule.fields}
    person |= {"policy_number": number, "snils": None, "birth_date": "1950-01-01"}
    env.emias.reject_writes("policy")
    env.emias.reject_writes("visit", "SIM_UNKNOWN_REFERENCE", "Нет такого полиса")
    env.gosuslugi.put("policy", policy.write(Side.GOSUSLUGI, person, None))
    await env.synchronize()
    await env.link(number)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, number))
    await retry(env)
    assert shown(env, "Причина отмены") == [("Отклонена", UNKNOWN_DATA.ru)]


@pytest.mark.parametrize(
    ("code", "reason"),
    [
        ("SIM_SLOT_TAKEN", SLOT_TAKEN),
        ("SIM_UNKNOWN_REFERENCE", UNKNOWN_DATA),
        ("NEW_CODE", CHANGE_NOT_ACCEPTED),
    ],
)
async def test_move_that_emias_rejects_is_undone_and_explained(env: MemoryEnv, code: str, reason) -> None:
    g, e = await book(env)
    env.emias.reject_writes("visit", code, "Нельзя", lambda doc: "T11" in doc["startTime"])
    env.gosuslugi.edit("visit", g, **PORTAL_MOVE, Комментарий="С ребёнком")
    await retry(env)
    comment = f"С ребёнком [Перенос на {ELEVEN} отклонён: {reason.ru}]"
    assert shown(env, "Начало приёма", "Кабинет", "Комментарий") == [("Записан", TEN, "304", comment)]
    assert (env.emias.doc("visit", e)["comment"], await env.states("visit")) == ("С ребёнком", {"level": 1})


async def test_move_is_undone_even_if_emias_rejects_every_update(env: MemoryEnv) -> None:
    g, _ = await book(env)
    env.emias.reject_writes("visit")
    env.gosuslugi.edit("visit", g, **PORTAL_MOVE)
    await retry(env)
    assert (shown(env, "Начало приёма"), await env.states("visit")) == ([("Записан", TEN)], {"level": 1})


@pytest.mark.parametrize(
    ("change", "expected"), [(CLINIC_MOVE, ("Записан", ELEVEN)), ({"status": "CANCELLED"}, ("Отменена", TEN))]
)
async def test_copy_that_cannot_be_updated_is_replaced(
    env: MemoryEnv, change: dict[str, str], expected: tuple[str, str]
) -> None:
    _, e = await book(env)
    env.gosuslugi.reject_writes("visit", "locked", times=1)
    env.emias.edit("visit", e, **change)
    await retry(env)
    assert (shown(env, "Начало приёма"), env.emias.refs("visit")) == ([expected], [e])


async def test_old_time_is_withdrawn_while_the_portal_rejects_the_new_one(env: MemoryEnv) -> None:
    _, e = await book(env)
    env.gosuslugi.reject_writes("visit", "slot_taken")
    env.emias.edit("visit", e, **CLINIC_MOVE)
    for _ in range(2):
        await retry(env)
    assert (shown(env), env.emias.refs("visit"), await env.states("visit")) == ([], [e], {"refused": 1})


@pytest.mark.parametrize("is_move", [False, True])
@pytest.mark.parametrize(("days_later", "limit_seconds"), [(0, 3600), (3, 120)])
async def test_waiting_booking_raises_one_alert_until_it_is_delivered(
    env: MemoryEnv, is_move: bool, days_later: int, limit_seconds: int
) -> None:
    """The appointment is five days after the clock's initial time."""
    env.context.clock.at += days_later * 86400
    if is_move:
        env.gosuslugi.edit("visit", (await book(env))[0], **PORTAL_MOVE)
    else:
        env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA))
    await env.engine.poll_once()
    for seconds, expected in ((limit_seconds - 1, []), (2, ["booking"]), (60, ["booking"])):
        env.context.clock.at += seconds
        await check_waiting_bookings(env.context, env.database)
        assert await events(env) == expected
    await env.synchronize()
    await check_waiting_bookings(env.context, env.database)
    assert (await events(env), shown(env)) == (["booking", "booking-ok"], [("Записан",)])


@pytest.mark.parametrize("case", ["comment", "observe", "history"])
async def test_other_waiting_deliveries_raise_no_alert(env: MemoryEnv, case: str) -> None:
    if case == "comment":
        env.gosuslugi.edit("visit", (await book(env))[0], Комментарий="Опоздаю")
    else:
        env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA))
    if case == "observe":
        await env.database.write(lambda tx: stages.set_stage(tx, "visit", "observe"))
    env.context.clock.at += 30 * 86400 * (case == "history")
    await env.engine.poll_once()
    env.context.clock.at += 7200
    assert await env.states("visit") == {"behind": 1}
    assert not await check_waiting_bookings(env.context, env.database)


@pytest.mark.parametrize("is_at_clinic", [False, True])
async def test_invalid_booking_raises_the_alert_if_the_clinic_lacks_it(env, is_at_clinic):
    ref = (await book(env))[0] if is_at_clinic else env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA))
    env.gosuslugi.edit("visit", ref, **{"Кем записан": "?"})
    await env.engine.poll_once()
    env.context.clock.at += 7200
    assert await env.states("visit") == {"invalid": 1}
    assert await check_waiting_bookings(env.context, env.database) is not is_at_clinic
    env.context.clock.at += 30 * 86400
    await check_waiting_bookings(env.context, env.database)
    assert ("booking-ok" in await events(env)) is not is_at_clinic
