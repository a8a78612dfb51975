"""A first create is sent without a search only if the target cannot have the record."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Side
from medmost.store import erasure, rollback, settings
from medmost.store.records.consents import links
from medmost.store.records.reads import cursors
from medmost.store.transaction import Transaction
from medmost.sync.inbound import ingest
from medmost.sync.matching.restored_records import rescan_setting
from medmost.sync.outbound.create_search import SEARCH_AFTER_RESTORE_SECONDS
from support.memory.app import ManualClock, MemoryEnv, memory_env
from support.memory.samples import POLICY_NUMBER, document, iso_time

pytestmark = pytest.mark.slow


async def deliver(env: MemoryEnv) -> None:
    await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)


async def test_first_create_of_a_one_way_kind_is_not_searched(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        for number in range(5):
            env.emias.put("organization", document("organization", Side.EMIAS, oid=f"1.2.3.{number}"))
        await env.synchronize()
        assert len(env.gosuslugi.refs("organization")) == 5
        assert env.gosuslugi.calls["find"] == 0


@pytest.mark.parametrize(
    ("kind", "stage", "days_ago"),
    [
        ("policy", "full", None),
        ("visit", "full", -3),
        ("visit", "full", 0.5),
        ("visit", "roll-out:100", 30),  # staff still enter visits in both systems
    ],
)
async def test_record_that_a_user_entered_after_the_poll_is_adopted(
    tmp_path: Path, kind: str, stage: str, days_ago: float | None
) -> None:
    async with memory_env(tmp_path, stage) as env:
        fields = {} if days_ago is None else visit_times(env, days_ago)
        await env.link(POLICY_NUMBER)
        env.emias.put(kind, document(kind, Side.EMIAS, **fields))
        await env.engine.poll_once()
        env.gosuslugi.put(kind, document(kind, Side.GOSUSLUGI, **fields))
        await deliver(env)
        assert len(env.gosuslugi.refs(kind)) == 1


def visit_times(env: MemoryEnv, days_ago: float) -> dict[str, str]:
    start = (env.context.clock.now() - days_ago * 86400) // 60 * 60
    return {"starts_at": iso_time(start), "ends_at": iso_time(start + 600)}


@pytest.mark.parametrize("count", [6, 60])
async def test_past_visits_are_created_without_a_search(tmp_path: Path, count: int) -> None:
    async with memory_env(tmp_path) as env:
        await env.link(POLICY_NUMBER)
        for number in range(count):
            env.emias.put(
                "visit", document("visit", Side.EMIAS, status="fulfilled", **visit_times(env, 2 + number))
            )
        await env.synchronize()
        assert (len(env.gosuslugi.refs("visit")), env.gosuslugi.calls["find"]) == (count, 0)


def restore_system(side: Side) -> Callable[[Transaction, float], None]:
    return lambda tx, now: settings.set_setting(tx, rescan_setting(side), str(now))


@pytest.mark.parametrize(
    "event",
    [
        pytest.param(rollback.renew_identifiers, id="database"),
        pytest.param(restore_system(Side.GOSUSLUGI), id="target"),
        pytest.param(restore_system(Side.EMIAS), id="source"),
    ],
)
async def test_creates_are_searched_for_two_days_after_a_restore(tmp_path: Path, event: Any) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        await env.database.write(lambda tx: event(tx, clock.now()))
        env.emias.put("organization", document("organization", Side.EMIAS))
        await env.engine.poll_once()
        env.gosuslugi.put("organization", document("organization", Side.GOSUSLUGI))
        await deliver(env)
        assert len(env.gosuslugi.refs("organization")) == 1
        clock.at += SEARCH_AFTER_RESTORE_SECONDS + 1
        env.gosuslugi.calls.clear()
        env.emias.put("organization", document("organization", Side.EMIAS, oid="1.2.3.4"))
        await env.synchronize()
        assert len(env.gosuslugi.refs("organization")) == 2
        assert env.gosuslugi.calls["find"] == 0


async def test_creates_are_searched_until_a_rewound_list_is_read_to_its_end(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        env.emias.put("organization", document("organization", Side.EMIAS))
        await env.engine.poll_once()
        env.gosuslugi.put("organization", document("organization", Side.GOSUSLUGI))
        await env.database.write(lambda tx: cursors.rewind_system(tx, Side.GOSUSLUGI.value))
        env.gosuslugi.corrupt_pages()
        assert (await env.engine.pollers[Side.GOSUSLUGI].poll_once("organization")).error is not None
        await deliver(env)
        assert len(env.gosuslugi.refs("organization")) == 1


async def test_creates_are_searched_until_this_process_has_read_the_list(tmp_path: Path) -> None:
    """The database may be a snapshot from before the create, and nothing reveals that yet."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        env.emias.put("organization", document("organization", Side.EMIAS))
        await env.engine.poll_once()
    env.gosuslugi.put("organization", document("organization", Side.GOSUSLUGI))
    clock.at += 60
    async with memory_env(tmp_path, clock=clock, systems=env.systems) as restarted:
        await deliver(restarted)
        assert len(restarted.gosuslugi.refs("organization")) == 1


