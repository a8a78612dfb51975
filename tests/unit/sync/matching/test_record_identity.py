"""A copy follows its own source record through erasures, reused IDs, merged cards and duplicates."""

from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path

import pytest
from msgspec.structs import replace

from medmost.domain.reads.read_purposes import WEBHOOK
from medmost.domain.record import Doc, Side
from medmost.features.records.pairs.release_service import release_pair
from medmost.features.records.pairs.schemas import ReleasePair
from medmost.store import erasure
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.matching.link_extension import record_holder_decision
from support.memory.app import ManualClock, MemoryEnv, memory_env
from support.memory.clinic import Clinic
from support.memory.patients import (
    ANNA,
    BORIS,
    document,
    records,
    register_patients,
    result,
    results,
    visit,
    visits,
)
from support.memory.systems import both_systems

pytestmark = pytest.mark.slow

NEW_NUMBER = "7756410834100004"


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[MemoryEnv]:
    async with memory_env(tmp_path, systems=both_systems()) as opened:
        await register_patients(opened)
        yield opened


def vaccination(patient: str = ANNA, day: int = 1) -> Doc:
    return document("vaccination", Side.EMIAS, policy_number=patient, date=f"2026-10-{day:02}")


def shown_vaccinations(env: MemoryEnv) -> list[tuple[str, int]]:
    return [
        (fields["policy_number"], int(fields["date"][8:10]))
        for fields in records(env, Side.GOSUSLUGI, "vaccination")
    ]


async def erase_anna(env: MemoryEnv) -> None:
    await env.synchronize()
    cipher = env.context.cipher
    now = env.context.clock.now()
    patient = links.patient_index(cipher, ANNA)
    await env.database.write(lambda tx: erasure.erase(tx, cipher, [patient], name="1", at=now, by="officer"))


async def link_anna(env: MemoryEnv) -> None:
    await env.synchronize()
    await env.link(ANNA)
    await env.synchronize()


async def holds(env: MemoryEnv, kind: str) -> list[str | None]:
    ids = await env.database.read(lambda tx: pairs.ids_in_states(tx, [kind], ["ambiguous"], 10))
    rows = await env.database.read(lambda tx: env.context.load_pairs(tx, ids))
    return [row.pair.hold for row in rows.values()]


# ---------------------------------------------------------------- erasure
async def test_changes_during_an_erasure_reach_the_copies_after_a_new_link(env: MemoryEnv) -> None:
    deleted, moved, _ = (env.emias.put("visit", visit(Side.EMIAS, ANNA, hour)) for hour in (9, 10, 11))
    report = env.emias.put("result", result(ANNA, "1"))
    dose = env.emias.put("vaccination", vaccination())
    await erase_anna(env)
    env.emias.remove("visit", deleted)
    env.emias.put("visit", visit(Side.EMIAS, BORIS, 12), moved)
    env.emias.remove("result", report)
    env.emias.put("vaccination", vaccination(day=2), dose)
    await link_anna(env)
    assert visits(env, Side.GOSUSLUGI) == [
        (ANNA, 9, "cancelled"),
        (ANNA, 11, "booked"),
        (BORIS, 12, "booked"),
    ]
    assert (results(env, Side.GOSUSLUGI), shown_vaccinations(env), env.emias.written()) == (
        [],
        [(ANNA, 2)],
        [],
    )
    assert await env.database.read(lambda tx: tx.execute("SELECT * FROM pruned_ref").fetchall()) == []


@pytest.mark.parametrize("listed", [True, False], ids=["erased by this release", "by an earlier release"])
async def test_copy_whose_source_has_vanished_is_held_until_it_is_deleted(
    env: MemoryEnv, listed: bool
) -> None:
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 8))
    await env.synchronize()
    lose_visit = env.emias.back_up()
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 9, "arrived"))
    await erase_anna(env)
    lose_visit()
    if not listed:
        await env.database.write(lambda tx: tx.execute("DELETE FROM erased_record"))
    await link_anna(env)
    assert (visits(env, Side.EMIAS), await holds(env, "visit")) == ([(ANNA, 8, "booked")], ["orphaned"])
    env.gosuslugi.remove("visit", env.gosuslugi.refs("visit")[-1])
    await env.synchronize()
    assert await env.states("visit") == {"level": 1}


@pytest.mark.parametrize("check_only", [True, False])
async def test_only_an_explicit_release_creates_a_visit_from_its_copy(
    env: MemoryEnv, check_only: bool
) -> None:
    lose_visit = env.emias.back_up()
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 9, "arrived"))
    await erase_anna(env)
    lose_visit()
    await link_anna(env)
    (id_,) = await env.database.read(lambda tx: pairs.ids_in_states(tx, ["visit"], ["ambiguous"], 10))
    await release_pair(Clinic(env, ManualClock()).app, ReleasePair(pair=id_, check_only=check_only))
    assert visits(env, Side.EMIAS) == ([] if check_only else [(ANNA, 9, "arrived")])


