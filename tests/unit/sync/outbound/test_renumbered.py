"""A change to a record under a previous policy number is written with the current number."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from medmost.domain.record import BOTH, Side
from medmost.features.reconciliation.audit.compare import audit
from medmost.sync.rereads.patient_links import close_link
from support.memory.app import MemoryEnv, memory_env
from support.memory.visits import ANNA, register_anna, visit
from support.stored_links import all_links

SECOND = "7752410895000045"
THIRD = "7756410834123459"
NUMBER = {Side.GOSUSLUGI: "Номер полиса", Side.EMIAS: "policyNumber"}
CANCELLED = {Side.GOSUSLUGI: {"Статус записи": "Отменена"}, Side.EMIAS: {"status": "CANCELLED"}}


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[MemoryEnv]:
    """Yield systems that reject unknown numbers, with a visit from before Anna's card was renumbered."""
    async with memory_env(tmp_path) as created:
        await register_anna(created)
        for side, code in ((Side.GOSUSLUGI, "unknown_reference"), (Side.EMIAS, "SIM_UNKNOWN_REFERENCE")):
            created.systems[side].reject_writes(
                "visit",
                code,
                when=lambda doc, side=side: doc[NUMBER[side]] != number(created, side, "policy"),
            )
        created.emias.put("visit", visit(Side.EMIAS, ANNA))
        await created.synchronize()
        await edit(created, Side.EMIAS, "policy", policyNumber=SECOND)
        yield created


def number(env: MemoryEnv, side: Side, kind: str = "visit") -> str:
    return env.systems[side].doc(kind, env.systems[side].refs(kind)[-1])[NUMBER[side]]


async def edit(env: MemoryEnv, side: Side, kind: str, **changes: str) -> None:
    env.systems[side].edit(kind, *env.systems[side].refs(kind), **changes)
    await env.synchronize()


@pytest.mark.parametrize("source", BOTH)
async def test_cancellation_arrives_and_its_source_keeps_the_old_number(env: MemoryEnv, source: Side) -> None:
    assert [number(env, side) for side in BOTH] == [ANNA, ANNA]
    await edit(env, source, "visit", **CANCELLED[source])
    target = env.systems[source.other]
    assert target.doc("visit", *target.refs("visit")).items() >= CANCELLED[source.other].items()
    assert (number(env, source), number(env, source.other)) == (ANNA, SECOND)
    assert await env.states("visit") == {"level": 1}


async def test_copy_follows_a_second_renumbering(env: MemoryEnv) -> None:
    await edit(env, Side.EMIAS, "visit", roomNumber="1")
    await edit(env, Side.EMIAS, "policy", policyNumber=THIRD)
    await edit(env, Side.EMIAS, "visit", roomNumber="2")
    assert (number(env, Side.GOSUSLUGI), env.emias.written("visit")) == (THIRD, [])


async def test_new_record_under_the_old_number_is_created(env: MemoryEnv) -> None:
    env.emias.put("visit", visit(Side.EMIAS, ANNA) | {"startTime": "2026-11-23T09:00:00+03:00"})
    await env.synchronize()
    assert (number(env, Side.GOSUSLUGI), await env.states("visit")) == (SECOND, {"level": 2})


async def test_two_numbers_are_no_conflict_after_linking_again(env: MemoryEnv) -> None:
    await edit(env, Side.EMIAS, "visit", roomNumber="1")
    (link,) = await env.database.read(lambda tx: all_links(tx, env.context.cipher))
    await env.database.write(lambda tx: close_link(tx, env.context, link.id, "test"))
    await env.link(ANNA)
    await env.synchronize()
    assert (await env.states("visit"), env.emias.written("visit")) == ({"level": 1}, [])


async def test_audit_accepts_both_numbers_of_the_patient(env: MemoryEnv) -> None:
    await edit(env, Side.EMIAS, "visit", roomNumber="1")
    report = await audit(env.context, env.database, env.systems, ["policy", "visit"], lambda *_: None)
    assert (report.findings, report.kinds["visit"].level) == ([], 1)
