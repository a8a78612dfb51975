"""A restore of Gosuslugi brings back a replaced booking, whose slot the patient's other visit now has."""

from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path

import pytest

from medmost.domain.record import BOTH, Side
from medmost.features.reconciliation.audit.compare import audit
from medmost.features.reconciliation.audit.repair import repair
from medmost.store import settings
from medmost.store.records.reads import cursors
from medmost.sync.matching.restored_records import rescan_setting
from medmost.sync.outbound.write_errors import MAX_DUPLICATE_KEY_ATTEMPTS
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.rereads.patient_links import close_link
from support.memory.app import MemoryEnv, memory_env
from support.memory.patients import ANNA, records, register_patients, visit
from support.memory.systems import both_systems

pytestmark = pytest.mark.slow

AT_CLINIC = [(9, "booked", "second"), (10, "booked", "first")]
REJECTED = (9, "rejected", "first")


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[MemoryEnv]:
    async with memory_env(tmp_path, systems=both_systems()) as opened:
        await register_patients(opened)
        yield opened


def shown(env: MemoryEnv, side: Side = Side.GOSUSLUGI) -> list[tuple[int, str, str]]:
    entries = records(env, side, "visit")
    return sorted((int(fields["starts_at"][11:13]), fields["status"], fields["room"]) for fields in entries)


async def book(env: MemoryEnv, room: str, hour: int, ref: str | None = None, side: Side = Side.EMIAS) -> str:
    ref = env.systems[side].put("visit", visit(side, ANNA, hour, room=room), ref)
    await env.engine.poll_once()
    return ref


async def deliver(env: MemoryEnv, *, polls: bool = True, rounds: int = 4) -> None:
    for __ in range(rounds):
        if polls:
            await env.engine.poll_once()
        for deliverer in env.engine.deliverers.values():
            await deliverer.run_until_idle(0.0)
        env.context.clock.skipped_seconds += 300


async def replace_copy(env: MemoryEnv, ref: str) -> None:
    """Plan to delete and recreate a visit's copy, as if the portal had reported its new slot as taken."""

    def mark(tx) -> None:
        work = UnitOfWork(tx, env.context, "test")
        row = work.rows[work.alias("visit", Side.EMIAS, ref)[0]]
        row.pair.gosuslugi.must_recreate = True
        replan(work, row)
        work.save()

    await env.database.write(mark)


def notice_restore(tx, env: MemoryEnv) -> None:
    settings.set_setting(tx, rescan_setting(Side.GOSUSLUGI), str(env.context.clock.now()))
    cursors.rewind_system(tx, Side.GOSUSLUGI.value)


async def restore_replaced_booking(
    env: MemoryEnv,
    side: Side = Side.EMIAS,
    *,
    successor: str = "new",
    is_polled: bool = False,
    is_canceled: bool = False,
) -> None:
    """Move a visit from 9:00 to 10:00, give 9:00 to `successor`, and restore and repair the portal."""
    await book(env, "first", 9, side=side)
    await deliver(env)
    (first,) = env.emias.refs("visit")
    second = await book(env, "second", 11) if successor == "moved" else None
    await deliver(env)
    restore = env.gosuslugi.back_up()
    await book(env, "first", 10, first)
    await replace_copy(env, first)
    await deliver(env)
    await book(env, "second", 9, first if successor == "itself" else second)
    await deliver(env)
    restore()
    if is_polled:
        await env.database.write(partial(notice_restore, env=env))
        await deliver(env)
        assert (9, "booked", "first") in shown(env)  # until the repair, nothing else shows the visit at 9:00
    if is_canceled:
        env.gosuslugi.edit("visit", *env.gosuslugi.refs("visit"), **{"Статус записи": "Отменена"})
        await deliver(env)
    report = await audit(env.context, env.database, env.systems, ["visit"], lambda *_: None, pauses=(0, 0))
    await repair(env.context, env.database, env.systems, report.findings)
    if second is not None:
        await replace_copy(env, second)


@pytest.mark.parametrize("side", BOTH)
@pytest.mark.parametrize(("successor", "is_polled"), [("new", False), ("new", True), ("moved", False)])
@pytest.mark.ci_variants(every=5)
async def test_booking_is_rejected_and_the_other_visit_gets_its_copy(
    env: MemoryEnv, side: Side, successor: str, is_polled: bool
) -> None:
    await restore_replaced_booking(env, side, successor=successor, is_polled=is_polled)
    await deliver(env)
    assert (shown(env), shown(env, Side.EMIAS)) == (sorted([*AT_CLINIC, REJECTED]), AT_CLINIC)
    assert await env.states("visit") == {"level": 2, "ambiguous": 1}


async def test_canceled_booking_does_not_hide_that_the_other_visit_has_no_copy(env: MemoryEnv) -> None:
    await restore_replaced_booking(env, is_polled=True, is_canceled=True)
    await deliver(env)
    assert shown(env) == sorted([*AT_CLINIC, (9, "cancelled", "first")])
    assert shown(env, Side.EMIAS) == AT_CLINIC


async def test_other_visit_resumes_if_the_rejection_outlasts_its_retries(env: MemoryEnv) -> None:
    await restore_replaced_booking(env)
    await deliver(env, polls=False, rounds=MAX_DUPLICATE_KEY_ATTEMPTS + 1)
    assert await env.states("visit") == {"level": 1, "ambiguous": 1, "refused": 1}
    await deliver(env)
    assert shown(env) == sorted([*AT_CLINIC, REJECTED])


async def test_booking_stays_if_the_other_visit_may_not_be_shown(env: MemoryEnv) -> None:
    await restore_replaced_booking(env)
    await deliver(env, polls=False, rounds=1)
    await env.database.write(lambda tx: close_link(tx, env.context, 1, "citizen"))
    await deliver(env)
    assert shown(env) == [(9, "booked", "first"), (10, "booked", "first")]


@pytest.mark.parametrize("side", BOTH)
@pytest.mark.parametrize("is_polled", [False, True])
@pytest.mark.ci_variants(every=3)
async def test_booking_is_kept_if_its_own_visit_has_moved_back(
    env: MemoryEnv, side: Side, is_polled: bool
) -> None:
    await restore_replaced_booking(env, side, successor="itself", is_polled=is_polled)
    await deliver(env)
    assert (shown(env), await env.states("visit")) == ([(9, "booked", "second")], {"level": 1})
