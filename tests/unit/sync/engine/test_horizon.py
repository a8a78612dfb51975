"""Past slots and records beyond the history horizon are not migrated, audited or retained."""

from pathlib import Path

import pytest

from medmost.config.horizons import horizons_of
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.reconciliation.audit.compare import audit
from medmost.features.reconciliation.migration.dry_run import plan_migration
from medmost.store.records import horizon, pairs
from medmost.store.records.reads import cursors
from medmost.sync.engine.pruning import apply_horizons
from support.fakes.fer_hub import ANNA, booking_env
from support.memory.app import ManualClock, MemoryEnv, mappings
from support.memory.horizon import DAY, dated, prune, started
from support.memory.patients import results
from support.memory.samples import POLICY_NUMBER

pytestmark = pytest.mark.slow

OTHER_NUMBER = "7752410895000045"


async def findings(env: MemoryEnv, kind: str) -> tuple[int, int]:
    """Return the number of findings and of records that the audit did not compare because of their age."""
    report = await audit(env.context, env.database, env.systems, [kind], lambda *_: None, pauses=(0,))
    return report.kinds[kind].findings, report.kinds[kind].expired


@pytest.mark.parametrize("kind", ["result", "visit", "slot"])
async def test_old_records_are_not_planned_stored_created_or_audited(tmp_path: Path, kind: str) -> None:
    async with started(tmp_path, ManualClock(), 30) as env:
        env.emias.put(
            kind, dated(kind, Side.EMIAS, -40, **({"document_id": "old"} if kind == "result" else {}))
        )
        env.emias.put(kind, dated(kind, Side.EMIAS, 1))
        plan = await plan_migration(env.context, env.database, env.systems, [kind], lambda *_: None)
        assert plan.writes() == {"gosuslugi": 1, "emias": 0}
        await env.synchronize()
        assert len(env.gosuslugi.refs(kind)) == 1
        assert await env.states(kind) == {"level": 1}
        assert await findings(env, kind) == (0, 1)


async def test_everything_is_retained_without_a_horizon(tmp_path: Path) -> None:
    async with started(tmp_path, ManualClock(), 0) as env:
        env.emias.put("result", dated("result", Side.EMIAS, -4000))
        await env.synchronize()
        await prune(env)
        assert await env.states("result") == {"level": 1}
        assert len(env.gosuslugi.refs("result")) == 1


@pytest.mark.parametrize("lost", [False, True], ids=["waiting", "request lost"])
async def test_slot_that_ends_while_its_delivery_waits_is_not_created(tmp_path: Path, lost: bool) -> None:
    clock = ManualClock()
    async with started(tmp_path, clock, 0) as env:
        env.emias.put("slot", dated("slot", Side.EMIAS, 1))
        await env.engine.poll_once()
        if lost:
            env.gosuslugi.drop_requests()
            await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
        clock.at += 2 * DAY
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
        assert env.gosuslugi.refs("slot") == []
        assert await env.states("slot") == {"level": 1}


@pytest.mark.parametrize("kind", ["result", "visit"])
@pytest.mark.parametrize("change", ["edit", "delete", "move"])
@pytest.mark.parametrize("legacy", [False, True], ids=["pruned by this release", "by an earlier release"])
async def test_change_of_a_pruned_record_reaches_its_copy(
    tmp_path: Path, kind: str, change: str, legacy: bool
) -> None:
    clock = ManualClock()
    async with started(tmp_path, clock, 30) as env:
        ref = env.emias.put(kind, dated(kind, Side.EMIAS, 0))
        await env.synchronize()
        clock.at += 30 * DAY
        await prune(env)
        assert await env.states(kind) == {"level": 1}
        clock.at += DAY
        await prune(env)
        assert await env.states(kind) == {}
        if legacy:
            forget = "UPDATE pruned_ref SET version = NULL, in_sync = NULL"
            await env.database.write(lambda tx: tx.execute(forget))
        await env.database.write(cursors.rewind_all)
        await env.synchronize()
        assert await env.states(kind) == {}, "a full read restores no unchanged pair"
        if change == "delete":
            env.emias.remove(kind, ref)
        else:
            number = OTHER_NUMBER if change == "move" else POLICY_NUMBER
            env.emias.put(kind, dated(kind, Side.EMIAS, -1, policy_number=number), ref)
        await env.synchronize()
        writes = [effect.op for effect in env.gosuslugi.written()]
        assert (writes, env.emias.written()) == (["create", "put" if change == "edit" else "delete"], [])
        await prune(env)
        assert await env.states(kind) == {}
        assert (await findings(env, kind))[0] == 0