async def test_create_after_a_rejection_is_searched(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        env.gosuslugi.reject_writes("organization", times=1)
        ref = env.emias.put("organization", document("organization", Side.EMIAS))
        await env.synchronize()
        env.emias.edit("organization", ref, **document("organization", Side.EMIAS, name="Поликлиника № 2"))
        await env.engine.poll_once()
        env.gosuslugi.put("organization", document("organization", Side.GOSUSLUGI))
        await deliver(env)
        assert await env.states("organization") == {"level": 1}
        assert len(env.gosuslugi.refs("organization")) == 1


async def test_key_that_another_pair_is_giving_up_is_searched(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        first = env.emias.put("organization", document("organization", Side.EMIAS, oid="1.2.3.1"))
        await env.synchronize()
        env.gosuslugi.drop_requests()
        env.emias.edit("organization", first, **document("organization", Side.EMIAS, oid="1.2.3.2"))
        env.emias.put("organization", document("organization", Side.EMIAS, oid="1.2.3.1"))
        await env.engine.poll_once()
        await deliver(env)
        assert len(env.gosuslugi.refs("organization")) == 1  # the first copy still has the key


async def test_extended_slot_whose_pair_was_purged_is_adopted(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        times = {"starts_at": iso_time(clock.at - 1200), "ends_at": iso_time(clock.at + 1200)}
        env.emias.put("slot", document("slot", Side.EMIAS, **times))
        await env.engine.poll_once()
        env.gosuslugi.put("slot", document("slot", Side.GOSUSLUGI, **times))
        await deliver(env)
        assert len(env.gosuslugi.refs("slot")) == 1


async def test_records_of_a_patient_who_was_erased_are_searched(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        cipher = env.context.cipher
        patient = links.patient_index(cipher, POLICY_NUMBER)
        await env.database.write(lambda tx: erasure.add_erasure_markers(tx, cipher, [patient]))
        await env.link(POLICY_NUMBER)
        env.emias.put("result", document("result", Side.EMIAS))
        await env.engine.poll_once()
        env.gosuslugi.put("result", document("result", Side.GOSUSLUGI))
        await deliver(env)
        assert len(env.gosuslugi.refs("result")) == 1


@pytest.mark.usefixtures("contained_errors")
@pytest.mark.parametrize("stored", [False, True], ids=["skipped", "placeholder without a key"])
async def test_copy_that_could_not_be_ingested_is_not_created_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, stored: bool
) -> None:
    original = ingest._ingest_with_correlation

    def failing(work: Any, record: Any, correlation: str) -> bool:
        if record.key_index is not None or not stored:
            raise ZeroDivisionError
        return original(work, record, correlation)

    async with memory_env(tmp_path) as env:
        env.gosuslugi.put("organization", document("organization", Side.GOSUSLUGI))
        with monkeypatch.context() as patch:
            patch.setattr(ingest, "_ingest_with_correlation", failing)
            await env.engine.poll_once()
        assert sum((await env.states("organization")).values()) == int(stored)
        env.emias.put("organization", document("organization", Side.EMIAS))
        await env.synchronize()
        assert len(env.gosuslugi.refs("organization")) == 1
