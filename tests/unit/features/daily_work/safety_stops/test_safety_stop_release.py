"""Tests for safety stops, which suspend writes after a suspicious change until an operator releases them."""

import sqlite3
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import msgspec
import orjson
import pytest
from msgspec.structs import replace

from medmost.domain.errors import Fatal
from medmost.domain.reads.read_purposes import READ, WEBHOOK, ReadPurpose
from medmost.domain.record import Side
from medmost.domain.safety_stops import Limit
from medmost.features.daily_work.status.collect import status
from medmost.i18n.safety_stops import REASONS
from medmost.store.controls import safety_stops
from medmost.store.controls import stages as kind_stages
from medmost.store.history import events as event_log
from medmost.store.records.reads import cursors
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.outbound.claim import claim
from medmost.sync.pairs.context import Limits
from medmost.sync.stops import safety_stops as safety_stop_checks
from medmost.sync.stops.environment import Canary, EnvironmentGuard, verify_environment, verify_rules
from medmost.systems.contract import Page
from support.memory.app import MemoryEnv, memory_env
from support.memory.stopped_policies import POLICY, active_stops, synced_policies

pytestmark = pytest.mark.slow


async def events(env: MemoryEnv) -> list[tuple[str, str, str, str]]:
    return [row[2:] for row in await env.database.read(lambda tx: event_log.events_after(tx, 0))]


def write_count(env: MemoryEnv) -> int:
    return len(env.gosuslugi.written("policy"))


async def release_all(env: MemoryEnv) -> None:
    def release(tx: sqlite3.Connection) -> None:
        safety_stop_checks.release(tx, env.context, safety_stops.active(tx), "anna")

    await env.database.write(release)