@pytest.mark.parametrize("first", list(Side))
async def test_moved_record_leaves_the_wrong_patient_without_a_horizon(tmp_path: Path, first: Side) -> None:
    clock = ManualClock()
    async with started(tmp_path, clock, 30) as before:
        ref = before.emias.put("result", dated("result", Side.EMIAS, 0))
        await before.synchronize()
        clock.at += 40 * DAY
        await prune(before)
    before.emias.edit("result", ref, policyNumber=OTHER_NUMBER)
    async with started(tmp_path, clock, 0, before) as env:
        await env.link(OTHER_NUMBER)
        await env.engine.pollers[first].poll_once("result")
        for _ in range(3):  # the new copy waits until the old copy has freed the document number
            await env.engine.poll_once()
            await env.engine.run_until_idle(0.0)
            clock.at += 10
        assert [number for _, number in results(env, Side.GOSUSLUGI)] == [OTHER_NUMBER]
        assert await env.states("result") == {"level": 1}


@pytest.mark.parametrize(
    ("kind", "side"), [("result", Side.EMIAS), ("visit", Side.EMIAS), ("visit", Side.GOSUSLUGI)]
)
async def test_pruned_record_that_gets_a_recent_date_finds_its_copy(
    tmp_path: Path, kind: str, side: Side
) -> None:
    clock = ManualClock()
    async with started(tmp_path, clock, 30) as env:
        env.emias.put(kind, dated(kind, Side.EMIAS, 0))
        await env.synchronize()
        clock.at += 40 * DAY
        await prune(env)
        [ref] = env.systems[side].refs(kind)
        env.systems[side].put(kind, dated(kind, side, 41), ref)
        await env.synchronize()
        assert len(env.gosuslugi.refs(kind)) == len(env.emias.refs(kind)) == 1
        assert sum((await env.states(kind)).values()) == 1
        assert (await findings(env, kind))[0] == 0


async def test_skipped_record_that_gets_a_recent_date_is_matched_by_search(tmp_path: Path) -> None:
    async with started(tmp_path, ManualClock(), 30) as env:
        env.gosuslugi.put("result", dated("result", Side.GOSUSLUGI, -40))
        ref = env.emias.put("result", dated("result", Side.EMIAS, -40))
        await env.synchronize()
        env.emias.put("result", dated("result", Side.EMIAS, -1), ref)
        await env.synchronize()
        assert [effect.op for effect in env.gosuslugi.written()] == ["put"]


@pytest.mark.parametrize("days", [0, 365], ids=["removed", "extended"])
async def test_longer_horizon_migrates_skipped_records_and_pairs_pruned_ones(
    tmp_path: Path, days: int
) -> None:
    clock = ManualClock()
    async with started(tmp_path, clock, 30) as before:
        before.emias.put("result", dated("result", Side.EMIAS, -100, document_id="skipped"))
        before.emias.put("result", dated("result", Side.EMIAS, 0, document_id="pruned"))
        await before.synchronize()
        clock.at += 40 * DAY
        await prune(before)
    async with started(tmp_path, clock, days, before) as env:
        await env.synchronize()
        assert await env.states("result") == {"level": 2}
        assert [effect.op for effect in env.gosuslugi.written()] == ["create", "create"]


