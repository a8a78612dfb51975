"""Retractions and bookings are sent first, then current changes, then history, newest first."""

from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import msgspec
import pytest

from medmost.domain.record import Side
from medmost.domain.traffic.priorities import FIRST_HISTORY_RANK, Priority, Rotation
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.outbound.claim import claim
from medmost.sync.outbound.patient_turns import PatientTurns, Turn
from medmost.sync.outbound.send_slots import RequestQueue
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.waits.postpone import pending_parent
from support.engine.requests import put_request
from support.memory import clinic as people
from support.memory.app import ManualClock, MemoryEnv, memory_env
from support.memory.backlog import add_history, add_organizations, days_ago, written
from support.memory.citizen import citizen_pages, session_of
from support.memory.clinic import FIRST, SECOND, Clinic
from support.memory.patients import ANNA, BORIS, document, register_patients, result, visit


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[MemoryEnv]:
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        yield env


async def claims(env: MemoryEnv, count: int, side: Side = Side.GOSUSLUGI) -> list[tuple[str, str, Priority]]:
    """Poll, and return the kind, operation and priority of the next claims of one delivery each."""
    await env.engine.poll_once()
    rotation = Rotation()
    found = []
    for _ in range(count):
        claimed = await env.database.write(lambda tx: claim(tx, env.context, side, 1, rotation=rotation))
        rotation.record(claimed.lane, claimed.due_lanes)
        found += [(request.kind, request.op, request.priority) for request in claimed.requests]
    return found


async def test_retraction_precedes_current_changes_and_history(env: MemoryEnv) -> None:
    wrong = env.emias.put("result", result(ANNA, "misfiled"))
    await env.synchronize()
    env.emias.put("result", result(ANNA, "old"), at=days_ago(400))
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 9), at=days_ago(400))  # it has not taken place yet
    env.emias.put("result", result(BORIS, "misfiled"), wrong)
    assert await claims(env, 4) == [
        ("result", "delete", Priority.URGENT),
        ("result", "create", Priority.CURRENT),
        ("visit", "create", Priority.RECENT_HISTORY),
        ("result", "create", Priority.OLD_HISTORY),
    ]


async def test_booking_is_urgent(env: MemoryEnv) -> None:
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA, 9))
    assert await claims(env, 1, Side.EMIAS) == [("visit", "create", Priority.URGENT)]


async def test_history_is_sent_newest_first(env: MemoryEnv) -> None:
    add_history(env, 30)
    await env.engine.poll_once()
    await env.engine.run_until_idle(0.0)
    assert written(env) == [f"old-{number}" for number in reversed(range(30))]


async def test_corrected_record_leaves_the_history(env: MemoryEnv) -> None:
    add_history(env, 6)
    await env.engine.poll_once()
    env.emias.put("result", result(ANNA, "old-0", title="corrected"), env.emias.refs("result")[0])
    await env.synchronize()
    assert written(env)[0] == "old-0"


async def test_old_correction_of_a_displayed_result_is_not_old_history(tmp_path: Path) -> None:
    clock = ManualClock(days_ago(0).timestamp())
    async with memory_env(tmp_path, clock=clock) as env:
        await register_patients(env)
        ref = env.emias.put("result", result(ANNA, "shown"))
        await env.synchronize()
        env.emias.put("result", result(ANNA, "shown", title="corrected"), ref)
        clock.at += 400 * 86400
        assert await claims(env, 1) == [("result", "put", Priority.RECENT_HISTORY)]


async def test_history_advances_while_current_changes_of_its_kind_are_due(env: MemoryEnv) -> None:
    add_history(env, 3)
    add_organizations(env, 10)
    for number in range(10):
        env.emias.put("result", result(ANNA, f"new-{number}"))
    sent = await claims(env, 10)
    assert [kind for kind, _, _ in sent[:4]] == ["organization", "result"] * 2
    assert [index for index, (_, _, priority) in enumerate(sent) if priority > Priority.CURRENT] == [4, 9]


async def test_parent_leaves_the_history_if_a_current_change_waits_for_it(env: MemoryEnv) -> None:
    for number in range(3):
        env.emias.put(
            "organization", document("organization", Side.EMIAS, oid=f"1.2.3.{number}"), at=days_ago(9)
        )
    env.emias.put("result", result(ANNA, "today", organization_oid="1.2.3.2"))
    await env.engine.poll_once()
    query = "SELECT pair, rank FROM delivery WHERE kind = ? ORDER BY pair"

    def ranks_after_a_rejection(tx: Transaction) -> list[int]:
        work = UnitOfWork(tx, env.context, "answer")
        ((child, _),) = tx.execute(query, ("result",))
        work.load([child])
        pending_parent(work, work.rows[child], Side.GOSUSLUGI)
        finish(work)
        return [rank for _, rank in tx.execute(query, ("organization",))]

    ranks = await env.database.write(ranks_after_a_rejection)
    assert [rank < FIRST_HISTORY_RANK for rank in ranks] == [False, False, True]


def test_claimed_history_yields_to_current_changes_without_starving() -> None:
    queue = RequestQueue()
    for pair in range(10):
        priority = Priority.OLD_HISTORY if pair < 4 else Priority.CURRENT
        queue.append(msgspec.structs.replace(put_request(pair), priority=priority))
    assert [queue.pop().pair for _ in range(len(queue))] == [4, 5, 6, 7, 0, 8, 9, 1, 2, 3]


def test_current_change_overtakes_the_history_of_its_patient() -> None:
    turns = PatientTurns()
    turns.update([], [Turn(b"anna", pair, is_history=pair != 3) for pair in range(1, 5)])
    assert turns.next_pairs(lambda _: 2) == [3, 1]


@pytest.mark.parametrize("database", ["sqlite", "postgresql"])
async def test_citizen_who_has_just_linked_does_not_wait_for_the_history_of_others(
    tmp_path: Path, request: pytest.FixtureRequest, database: str
) -> None:
    url = request.getfixturevalue("fresh_postgresql")() if database == "postgresql" else None
    clock = ManualClock()
    async with memory_env(
        tmp_path, clock=clock, database=url and await PostgresqlDatabase(url).open()
    ) as env:
        clinic = Clinic(env, clock)
        pages = citizen_pages(env)
        await clinic.register(FIRST, people.ANNA)
        await clinic.register(SECOND, people.ZOYA)
        await clinic.link(SECOND, account="2")
        now = datetime.fromtimestamp(clock.at, UTC)
        for patient, days in ((FIRST, 900), (FIRST, 500), (SECOND, 3), (SECOND, 0)):
            env.emias.put("result", result(patient, f"{days} days"), at=now - timedelta(days=days))
        await env.engine.poll_once()
        await pages.accept_consent(session_of(env, FIRST, "1"), 0, pages.document("ru").sha256, "ru")
        await env.engine.run_until_idle(0.0)
        assert written(env) == ["0 days", "500 days", "900 days", "3 days"]