async def test_mass_delete_triggers_a_stop(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        refs = await synced_policies(env, 30)
        before = write_count(env)
        for ref in refs[:21]:
            env.emias.remove("policy", ref)
        await env.synchronize()
        assert await active_stops(env) == [("MM-BRAKE-DELETES", "emias", "policy", "deletes:21/20")]
        assert write_count(env) == before
        await env.synchronize()
        assert (await events(env)).count(("brake", "emias", "policy", "MM-BRAKE-DELETES")) == 1
        report = msgspec.to_builtins(await status(env.engine))
        assert orjson.dumps(report)  # all keys are plain strings
        assert (report["healthy"], report["kinds"]["policy"]["brake"]) == (False, "deletes:21/20")
        assert [stop["code"] for stop in report["brakes"]] == ["MM-BRAKE-DELETES"]
        await release_all(env)
        await env.synchronize()
        assert write_count(env) == before + 21
        assert (await active_stops(env), (await events(env))[-1][0]) == ([], "brake-ok")


async def test_deletes_within_the_limit_are_propagated(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        refs = await synced_policies(env, 30)
        for ref in refs[:20]:
            env.emias.remove("policy", ref)
        await env.synchronize()
        assert await active_stops(env) == []
        assert await env.states("policy") == {"level": 10}


async def test_deletes_add_up_across_an_interrupted_polling_cycle(tmp_path: Path) -> None:
    """Polling is interrupted after each page, but it counts as one cycle until it completes."""
    async with memory_env(tmp_path) as env:
        refs = await synced_policies(env, 25)

        async def ingest_page(page_refs: list[str], at: float) -> None:
            for ref in page_refs:
                env.emias.remove("policy", ref)
            observations = [
                env.context.map_observation(env.emias.observation("policy", ref)) for ref in page_refs
            ]
            await env.database.write(lambda tx: cursors.start_cycle(tx, "emias", "policy", at))
            await env.database.write(
                lambda tx: ingest_mapped(tx, env.context, observations, purpose=ReadPurpose("poll.changes"))
            )

        now = env.context.clock.now()
        await ingest_page(refs[:12], now)
        await ingest_page(refs[12:20], now + 60)
        assert await active_stops(env) == []
        await ingest_page(refs[20:21], now + 120)
        assert [stop[0] for stop in await active_stops(env)] == ["MM-BRAKE-DELETES"]


async def test_new_polling_cycle_resets_the_counters(tmp_path: Path) -> None:
    def count_change(tx: sqlite3.Connection, *times: tuple[float, bool]) -> cursors.CycleCounters:
        for at, finishes in times:
            cursors.start_cycle(tx, "emias", "policy", at)
            if finishes:
                cursors.finish_cycle(tx, "emias", "policy", at)
        return cursors.add_to_counters(tx, "emias", "policy", cursors.CycleCounters(1, 1, 1))

    async with memory_env(tmp_path) as env:
        write = env.database.write
        assert (await write(lambda tx: count_change(tx, (1000.0, False)))).deletes == 1
        assert (await write(lambda tx: count_change(tx, (1100.0, False)))).deletes == 2
        assert (await write(lambda tx: count_change(tx, (1200.0, True)))).deletes == 3
        assert (await write(lambda tx: count_change(tx, (1299.0, True)))).deletes == 4
        assert (await write(lambda tx: count_change(tx, (1300.0, False)))).deletes == 1
        assert (
            await write(lambda tx: count_change(tx, (1300.0 + cursors.RESUME_WINDOW_SECONDS + 1, False)))
        ).deletes == 1
        assert (
            await write(lambda tx: count_change(tx, (1200.0, False)))
        ).deletes == 1  # the clock was set back


async def test_deletes_made_by_medmost_are_not_counted(tmp_path: Path) -> None:
    """A poll can return these deletes before their responses are processed, or after those are lost."""
    async with memory_env(tmp_path) as env:
        refs = await synced_policies(env, 30)
        for ref in refs[:20]:
            env.emias.remove("policy", ref)
        await env.engine.pollers[Side.EMIAS].poll_once("policy")
        requests = (await env.database.write(lambda tx: claim(tx, env.context, Side.GOSUSLUGI, 64))).requests
        assert [request.op for request in requests] == ["delete"] * 20
        for request in requests:
            env.gosuslugi.remove("policy", request.ref or "")
        await env.engine.pollers[Side.GOSUSLUGI].poll_once("policy")
        counters = await env.database.write(
            lambda tx: cursors.add_to_counters(tx, "gosuslugi", "policy", cursors.CycleCounters(0, 0, 0))
        )
        assert (counters.deletes, await active_stops(env)) == (0, [])


async def test_repeated_tombstone_is_counted_once(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        refs = await synced_policies(env, 21)
        for ref in refs[:15]:
            env.emias.remove("policy", ref)
        for _ in range(2):
            observations = [
                env.context.map_observation(env.emias.observation("policy", ref)) for ref in refs[:15]
            ]
            await env.database.write(
                lambda tx, observations=observations: ingest_mapped(
                    tx, env.context, observations, purpose=ReadPurpose("poll.changes")
                )
            )
            for ref in refs[:15]:
                env.emias._records["policy"][ref].version += 1
        assert await active_stops(env) == []


async def test_deletes_from_individual_webhooks_add_up(tmp_path: Path) -> None:
    """Deletes from webhooks are summed from the start of the last polling cycle."""
    async with memory_env(tmp_path) as env:
        refs = await synced_policies(env, 25)
        for ref in refs[:21]:
            env.emias.remove("policy", ref)
            observations = [env.context.map_observation(env.emias.observation("policy", ref))]
            await env.database.write(
                lambda tx, observations=observations: ingest_mapped(
                    tx, env.context, observations, purpose=WEBHOOK
                )
            )
        assert [stop[0] for stop in await active_stops(env)] == ["MM-BRAKE-DELETES"]


async def test_mass_change_triggers_a_stop(tmp_path: Path) -> None:
    async with memory_env(tmp_path, limits=Limits(changes=Limit(percent=30, least=10))) as env:
        refs = await synced_policies(env, 30)
        for ref in refs[:10]:
            env.emias.edit("policy", ref, phone="+79161112233")
        await env.synchronize()
        assert await active_stops(env) == []
        before = write_count(env)
        for ref in refs[:11]:
            env.emias.edit("policy", ref, phone="+79161112244")
        await env.synchronize()
        assert await active_stops(env) == [("MM-BRAKE-CHANGES", "emias", "policy", "changes:11/10")]
        assert write_count(env) == before


async def test_repeated_edits_of_one_record_count_as_one_change(tmp_path: Path) -> None:
    async with memory_env(tmp_path, limits=Limits(changes=Limit(percent=30, least=10))) as env:
        refs = await synced_policies(env, 12)
        for number in range(15):
            env.emias.edit("policy", refs[0], phone=f"+791611122{number:02}")
            observations = [env.context.map_observation(env.emias.observation("policy", refs[0]))]
            await env.database.write(
                lambda tx, observations=observations: ingest_mapped(
                    tx, env.context, observations, purpose=WEBHOOK
                )
            )
        assert await active_stops(env) == []


async def test_empty_listing_triggers_a_stop(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await synced_policies(env, 5)
        records = env.emias._records.pop("policy")
        await env.engine.pollers[Side.EMIAS].poll_once("policy", "everything")
        assert await active_stops(env) == [("MM-BRAKE-EMPTY", "emias", "policy", "listed:0/5")]
        assert await env.states("policy") == {"level": 5}
        env.emias._records["policy"] = records
        await release_all(env)
        await env.synchronize()
        assert (await active_stops(env), await env.states("policy")) == ([], {"level": 5})


async def test_records_created_during_a_full_read_trigger_no_stop(tmp_path: Path) -> None:
    """The first full read of an empty system is still running when medmost creates records there."""
    async with memory_env(tmp_path) as env:
        original_list = env.gosuslugi.everything

        async def slow_full_read(kind: str) -> AsyncIterator[Page]:
            async for page in original_list(kind):
                yield page
            await synced_policies(env, 25)

        env.gosuslugi.everything = slow_full_read  # type: ignore[method-assign]  # simulates a slow read
        await env.engine.pollers[Side.GOSUSLUGI].poll_once("policy", "everything")
        assert await active_stops(env) == []


async def test_tombstones_in_a_full_read_do_not_count_as_an_empty_listing(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        refs = await synced_policies(env, 25)
        for ref in refs[:15]:
            env.emias.remove("policy", ref)
        await env.engine.pollers[Side.EMIAS].poll_once("policy", "everything")
        assert await active_stops(env) == []


async def test_version_regression_triggers_a_stop(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        refs = await synced_policies(env, 21)
        for ref in refs:
            env.emias.edit("policy", ref, phone="+79161112244")
        await env.synchronize()
        for stored in env.emias._records["policy"].values():  # the system is restored from a backup
            stored.version = 1
        await env.engine.pollers[Side.EMIAS].poll_once("policy", "everything")
        assert await active_stops(env) == [("MM-BRAKE-VERSIONS", "emias", "policy", "versions:21/20")]


@pytest.mark.parametrize("action", [WEBHOOK, READ])
async def test_late_webhooks_and_reads_are_not_version_regressions(tmp_path: Path, action: str) -> None:
    """Outdated versions count as a regression only if polling returns them.

    After medmost was down, a system retries webhooks for hours, by which time polling has returned newer
    versions. Individual reads can also be late, because a process can be suspended before it ingests them.
    """
    async with memory_env(tmp_path) as env:
        refs = await synced_policies(env, 25)
        late = [env.context.map_observation(env.emias.observation("policy", ref)) for ref in refs]
        for ref in refs:
            env.emias.edit("policy", ref, phone="+79161112244")
        await env.synchronize()
        await env.database.write(
            lambda tx: cursors.start_cycle(tx, "emias", "policy", env.context.clock.now() + 1)
        )
        await env.database.write(lambda tx: ingest_mapped(tx, env.context, late, purpose=action))
        assert await active_stops(env) == []
        await env.database.write(
            lambda tx: ingest_mapped(tx, env.context, late, purpose=ReadPurpose("poll.changes"))
        )
        assert await active_stops(env) == [("MM-BRAKE-VERSIONS", "emias", "policy", "versions:25/20")]


async def test_global_stop_blocks_writes(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await env.database.write(
            lambda tx: safety_stops.hold(tx, "MM-BRAKE-RULES", detail="changed:emias", at=1.0)
        )
        mapping = env.context.mappings["policy"]
        env.emias.put("policy", mapping.write(Side.EMIAS, POLICY, None))
        await env.synchronize()
        assert (await env.states("policy"), write_count(env)) == ({"behind": 1}, 0)
        await release_all(env)
        await env.synchronize()
        assert (await env.states("policy"), write_count(env)) == ({"level": 1}, 1)


def add_stop(**scope: str) -> Callable[[sqlite3.Connection], bool]:
    return lambda tx: safety_stops.hold(tx, "MM-BRAKE-DELETES", detail="deletes:30/20", at=1.0, **scope)


async def test_stops_are_tracked_per_system_and_kind(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        assert await env.database.write(add_stop(kind="policy", system="emias"))
        assert not await env.database.write(add_stop(kind="policy", system="emias"))
        assert await env.database.write(add_stop(kind="policy", system="gosuslugi"))
        assert await env.database.write(add_stop(kind="visit", system="emias"))
        stages = await env.database.read(kind_stages.stages)
        assert {kind for kind, (_, reason, _) in stages.items() if reason} == {"policy", "visit"}


# ---------------------------------------------------------------- oscillating values
async def test_third_flip_opens_a_conflict(tmp_path: Path) -> None:
    """Two writers overwrite each other's value. Changes propagate until the pattern is clearly automated."""
    async with memory_env(tmp_path) as env:
        (ref,) = await synced_policies(env, 1)
        (other,) = env.gosuslugi.refs("policy")
        cycles = 0
        while await env.states("policy") == {"level": 1}:
            if cycles % 2:
                env.gosuslugi.edit("policy", other, Телефон="+7(916)0000002")
            else:
                env.emias.edit("policy", ref, phone="+79160000001")
            await env.synchronize()
            cycles += 1
            assert cycles < 8
        assert (cycles, await env.states("policy")) == (4, {"conflict": 1})
        assert "refused" in [event[0] for event in await events(env)]
        writes = len(env.emias.written()) + len(env.gosuslugi.written())
        await env.synchronize()
        assert len(env.emias.written()) + len(env.gosuslugi.written()) == writes


async def test_alternating_edits_in_one_system_open_no_conflict(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await synced_policies(env, 1)
        (other,) = env.gosuslugi.refs("policy")
        for cycle in range(8):
            env.gosuslugi.edit("policy", other, Телефон=f"+7(916)000000{1 + cycle % 2}")
            await env.synchronize()
            assert await env.states("policy") == {"level": 1}


# ---------------------------------------------------------------- environment checks
async def test_changed_or_deleted_canary_triggers_a_global_stop(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        (ref,) = await synced_policies(env, 1)
        guard = EnvironmentGuard(
            env.context, env.database, dict(env.systems), {Side.EMIAS: Canary("policy", ref)}
        )
        await guard.check()
        env.emias.start_outage()
        await guard.check()
        env.emias.end_outage()
        await guard.check()
        assert await active_stops(env) == []
        env.emias.edit("policy", ref, phone="+79160000001")
        await guard.check()
        await guard.check()
        assert await active_stops(env) == [("MM-BRAKE-CANARY", "emias", "", "canary:changed")]
        await release_all(env)
        await guard.check()
        assert await active_stops(env) == []
        env.emias.remove("policy", ref)
        await guard.check()
        assert await active_stops(env) == [("MM-BRAKE-CANARY", "emias", "", "canary:gone")]


async def test_system_that_stops_reporting_its_environment_triggers_a_stop(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        guard = EnvironmentGuard(env.context, env.database, dict(env.systems), environment="stand")
        await guard.check()
        assert await active_stops(env) == []  # neither system has responded yet
        for system in env.systems.values():
            system.state = replace(system.state, last_ok="2026-11-23T10:00:00Z", environment="stand")
        await guard.check()
        assert await active_stops(env) == []
        env.emias.state = replace(env.emias.state, environment=None)
        await guard.check()
        assert [stop[0] for stop in await active_stops(env)] == ["MM-BRAKE-ENVIRONMENT"]


async def test_database_is_bound_to_one_environment(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await env.database.write(lambda tx: verify_environment(tx, "stand"))
        await env.database.write(lambda tx: verify_environment(tx, "stand"))
        with pytest.raises(Fatal, match="MM-STATE-ENVIRONMENT"):
            await env.database.write(lambda tx: verify_environment(tx, "production"))


async def test_unreviewed_settings_change_triggers_a_global_stop(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:

        async def stops_at_startup(**settings: str) -> bool:
            return await env.database.write(lambda tx: verify_rules(tx, env.context, settings))

        assert not await stops_at_startup(emias="one", gosuslugi="one")
        assert not await stops_at_startup(emias="one", gosuslugi="one")
        await env.synchronize()
        assert await stops_at_startup(emias="two", gosuslugi="one")
        assert await active_stops(env) == [("MM-BRAKE-RULES", "", "", "changed:emias")]
        assert not await stops_at_startup(emias="two", gosuslugi="one")  # the stop is already active
        await release_all(env)
        assert not await stops_at_startup(emias="two", gosuslugi="one")
        assert await active_stops(env) == []


def test_every_reason_has_russian_and_english_text() -> None:
    for code, reason in REASONS.items():
        assert code.startswith(("MM-BRAKE-", "MM-GATE-"))
        assert all((reason.text("ru"), reason.text("en"), reason.advice("ru"), reason.advice("en")))
        assert "medmost " in reason.advice("ru")
