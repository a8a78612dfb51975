"""Tests for releasing a held field in batches.

Other writes can run between batches, and the release resumes after a restart.
"""

from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Side
from medmost.mapping.drift.classify import SchemaChange
from medmost.store.history import journal
from medmost.store.history.journal import JournalPosition
from medmost.store.records.outbox import deliveries, wakeups
from medmost.sync.drift import held_releases
from medmost.sync.drift.held_fields import record_finding
from medmost.sync.engine.housekeeping import ClockMonitor
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from support.memory.app import ManualClock, MemoryEnv
from support.memory.drift import (
    COUNT,
    altered_responses,
    create_policies,
    end_holds,
    gosuslugi_ref_for,
    held_fields,
    partner,
    policies,
    policy_env,
)

pytestmark = pytest.mark.slow

PART = 10
PHONE = SchemaChange(what="lost", risk="breaking", field="phone", at="phone")


@pytest.fixture(autouse=True)
def small_parts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(held_releases, "BATCH_SIZE", PART)
    monkeypatch.setattr(journal, "ENTRIES", 3)


async def held_while_all_change(env: MemoryEnv, before_changes=None) -> list[str]:
    """Change each policy in turn while the EMIAS phone field is held, and return the refs."""
    refs = await create_policies(env)

    def hold(tx: Any) -> None:
        work = UnitOfWork(tx, env.context, "test")
        record_finding(work, (Side.EMIAS, "policy"), PHONE)
        work.save()

    await env.database.write(hold)
    if before_changes is not None:
        await before_changes()
    with altered_responses(env.emias, lambda doc: doc.pop("phone", None)):
        for ref in refs:
            env.emias.edit("policy", ref, phone="+79990000001", validFrom="2016-04-01")
            await env.engine.pollers[Side.EMIAS].poll_once("policy")
        await env.synchronize()
    assert [finding[:2] for finding in await held_fields(env)] == [("lost", "phone")]
    return refs


async def pending_tasks(env: MemoryEnv) -> int:
    return len(await env.database.read(held_releases.tasks))


async def test_each_batch_is_a_separate_transaction(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    sizes: list[int] = []
    put_back = UnitOfWork.save

    def counting_commit(work: UnitOfWork, **entry: object) -> None:
        if work.action == "drift.end":
            sizes.append(len(work.rows))
        put_back(work, **entry)

    monkeypatch.setattr(UnitOfWork, "save", counting_commit)
    async with policy_env(tmp_path) as env:
        refs = await held_while_all_change(env)
        await end_holds(env)
        assert await pending_tasks(env) == 1
        await env.synchronize()
        assert await pending_tasks(env) == 0
        assert len(sizes) > COUNT / PART / 2
        assert max(sizes) <= PART
        await env.synchronize()
        assert {partner(env, ref)["Телефон"] for ref in refs} == {"+7(999)0000001"}
        assert await env.states("policy") == {"level": COUNT}


@pytest.mark.parametrize("changed_first", [True, False])
async def test_release_includes_every_change_if_the_clock_is_set_back(tmp_path: Path, changed_first) -> None:
    clock = ManualClock()
    async with policy_env(tmp_path, clock=clock) as env:
        monitor = ClockMonitor(
            env.context, env.database, env.engine.leaders.leader_for("clock"), lambda _: None
        )

        async def set_clock_back() -> None:
            await monitor.check()
            clock.at -= 3 * 3600
            await monitor.check()

        refs = await held_while_all_change(env, None if changed_first else set_clock_back)
        if changed_first:
            await set_clock_back()
        clock.at += 1
        await end_holds(env)
        for _ in range(COUNT):  # each batch writes a later entry, which must not prolong the release
            clock.at += 1
            await env.database.write(lambda tx: held_releases.process_next_batch(tx, env.context))
        assert await pending_tasks(env) == 0
        await env.synchronize()
        await env.synchronize()
        assert {partner(env, ref)["Телефон"] for ref in refs} == {"+7(999)0000001"}


async def test_nothing_is_sent_before_record_is_reread(tmp_path: Path) -> None:
    """Also check that the remaining work resumes after a restart."""
    async with policy_env(tmp_path) as env:
        refs = await held_while_all_change(env)
        await end_holds(env)
        env.gosuslugi.edit(
            "policy", gosuslugi_ref_for(env, refs[-1]), **{"Электронная почта": "new@post.example"}
        )
        await env.engine.pollers[Side.GOSUSLUGI].poll_once("policy")
        before = env.emias.written()
        await env.engine.deliverers[Side.EMIAS].run_until_idle(0.1)
        assert env.emias.written() == before
        assert (await env.database.read(deliveries.pending))["waiting"] == 1
        systems = env.systems
    async with policy_env(tmp_path, systems=systems) as env:
        await check_mapping_versions(env.context, env.database)
        assert await pending_tasks(env) == 1
        await env.synchronize()
        await env.synchronize()
        assert await pending_tasks(env) == 0
        assert env.emias.doc("policy", refs[-1])["email"] == "new@post.example"
        assert env.emias.doc("policy", refs[-1])["phone"] == "+79990000001"
        assert {partner(env, ref)["Телефон"] for ref in refs} == {"+7(999)0000001"}


async def test_each_journal_entry_is_visited_once(tmp_path: Path) -> None:
    """Include entries that have the same timestamp."""
    async with policy_env(tmp_path) as env:

        def written(tx: Any) -> list[set[int]]:
            for number in range(1, 9):
                writer = "ab"[number % 2]
                at = 10.0 + number // 4
                journal.append(tx, writer, at, {"act": "test", "pairs": {str(number): "level"}}, [])
            pair_ids = []
            position = JournalPosition(10.0)
            while position is not None:
                batch, position = journal.pairs_after(tx, position, 11.5, 2)
                pair_ids.append(batch)
            return pair_ids

        pair_ids = await env.database.write(written)
        assert sorted(pair for batch in pair_ids for pair in batch) == [1, 2, 3, 4, 5, 6, 7]


async def test_manual_sync_delivers_every_batch(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Cover the path that `medmost sync` and `medmost stage set` use if no server is running."""
    monkeypatch.setattr(wakeups, "BATCH_SIZE", 3)
    async with policy_env(tmp_path) as env:
        await check_mapping_versions(env.context, env.database)
        policies(env, 8)
        for poller in env.engine.pollers.values():
            await poller.poll_once("policy")
        later = env.context.clock.now() + 3600

        def hold_all(tx: Any) -> None:
            tx.execute("UPDATE delivery SET state = 'waiting', reason = 'stage', not_before = ?", (later,))

        await env.database.write(hold_all)
        assert (await env.database.read(deliveries.pending))["waiting"] == 8
        await env.database.write(lambda tx: wakeups.release(tx, "gosuslugi", ["stage"]))
        assert (await env.database.read(deliveries.pending))["waiting"] == 5
        await env.engine.run_until_idle(0.1)
        assert sum((await env.database.read(deliveries.pending)).values()) == 0
