"""The delivery loop of one side processes every response, whenever it arrives."""

import asyncio
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.errors import Transient
from medmost.domain.record import Observation, Side
from medmost.domain.traffic.rate_limits import MAX_FAST_RETRIES, OUTAGE
from medmost.mapping import load_mappings
from medmost.store.database import Database
from medmost.store.records import refs as record_refs
from medmost.store.records.outbox import deliveries
from medmost.sync.outbound import deliver
from medmost.sync.outbound.claim import claim
from medmost.systems.contract import Write
from medmost.systems.error_mapping import local_limit_error
from support.memory.app import ManualClock, MemoryEnv, memory_env

POLICY = {rule.name: rule.example for rule in load_mappings()["policy"].rule.fields}
NO_PENDING = dict.fromkeys(("due", "in_flight", "waiting", "awaiting_answer", "dead"), 0)


def policies(env: MemoryEnv, number: int) -> None:
    """Create `number` EMIAS policies that are missing from Gosuslugi."""
    mapping = env.context.mappings["policy"]
    for first in range(number):
        fields = {**POLICY, "policy_number": f"775641083412345{first}", "snils": None}
        env.emias.put("policy", mapping.write(Side.EMIAS, fields, None))


class SlowCommits:
    """A database whose commits take longer than the requests. Reads are unaffected."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self.read = database.read

    async def write(self, work: Any) -> Any:
        result = await self._database.write(work)
        for _ in range(50):
            await asyncio.sleep(0)
        return result


async def test_responses_during_commit_are_processed(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        policies(env, 5)
        await env.engine.poll_once()
        deliverer = env.engine.deliverers[Side.GOSUSLUGI]
        deliverer.database = SlowCommits(env.database)  # type: ignore[assignment]  # partial stub
        assert await deliverer.run_until_idle(1.0)
        assert await env.database.read(deliveries.pending) == NO_PENDING
        assert await env.states("policy") == {"level": 5}


async def test_shutdown_waits_for_requests_in_flight(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        policies(env, 2)
        await env.engine.poll_once()
        deliverer = env.engine.deliverers[Side.GOSUSLUGI]
        await deliverer._commit_and_dispatch()
        await deliverer.drain()
        assert await env.states("policy") == {"level": 2}


async def test_late_response_is_processed_after_other_commits(tmp_path: Path) -> None:
    """One request is still in flight when another response is committed, and is processed afterward."""
    async with memory_env(tmp_path) as env:
        policies(env, 2)
        await env.engine.poll_once()
        original = env.gosuslugi.write
        calls = 0

        async def write(wanted: Any) -> Any:
            nonlocal calls
            calls += 1
            if calls == 1:
                async with asyncio.timeout(60):
                    while await env.states("policy") != {"level": 1, "behind": 1}:
                        await asyncio.sleep(0.01)
            return await original(wanted)

        env.gosuslugi.write = write  # type: ignore[method-assign]  # delays the first call
        assert await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(1.0)
        assert await env.states("policy") == {"level": 2}


async def test_new_change_is_sent_while_another_request_is_in_flight(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(deliver, "IDLE_SECONDS", 60.0)  # rule out the periodic scan
    async with memory_env(tmp_path, threads=True) as env:
        mapping = env.context.mappings["policy"]
        refs = [
            env.emias.put(
                "policy", mapping.write(Side.EMIAS, {**POLICY, "policy_number": number, "snils": None}, None)
            )
            for number in ("7756410834123450", "7756410834123451")
        ]
        await env.synchronize()
        original = env.gosuslugi.write
        respond = asyncio.Event()

        async def write(wanted: Any) -> Any:
            if wanted.doc["Телефон"] == "+7(916)0000001":
                await respond.wait()
            return await original(wanted)

        env.gosuslugi.write = write  # type: ignore[method-assign]  # blocks one call
        deliverer = env.engine.deliverers[Side.GOSUSLUGI]
        stop = asyncio.Event()
        running = asyncio.create_task(deliverer.run(stop))
        env.emias.edit("policy", refs[0], phone="+79160000001")
        await env.engine.pollers[Side.EMIAS].poll_once("policy")
        async with asyncio.timeout(60):
            while await env.database.read(deliveries.pending) != {**NO_PENDING, "in_flight": 1}:
                await asyncio.sleep(0.01)
            env.emias.edit("policy", refs[1], phone="+79160000002")
            await env.engine.pollers[Side.EMIAS].poll_once("policy")
            while not any(doc["Телефон"] == "+7(916)0000002" for doc in remote_policies(env)):
                await asyncio.sleep(0.005)
        stop.set()
        respond.set()
        await running


async def test_clock_jump_sends_nothing_twice(tmp_path: Path) -> None:
    """The lease appears expired while this process's request is in flight, so it is extended."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        mapping = env.context.mappings["policy"]
        ref = env.emias.put("policy", mapping.write(Side.EMIAS, {**POLICY, "snils": None}, None))
        await env.synchronize()
        original = env.gosuslugi.write
        respond = asyncio.Event()
        calls = 0

        async def write(wanted: Any) -> Any:
            nonlocal calls
            calls += 1
            await respond.wait()
            return await original(wanted)

        env.gosuslugi.write = write  # type: ignore[method-assign]  # blocks the call
        env.emias.edit("policy", ref, phone="+79160000001")
        await env.engine.pollers[Side.EMIAS].poll_once("policy")
        deliverer = env.engine.deliverers[Side.GOSUSLUGI]
        for _ in range(3):
            await deliverer._commit_and_dispatch()
            await asyncio.sleep(0)
            clock.at += 2 * env.context.lease
        assert calls == 1
        respond.set()
        assert await deliverer.run_until_idle(1.0)
        assert (calls, await env.states("policy")) == (1, {"level": 1})