async def test_visit_that_is_stored_only_locally_survives_a_longer_horizon(tmp_path: Path) -> None:
    clock = ManualClock()
    short, long = (horizons_of({"visit": days}, mappings()) for days in (30, 365))
    async with booking_env(tmp_path, clock, horizons=short) as (before, hub):
        await before.database.write(lambda tx: apply_horizons(tx, before.context))
        await hub.identify(ANNA)
        booking = (await hub.book((await hub.free_times())[0])).booking
        await before.synchronize()
        clock.at += 40 * DAY
        await prune(before)
    async with booking_env(tmp_path, clock, before.systems, horizons=long) as (env, _):
        await env.database.write(lambda tx: apply_horizons(tx, env.context))
        await env.synchronize()
        assert await env.states("visit") == {"level": 1}
        assert await env.database.read(pairs.ids_unread) == []
        assert await env.systems[Side.GOSUSLUGI].read("visit", booking) is not None


async def test_copy_from_a_previous_channel_is_not_restored_as_unread(tmp_path: Path) -> None:
    clock = ManualClock()
    async with started(tmp_path, clock, 30) as before:
        before.emias.put("visit", dated("visit", Side.EMIAS, 0))
        await before.synchronize()
        clock.at += 40 * DAY
        await prune(before)
    async with booking_env(tmp_path, clock, before.systems) as (env, _):
        await env.database.write(lambda tx: apply_horizons(tx, env.context))
        await env.synchronize()
        assert sum((await env.states("visit")).values()) == 1
        assert await env.database.read(pairs.ids_unread) == []


async def test_new_horizon_prunes_existing_pairs(tmp_path: Path) -> None:
    clock = ManualClock()
    async with started(tmp_path, clock, 0) as before:
        for age in (-100, -10):
            before.emias.put("result", dated("result", Side.EMIAS, age, document_id=f"doc{age}"))
        await before.synchronize()
    async with started(tmp_path, clock, 30, before) as env:
        await prune(env)
        assert await env.states("result") == {"level": 1}
        assert len(env.gosuslugi.refs("result")) == 2


async def test_records_of_unlinked_patients_are_pruned(tmp_path: Path) -> None:
    clock = ManualClock()
    async with started(tmp_path, clock, 30) as env:
        env.emias.put("result", dated("result", Side.EMIAS, 0, policy_number="7756410834100004"))
        await env.synchronize()
        assert await env.states("result") == {"no_consent": 1}
        clock.at += 40 * DAY
        await prune(env)
        assert await env.states("result") == {}


async def test_pair_that_waits_for_an_operator_is_pruned_only_afterward(tmp_path: Path) -> None:
    clock = ManualClock()
    async with started(tmp_path, clock, 30) as env:
        env.gosuslugi.reject_writes("result")
        ref = env.emias.put("result", dated("result", Side.EMIAS, 0))
        await env.synchronize()
        clock.at += 40 * DAY
        await prune(env)
        assert await env.states("result") == {"refused": 1}
        env.emias.put("result", dated("result", Side.EMIAS, -1), ref)
        await env.synchronize()
        clock.at += horizon.RETRY_DAYS * DAY
        await prune(env)
        assert await env.states("result") == {}
        assert env.gosuslugi.refs("result") == []


def test_request_is_as_old_as_its_latest_status() -> None:
    limit = horizons_of({"request": 30}, mappings())["request"]
    fields = {"submitted_at": "1970-01-02T12:00:00+03:00", "history": [{"at": "1970-01-11T12:00:00+03:00"}]}
    assert limit.day_of(fields) == 10
    assert limit.day_of({"submitted_at": None}) is None


@pytest.mark.parametrize("kind", ["policy", "organization", "schedule", "slot", "visits"])
def test_horizon_is_rejected_for_referenced_expiring_and_unknown_kinds(kind: str) -> None:
    with pytest.raises(Fatal, match="visit, result, vaccination, request"):
        horizons_of({kind: 30}, mappings())
