"""Two workers on PostgreSQL share the missing values and the counts of the safety stops."""

import asyncio
import threading
from contextlib import suppress

import pytest

from medmost.domain.reads.read_purposes import VERIFY
from medmost.domain.record import Side
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.sync.drift.held_fields import reload_holds
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.rereads import field_probes
from support.memory.drift import altered_responses, held_fields, missing_fields, policies, policy_env, reshape
from support.memory.patients import ANNA, records, register_patients, release_stops, result, stops

pytestmark = pytest.mark.slow
COUNT = 1100


@pytest.fixture
async def workers(fresh_postgresql, tmp_path):
    url = fresh_postgresql()
    async with policy_env(tmp_path, database=await PostgresqlDatabase(url).open()) as first:
        shared = {"systems": first.systems, "clock": first.context.clock, "writer": "main-2"}
        async with policy_env(tmp_path, database=await PostgresqlDatabase(url).open(), **shared) as second:
            yield first, second


async def synchronize(workers):
    for _ in range(3):
        for env in workers:
            await env.database.write(lambda tx, env=env: reload_holds(tx, env.context))
        await asyncio.gather(*(env.synchronize() for env in workers))
        await asyncio.gather(*(env.engine.run_until_idle(0.0) for env in workers))


async def read_halves(workers, refs):
    keys = [("policy", ref) for ref in refs]
    pollers = [env.engine.pollers[Side.EMIAS] for env in workers]
    await asyncio.gather(*(poller.read_records(keys[n::2]) for n, poller in enumerate(pollers)))


def count_emails(env):
    return sum(bool(policy["email"]) for policy in records(env, Side.GOSUSLUGI, "policy"))


@pytest.mark.timeout(300)
async def test_cleared_values_follow_and_a_lost_field_is_held_until_it_returns(workers):
    env = workers[0]
    refs = policies(env, COUNT)
    await synchronize(workers)

    reshape(env, lambda doc: doc.pop("email"), refs[:6])
    await read_halves(workers, refs[:6])
    assert await env.states("policy") == {"level": COUNT - 6, "behind": 6}
    await synchronize(workers)
    assert (count_emails(env), await held_fields(env), await missing_fields(env)) == (COUNT - 6, [], [])

    edited = refs[COUNT // 2 :]
    with altered_responses(env.emias, lambda doc: doc.pop("email", None)):
        reshape(env, lambda _: None, edited)
        await read_halves(workers, edited)
        await synchronize(workers)
    assert (count_emails(env), await held_fields(env)) == (COUNT - 6, [("lost", "email", "")])

    env.context.clock.skipped_seconds += 60
    reshape(env, lambda _: None, refs[300:310])
    await synchronize(workers)
    assert (count_emails(env), await held_fields(env), await missing_fields(env)) == (COUNT - 6, [], [])
    assert await env.states("policy") == {"level": COUNT}


async def test_deletions_that_different_workers_find_add_up(workers):
    first, second = workers
    await register_patients(first)
    refs = [first.emias.put("result", result(ANNA, str(number))) for number in range(40)]
    for poller in first.engine.pollers.values():
        await poller.poll_once("result")
    await synchronize(workers)

    async def find_deleted(env, deleted):
        for ref in deleted:
            env.emias.remove("result", ref)
        page = [env.context.map_observation(await env.emias.read("result", ref)) for ref in deleted]
        await env.database.write(lambda tx: ingest_mapped(tx, env.context, page, purpose=VERIFY))
        env.context.clock.skipped_seconds += 60
        return [code for code, _ in await stops(env)]

    assert await find_deleted(first, refs[:15]) == []
    assert await find_deleted(second, refs[15:30]) == ["MM-BRAKE-DELETES"]
    await release_stops(first)
    assert await find_deleted(first, refs[30:]) == []


async def test_workers_that_finish_their_samples_together_hold_the_field_once(workers, monkeypatch):
    env = workers[0]
    refs = policies(env, 3)
    await synchronize(workers)
    reshape(env, lambda doc: doc.pop("email"))
    await read_halves(workers, refs)
    barrier = threading.Barrier(2, timeout=2)
    finish = field_probes.finish

    def finish_together(work):
        with suppress(threading.BrokenBarrierError):  # a lock keeps the other worker out
            barrier.wait()
        finish(work)

    monkeypatch.setattr(field_probes, "finish", finish_together)
    await synchronize(workers)
    assert await held_fields(env) == [("lost", "email", "")]