async def test_creates_are_sent_once_target_has_been_read(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        env.emias.put(
            "policy", env.context.mappings["policy"].write(Side.EMIAS, {**POLICY, "snils": None}, None)
        )
        await env.engine.pollers[Side.EMIAS].poll_once("policy")
        deliverer = env.engine.deliverers[Side.GOSUSLUGI]
        assert not await deliverer.run_until_idle(0.0)
        assert env.gosuslugi.written() == []
        await env.engine.pollers[Side.GOSUSLUGI].poll_once("policy")
        assert await deliverer.run_until_idle(0.0)
        assert len(env.gosuslugi.written()) == 1


async def test_record_created_by_another_pair_is_not_adopted(tmp_path: Path) -> None:
    """The response to the other pair's create may not be committed yet.

    A record created from a lost database has no owner and is adopted. A record that was created for
    this pair but now belongs to another, for example after a correction, stays with the other pair.
    """
    async with memory_env(tmp_path) as env:
        policies(env, 2)
        await env.engine.poll_once()
        deliverer = env.engine.deliverers[Side.GOSUSLUGI]
        first, other = (
            await env.database.write(partial(claim, context=env.context, side=Side.GOSUSLUGI, limit=2))
        ).requests

        def created_by(pair: int) -> Observation:
            mark = env.context.cipher.origin_id(pair, 0)
            return Observation(
                side=Side.GOSUSLUGI, kind="policy", ref="new", version=1, doc=first.doc, origin=mark
            )

        assert await deliverer._classify_match(first, created_by(first.pair)) == "own"
        assert await deliverer._classify_match(first, created_by(other.pair)) == "duplicate"
        assert await deliverer._classify_match(first, created_by(10**9)) == "own"
        bound = ("policy", "gosuslugi", "new", other.pair, None)
        await env.database.write(lambda tx: record_refs.save(tx, [bound]))
        assert await deliverer._classify_match(first, created_by(first.pair)) == "duplicate"


async def test_broad_search_does_not_adopt_unrelated_record(tmp_path: Path) -> None:
    """Some systems search by part of the key only, such as a visit's time, and return other records too."""
    async with memory_env(tmp_path) as env:
        policies(env, 1)
        await env.engine.poll_once()
        unrelated = {**POLICY, "policy_number": "7756410834123499", "snils": None}
        env.gosuslugi.put("policy", env.context.mappings["policy"].write(Side.GOSUSLUGI, unrelated, None))
        original = env.gosuslugi.find

        async def find(kind: str, *, origin: str | None = None, natural: Any = None) -> list[Observation]:
            return await original(kind, origin=origin, natural=None if natural is None else {})

        env.gosuslugi.find = find  # type: ignore[method-assign]  # ignores the natural key
        assert await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(1.0)
        assert len(remote_policies(env)) == 2


def remote_policies(env: MemoryEnv) -> list[dict[str, Any]]:
    return [env.gosuslugi.doc("policy", ref) for ref in env.gosuslugi.refs("policy")]


async def test_attempts_that_were_never_sent_leave_the_fast_retries(tmp_path: Path) -> None:
    """The retry budget holds a write back for minutes, and its first real attempt then fails."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        policies(env, 1)
        await env.engine.poll_once()
        send = env.gosuslugi.write
        errors = [local_limit_error(Side.GOSUSLUGI)] * 2 * MAX_FAST_RETRIES
        errors.append(Transient("MM-SYS-DOWN", "HTTP 502", "HTTP 502", arrived=True))

        async def write(request: Write) -> Any:
            if errors:
                raise errors.pop(0)
            return await send(request)

        env.gosuslugi.write = write  # type: ignore[method-assign]  # same signature
        for _ in range(len(errors) + 1):
            await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
            clock.at += OUTAGE.cap + 1
        assert (errors, len(env.gosuslugi.refs("policy"))) == ([], 1)