async def test_orphaned_booking_is_rejected_and_shown_again_if_its_source_returns(env):
    lose_visit = env.emias.back_up()
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 9))
    return_visit = env.emias.back_up()
    await erase_anna(env)
    lose_visit()
    await link_anna(env)
    await env.synchronize()
    assert (visits(env, Side.GOSUSLUGI), visits(env, Side.EMIAS)) == ([(ANNA, 9, "rejected")], [])
    return_visit()
    await env.engine.pollers[Side.EMIAS].poll_once("visit", "everything")
    await env.synchronize()
    assert (ANNA, 9, "booked") in visits(env, Side.GOSUSLUGI)
    assert env.emias.written("visit") == []


# ---------------------------------------------------------------- reused IDs
@pytest.mark.parametrize("versions", [1, 2, 3])
async def test_edited_result_under_a_reused_id_does_not_replace_the_copy(
    env: MemoryEnv, versions: int
) -> None:
    restore = env.emias.back_up()
    ref = None
    for _ in range(versions):
        ref = env.emias.put("result", result(ANNA, "lost"), ref)
    await env.synchronize()
    restore()
    env.emias.edit("result", env.emias.put("result", result(ANNA, "new")), conclusion="Уточнено")
    await env.synchronize()
    assert (results(env, Side.GOSUSLUGI), await holds(env, "result")) == (
        [("lost", ANNA), ("new", ANNA)],
        ["orphaned"],
    )
    env.emias.put("result", result(ANNA, "lost"))
    await env.synchronize()
    assert await env.states("result") == {"level": 2}


async def test_tombstone_with_a_known_version_does_not_delete_the_last_copy(env: MemoryEnv) -> None:
    restore = env.emias.back_up()
    env.emias.edit("result", env.emias.put("result", result(ANNA, "lost")), conclusion="Уточнено")
    await env.synchronize()
    restore()
    env.emias.remove("result", env.emias.put("result", result(BORIS, "mistake")))
    await env.synchronize()
    assert (results(env, Side.GOSUSLUGI), await holds(env, "result")) == ([("lost", ANNA)], ["orphaned"])


# ---------------------------------------------------------------- reassignments
async def test_invalid_record_leaves_the_wrong_patient(env: MemoryEnv) -> None:
    ref = env.emias.put("result", result(ANNA, "1"))
    await env.synchronize()
    env.emias.edit("result", ref, policyNumber=BORIS, status="?")
    await env.synchronize()
    assert (results(env, Side.GOSUSLUGI), await env.states("result")) == ([], {"invalid": 1})


@pytest.mark.parametrize("confirmed", [True, False])
async def test_distrusted_move_removes_the_copy_only_if_a_read_confirms_it(
    env: MemoryEnv, confirmed: bool
) -> None:
    ref = env.emias.put("vaccination", vaccination())
    await env.synchronize()
    response = replace(env.emias.observation("vaccination", ref), version=2, doc=vaccination(BORIS, 2))
    if confirmed:
        env.emias.put("vaccination", vaccination(BORIS, 2), ref)
    page = [env.context.map_observation(response)]
    await env.database.write(partial(ingest_mapped, context=env.context, records=page, purpose=WEBHOOK))
    await env.synchronize()
    assert shown_vaccinations(env) == ([] if confirmed else [(ANNA, 1)])
    assert await env.states("vaccination") == {"quarantined": 1}


@pytest.mark.parametrize("same", [True, False])
async def test_copies_stay_while_a_merged_card_is_under_review(env: MemoryEnv, same: bool) -> None:
    refs = {"result": env.emias.put("result", result(ANNA, "1"))}
    refs["vaccination"] = env.emias.put("vaccination", vaccination())
    await env.synchronize()
    married = records(env, Side.EMIAS, "policy")[0] | {"last_name": "Зимина", "policy_number": NEW_NUMBER}
    env.emias.put("policy", document("policy", Side.EMIAS, **married))
    for kind, ref in refs.items():
        env.emias.edit(kind, ref, policyNumber=NEW_NUMBER)
    await env.synchronize()
    assert (results(env, Side.GOSUSLUGI), shown_vaccinations(env)) == ([("1", ANNA)], [(ANNA, 1)])
    (card,) = await env.database.read(lambda tx: pairs.ids_in_states(tx, ["policy"], ["ambiguous"], 10))
    await env.database.write(
        lambda tx: record_holder_decision(tx, env.context, card, same=same, actor="operator")
    )
    await env.synchronize()
    for kind in refs:
        assert [effect.op for effect in env.gosuslugi.written(kind)] == [
            "create",
            "put" if same else "delete",
        ]


# ---------------------------------------------------------------- duplicates
@pytest.mark.parametrize("deleted", [0, 1])
@pytest.mark.parametrize("entered_on", [1, 2], ids=["entered twice", "redated onto the other"])
async def test_remaining_entry_is_shown_when_a_duplicate_is_deleted(
    env: MemoryEnv, deleted: int, entered_on: int
) -> None:
    refs = [env.emias.put("vaccination", vaccination(day=day)) for day in (1, entered_on)]
    await env.synchronize()
    env.emias.put("vaccination", vaccination(), refs[1])
    await env.synchronize()
    env.emias.remove("vaccination", refs[deleted])
    await env.synchronize()
    assert (shown_vaccinations(env), await env.states("vaccination")) == ([(ANNA, 1)], {"level": 1})
