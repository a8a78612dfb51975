"""A version that the clinic has replaced is not published again, and holds nothing else."""

from copy import deepcopy

import pytest

from medmost.dispatch import operate
from medmost.domain.record import Side
from medmost.features.reconciliation.audit.repair import repair
from medmost.features.reconciliation.audit.schemas import AuditFinding
from medmost.features.records.pairs.release_service import release_pair
from medmost.features.records.pairs.schemas import ReleasePair
from support.console.server import app_of
from support.memory.unannounced_clinic import (
    DAY,
    edit_with_earlier_timestamp,
    sample,
    states,
    stops,
    suspect,
    synchronized,
)

pytestmark = pytest.mark.slow


def save(world, id_, value):
    world.clinic.add("results", id_, sample("result") | {"documentId": f"doc-{id_}"}, days=0)
    world.clinic.set_value(id_, value)


async def release_all(world, tmp_path):
    query = "SELECT pair FROM pair_suspicion"
    for (pair,) in await world.env.database.read(lambda tx: tx.execute(query).fetchall()):
        await release_pair(app_of(world.env, tmp_path), ReleasePair(pair=pair))


@pytest.mark.parametrize("end", ["replica", "save", "release"])
async def test_only_the_restored_records_are_held(tmp_path, end):
    async with synchronized(tmp_path, 5) as world:
        rows = world.clinic.tables["results"]
        backup = deepcopy(rows)
        save(world, "0", 24.8)
        del rows["1"]
        shown = await world.after(DAY)
        corrected = rows["0"]
        rows |= backup
        assert await world.after(DAY) == shown
        save(world, "2", 2.5)
        save(world, "9", 9.5)
        del rows["3"]
        shown = {"doc-0": "24,8", "doc-2": "2,5", "doc-4": shown["doc-4"], "doc-9": "9,5"}
        assert await world.after(DAY) == shown
        assert ((await states(world))["ambiguous"], await stops(world)) == (2, [])
        if end == "replica":
            rows["0"] = corrected
            del rows["1"]
        elif end == "save":
            save(world, "0", 1.5)
            save(world, "1", 1.5)
            shown |= {"doc-0": "1,5", "doc-1": "1,5"}
        else:
            await release_all(world, tmp_path)
            shown |= dict.fromkeys(("doc-0", "doc-1"), shown["doc-4"])
        assert await world.after(DAY) == shown
        assert (await states(world)).keys() <= {"level", "closed"}


async def test_late_commits_are_not_held(tmp_path):
    async with synchronized(tmp_path, 10) as world:
        for id_ in map(str, range(10)):
            save(world, id_, 1.5)
        await world.after(DAY)
        for id_ in map(str, range(10)):
            edit_with_earlier_timestamp(world, id_)
            world.clinic.set_value(id_, 2.5)
        assert set((await world.after(DAY)).values()) == {"2,5"}
        assert (await states(world), await stops(world)) == ({"level": 10}, [])


async def task_details(world):
    query = "SELECT cause, detail FROM pair_cause ORDER BY detail"
    return await world.env.database.read(lambda tx: tx.execute(query).fetchall())


async def restore_correction(world):
    """Correct result 0, and restore the version before the correction."""
    backup = deepcopy(world.clinic.tables["results"])
    save(world, "0", 24.8)
    await world.after(DAY)
    world.clinic.tables["results"] |= backup
    await suspect(world)


async def reads_after(world, seconds):
    world.clinic.calls.clear()
    world.env.context.clock.skipped_seconds += seconds
    await world.verification.confirm_due()
    return world.clinic.calls.count("/results/0")


async def test_the_task_opens_after_15_minutes_and_the_reads_back_off(tmp_path):
    async with synchronized(tmp_path) as world:
        await restore_correction(world)
        assert [await reads_after(world, 420) for _ in range(2)] == [1, 1]
        assert await task_details(world) == []
        assert await reads_after(world, 70) == 1
        assert await task_details(world) == [("went_back", "correction")]
        assert await reads_after(world, DAY) == 1
        assert [await reads_after(world, 700) for _ in range(3)] == [0, 0, 1]


async def test_a_release_does_not_wait_for_the_backoff(tmp_path):
    async with synchronized(tmp_path) as world:
        await restore_correction(world)
        await reads_after(world, DAY)
        await release_all(world, tmp_path)
        assert await reads_after(world, 1) == 1
        assert (await world.after(0))["doc-0"] == "134,5"


async def test_a_replaced_version_that_adds_a_restriction_is_applied(tmp_path):
    async with synchronized(tmp_path) as world:
        rows = world.clinic.tables["results"]
        world.clinic.add("results", "0", rows["0"] | {"confidentialityCode": "R"}, days=0.5)
        assert "doc-0" not in await world.after(DAY)
        backup = deepcopy(rows)
        save(world, "0", 24.8)
        assert "doc-0" in await world.after(DAY)
        rows |= backup
        assert "doc-0" not in await world.after(DAY)
        assert await task_details(world) == []


@pytest.mark.parametrize("is_paused", [False, True])
async def test_a_deleted_result_that_returns_is_held_only_during_a_pause(tmp_path, is_paused):
    async with synchronized(tmp_path) as world:
        app = app_of(world.env, tmp_path)
        row = world.clinic.tables["results"].pop("0")
        assert "doc-0" not in await world.after(DAY)
        await operate(app, "pause", {"kind": "gosuslugi", "paused": is_paused})
        world.clinic.tables["results"]["0"] = row
        await world.after(DAY)
        await operate(app, "pause", {"kind": "gosuslugi", "paused": False})
        row["conclusion"] = "an edit without a new timestamp"
        assert ("doc-0" in await world.after(DAY)) != is_paused
        assert await task_details(world) == [("went_back", "deletion")] * is_paused


async def test_a_lagging_replica_does_not_hold_an_undeleted_result_for_good(tmp_path):
    async with synchronized(tmp_path, 4) as world:
        rows = world.clinic.tables["results"]
        backup = deepcopy(rows)
        save(world, "0", 24.8)
        del rows["1"], rows["3"]
        await world.after(DAY)
        corrected = rows["0"]
        rows |= backup
        await suspect(world)
        assert (await states(world))["behind"] == 3
        rows["0"] = corrected
        for _ in range(2):
            shown = await world.after(0)
        assert (len(shown), await task_details(world)) == (4, [])


async def test_a_release_accepts_only_the_version_that_the_operator_saw(tmp_path):
    async with synchronized(tmp_path) as world:
        rows = world.clinic.tables["results"]
        oldest = deepcopy(rows)
        save(world, "0", 1.5)
        await world.after(DAY)
        await restore_correction(world)
        shown = await world.after(DAY)
        await release_all(world, tmp_path)
        rows |= oldest
        env = world.env
        finding = AuditFinding(kind="result", what="differing", key="", refs={Side.EMIAS: "0"})
        await repair(env.context, env.database, env.engine.systems, [finding])  # it needs no second read
        assert await world.after(DAY) == shown
        assert (await states(world))["ambiguous"] == 1
