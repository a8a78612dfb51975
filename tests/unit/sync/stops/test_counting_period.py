"""Safety stops count each record once, over at least five minutes (rule: stops-count-others)."""

import pytest

from medmost.domain.reads.read_purposes import ReadPurpose
from medmost.store.controls import safety_stops
from medmost.store.records.reads import cursors
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.stops.safety_stops import release
from support.memory.app import ManualClock, memory_env
from support.memory.stopped_policies import active_stops, synced_policies

POLL = ReadPurpose("poll.changes")


async def counters(env):
    nothing = cursors.CycleCounters()
    return await env.database.write(lambda tx: cursors.add_to_counters(tx, "emias", "policy", nothing))


async def poll(env, clock, seconds):
    clock.at += seconds
    await env.synchronize(rounds=1)


@pytest.mark.parametrize(("interval", "stops"), [(10, ["deletes:24/20"]), (300, [])])
async def test_deletions_add_up_over_five_minutes(tmp_path, interval, stops):
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        refs = await synced_policies(env, 24)
        for start in range(0, 24, 8):
            for ref in refs[start : start + 8]:
                env.emias.remove("policy", ref)
            await poll(env, clock, interval)
        assert [stop[3] for stop in await active_stops(env)] == stops


async def test_a_record_counts_once_in_each_period(tmp_path):
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        (ref,) = await synced_policies(env, 1)
        totals = []
        for number, seconds in enumerate((10, 10, 300, 10)):
            env.emias.edit("policy", ref, phone=f"+7916111224{number}")
            await poll(env, clock, seconds)
            totals.append((await counters(env)).changes)
        env.emias.remove("policy", ref)
        await poll(env, clock, 10)
        assert (totals, (await counters(env)).deletes) == ([1, 1, 1, 1], 1)


async def test_an_older_version_counts_once_however_often_it_is_listed(tmp_path):
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        refs = await synced_policies(env, 8)
        older = [env.context.map_observation(env.emias.observation("policy", ref)) for ref in refs]
        for ref in refs:
            env.emias.edit("policy", ref, phone="+79161112244")
        await env.synchronize()
        for _ in range(4):
            await poll(env, clock, 10)
            await env.database.write(lambda tx: ingest_mapped(tx, env.context, older, purpose=POLL))
        assert ((await counters(env)).older, await active_stops(env)) == (8, [])


async def test_a_release_ends_the_period(tmp_path):
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        refs = await synced_policies(env, 22)
        env.emias.edit("policy", refs[0], phone="+79161112240")
        for ref in refs[1:]:
            env.emias.remove("policy", ref)
        await poll(env, clock, 10)
        await env.database.write(lambda tx: release(tx, env.context, safety_stops.active(tx), "operator"))
        env.emias.edit("policy", refs[0], phone="+79161112241")
        await poll(env, clock, 10)
        assert await counters(env) == cursors.CycleCounters(changes=1)
