"""Tests for monitoring and operator actions: throughput, record history, pausing, release and search."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import orjson
import pytest

from medmost.dispatch import operate
from medmost.domain.errors import Fatal
from medmost.features.daily_work.status.live_counts_service import quantile
from medmost.i18n.journal_entries import record_history
from medmost.store.history import journal, throughput
from medmost.store.history.throughput import (
    BUCKET_SECONDS,
    COARSE_BUCKET_SECONDS,
    FINE_RETENTION_SECONDS,
    Throughput,
)
from support.memory.app import MemoryEnv, memory_env
from support.memory.records import TickingClock

NUMBER = "7756410834123459"
POLICY = {
    "policyNumber": NUMBER,
    "policyType": "3",
    "lastName": "Воробьёва",
    "firstName": "Алёна",
    "birthDate": "1985-03-15",
    "sex": "F",
    "snils": "11223344595",
    "status": "ACTIVE",
}


def make_app(env: MemoryEnv) -> Any:
    """Return a stub with the `App` attributes that the operations use."""
    engine: Any = env.engine
    engine.running = True  # the test runs the deliveries itself
    return SimpleNamespace(
        database=env.database,
        context=env.context,
        engine=engine,
        wakeup=engine.wakeup,
        systems=env.systems,
    )


async def test_synchronized_records_are_charted_per_interval(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        now = env.context.clock.now()
        counter = Throughput()
        for seconds in (0.05, 0.4, 0.4, 7.0):
            counter.record_write("emias", now, seconds)
        await env.database.write(lambda tx: throughput.add(tx, counter.drain()))
        counter.record_write("emias", now, 0.4)  # simulates a second process
        await env.database.write(lambda tx: throughput.add(tx, counter.drain()))
        _, chart = await operate(make_app(env), "traffic", {"span": "hour"})
        assert len(chart["at"]) == 60
        assert chart["emias"]["carried"][-1] + chart["emias"]["carried"][-2] == 5
        assert {10.0} < set(chart["emias"]["most"])
        assert set(chart["gosuslugi"]["carried"]) == {0}


def test_quantile_returns_the_bucket_bound() -> None:
    buckets = [(0.5, 94), (1.0, 5), (60.0, 1)]
    assert [quantile(buckets, share) for share in (0.5, 0.95, 1.0)] == [0.5, 1.0, 60.0]
    assert quantile([], 0.5) is None


async def test_old_intervals_are_downsampled(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        now = env.context.clock.now() // COARSE_BUCKET_SECONDS * COARSE_BUCKET_SECONDS
        old = int(now - FINE_RETENTION_SECONDS - 2 * COARSE_BUCKET_SECONDS)
        counts = {(old + BUCKET_SECONDS * number, "emias", 0.5): 1 for number in range(5)} | {
            (int(now), "emias", 0.5): 7
        }
        await env.database.write(lambda tx: throughput.add(tx, counts))
        for _ in range(2):
            await env.database.write(lambda tx: throughput.downsample(tx, now))
        rows = await env.database.read(lambda tx: throughput.since(tx, 0, BUCKET_SECONDS))
        assert rows == [(old, "emias", 0.5, 5), (int(now), "emias", 0.5, 7)]


async def test_one_trace_id_links_the_read_to_the_write(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        env.emias.put("policy", POLICY)
        await env.synchronize()
        (pair,) = await env.database.read(lambda tx: [row[0] for row in tx.execute("SELECT id FROM pair")])
        entries = await env.database.read(
            lambda tx: [orjson.loads(entry) for entry in journal.pair_history(tx, pair)]
        )
        steps = record_history(entries, pair, "ru")
        write_step = next(step for step in steps if step.tone == "delivered")
        same = [step.what for step in reversed(steps) if step.correlation_id == write_step.correlation_id]
        assert write_step.correlation_id
        assert same[0].startswith("Получены изменения")
        assert same[1:] == ["Отправляется в Госуслуги", "Госуслуги: создание, принято"]


@pytest.mark.parametrize("system", ["gosuslugi", "emias"])
async def test_nothing_is_sent_to_a_paused_system(tmp_path: Path, system: str) -> None:
    async with memory_env(tmp_path) as env:
        sides = {"emias": env.emias, "gosuslugi": env.gosuslugi}
        await operate(make_app(env), "pause", {"kind": system, "paused": True, "actor": "anna"})
        env.emias.put("policy", POLICY)
        await env.synchronize()
        assert bool(env.gosuslugi.refs("policy")) == (system == "emias")
        await operate(make_app(env), "pause", {"kind": system, "paused": False, "actor": "anna"})
        await env.synchronize()
        assert all(side.refs("policy") for side in sides.values())


async def test_rejected_record_is_retried_on_request(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        for system in env.systems.values():
            system.now = TickingClock()
        rejecting = [True]
        env.gosuslugi.reject_writes("policy", "closed", "Приём закрыт", lambda _doc: rejecting[0])
        env.emias.put("policy", POLICY)
        await env.synchronize()
        assert await env.states("policy") == {"refused": 1}
        (pair,) = await env.database.read(lambda tx: [row[0] for row in tx.execute("SELECT id FROM pair")])
        rejecting[0] = False
        assert (await operate(make_app(env), "pairs.release", {"pair": pair}))[0] == 0
        await env.synchronize()
        assert await env.states("policy") == {"level": 1}


async def test_patient_is_found_by_snils(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        env.emias.put("policy", POLICY)
        env.emias.put(
            "policy", POLICY | {"policyNumber": "7756410834123467", "snils": None, "lastName": "Зяблик"}
        )
        await env.synchronize()
        _, (by_snils,) = await operate(make_app(env), "pairs.find", {"policy_number": "112-233-445 95"})
        _, (by_number,) = await operate(make_app(env), "pairs.find", {"policy_number": NUMBER})
        assert by_snils == by_number
        assert (await operate(make_app(env), "pairs.find", {"policy_number": "08765430300"}))[1] == []
        with pytest.raises(Fatal, match="MM-CLI-SEARCH"):
            await operate(make_app(env), "pairs.find", {"policy_number": "11223344596"})
