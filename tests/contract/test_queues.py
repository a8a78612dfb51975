"""Tests that no delivery is lost or duplicated with the embedded queue, RabbitMQ or Kafka.

Most tests simulate a broker or process failure. The last ones synchronize a complete data set.
"""

from __future__ import annotations

import asyncio
import gc
import os
import secrets
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest
import pytest_asyncio

from contract.queue_lines import TOPIC, Line, line
from medmost.domain.errors import Fatal, Transient
from medmost.queue.contract import decode_message, encode_messages
from medmost.queue.kafka import Kafka
from medmost.queue.rabbitmq import RabbitMQ
from medmost.store.records.broker_marks import OVERDUE_SECONDS, RELAY_SECONDS
from services.brokers import broker, exclusive
from support.databases import FreshDatabase
from support.e2e.assert_in_sync import comes_level, doubled
from support.e2e.processes import Process, Running, answers, link_everyone, medmost, stand

pytestmark = [
    pytest.mark.slow,
    # Clients of killed, wiped or frozen brokers leave connections open, which causes warnings.
    pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning"),
]
BROKERS = ["rabbitmq", "kafka"]


@pytest.fixture(scope="module", autouse=True)
def _leftovers_end_here() -> Iterator[None]:
    yield
    gc.collect()


@pytest_asyncio.fixture(params=["embedded", "rabbitmq", "kafka"])
async def one(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Line]:
    async with line(request.param, tmp_path) as harness:
        yield harness


async def test_each_due_row_is_delivered_once(one: Line) -> None:
    async with one.works():
        await one.owes(130)
        await one.level()
        await one.read_up()
    assert one.twice() == []


async def test_kill_before_publishing_loses_nothing(one: Line) -> None:
    await one.owes(30)
    await one.relay_dies(sent=False)
    one.passes(RELAY_SECONDS)
    async with one.works():
        await one.level()
    assert one.twice() == []


async def test_kill_before_confirmation_duplicates_nothing(one: Line) -> None:
    await one.owes(30)
    await one.relay_dies(sent=True)
    one.passes(RELAY_SECONDS)
    await one.relays_once()  # the same references again
    async with one.works():
        await one.level()
    assert one.twice() == []


async def test_wiped_broker_loses_nothing(one: Line) -> None:
    await one.owes(30)
    await one.relays_once()
    await one.wiped()
    one.passes(RELAY_SECONDS)
    async with one.works():
        await one.level()
    assert one.twice() == []


async def test_full_broker_does_not_block_delivery(one: Line) -> None:
    one.queue = one.full()
    await one.owes(30)
    async with one.works():
        one.passes(OVERDUE_SECONDS)
        await one.level()
        if one.queue is not None:
            assert one.relays[-1].status()["code"] in ("MM-QUEUE-FULL", None)
    assert one.twice() == []


async def test_unacknowledged_batch_goes_to_another_consumer(one: Line) -> None:
    await one.owes(30)
    await one.relays_once()
    if one.queue is not None:
        first = await one.queue.consume(TOPIC)
        assert await first.take(20.0) is not None
        await first.close()  # without acknowledging the batch
    async with one.works(relays=False):
        await one.level()
    assert one.twice() == []


async def test_consumers_can_join_during_delivery(one: Line) -> None:
    async with one.works():
        await one.owes(90)
        async with one.works():
            await one.owes(90)
            async with one.works(relays=False):
                await one.owes(90)
                await one.level()
            await one.owes(20)
            await one.level()
    assert one.twice() == []


async def test_malformed_messages_become_dead_letters(one: Line) -> None:
    await one.relays_once()
    if one.queue is not None:
        await one.queue.prepare()
    await one.poisoned()
    async with one.works():
        await one.owes(30)
        await one.level()
        if one.queue is not None:
            for _ in range(600):
                if await one.buried() == 3:
                    break
                await asyncio.sleep(0.1)
            assert await one.buried() == 3
    assert one.twice() == []


async def test_day_old_message_has_no_effect(one: Line) -> None:
    await one.owes(30)
    async with one.works():
        await one.level()
        one.passes(24 * 3600)
        await one.replayed()
        await one.owes(5)
        await one.level()
        await one.read_up()
    assert one.twice() == []


@pytest.fixture
def _exclusive_brokers() -> Iterator[None]:
    """Keep the tests that expect a prompt response from running while a broker is suspended."""
    with exclusive("brokers"):
        yield


@pytest.mark.usefixtures("_exclusive_brokers")
async def test_unresponsive_broker_is_bypassed(one: Line) -> None:
    one.queue = one.with_short_timeout()
    async with one.works():
        await one.owes(10)
        await one.level()
        async with one.frozen():
            await one.owes(30)
            one.passes(OVERDUE_SECONDS)
            await one.level()
        await one.owes(10)
        await one.level()
    assert one.twice() == []


async def test_revoked_password_does_not_block_delivery(one: Line) -> None:
    one.queue = one.shut()
    await one.owes(30)
    async with one.works():
        one.passes(OVERDUE_SECONDS)
        await one.level()
    assert one.twice() == []


# Broker setup and protocol.
def made(name: str, prefix: str, size: int = 3) -> RabbitMQ | Kafka:
    url = broker(name)
    if name == "rabbitmq":
        return RabbitMQ(url, prefix=prefix, max_length=size)
    return Kafka(url, prefix=prefix, partitions=size)


async def test_mismatched_topology_is_rejected_with_queue_name() -> None:
    prefix = f"t{secrets.token_hex(4)}"
    ours, other = made("rabbitmq", prefix), made("rabbitmq", prefix, 5)
    try:
        await ours.prepare()
        with pytest.raises(Fatal, match="MM-QUEUE-TOPOLOGY") as refused:
            await other.prepare()
        assert f"{prefix}.deliver.gosuslugi" in refused.value.ru
        again = made("rabbitmq", prefix)
        await again.prepare()
        await again.close()
    finally:
        await ours.close()
        await other.close()


async def test_an_existing_topic_is_used_with_the_partitions_that_it_has() -> None:
    """Adding partitions would need the `Alter` permission."""
    prefix = f"t{secrets.token_hex(4)}"
    narrow, wide = made("kafka", prefix, 1), made("kafka", prefix, 6)
    try:
        await narrow.prepare()
        for _ in range(20):  # until the client sees the new topic
            try:
                await wide.publish(TOPIC, range(1, 13))
                break
            except Transient:
                await asyncio.sleep(0.2)
        consumer = await narrow.consume(TOPIC)
        refs: set[int] = set()
        while len(refs) < 12:
            batch = await consumer.take(20.0)
            assert batch is not None
            refs |= set(batch.refs)
            await batch.ack()
        assert consumer._consumer.partitions_for_topic(f"{prefix}.{TOPIC}") == {0}
        await consumer.close()
    finally:
        await narrow.close()
        await wide.close()


@pytest.mark.parametrize("name", BROKERS)
async def test_nacked_batch_is_redelivered(name: str) -> None:
    queue = made(name, f"t{secrets.token_hex(4)}", 10)
    await queue.prepare()
    try:
        await queue.publish(TOPIC, list(range(5)))
        consumer = await queue.consume(TOPIC)
        received: set[int] = set()
        while len(received) < 5:
            batch = await consumer.take(20.0)
            assert batch is not None
            received |= set(batch.refs)
            await batch.nack()
        received.clear()
        while len(received) < 5:
            batch = await consumer.take(20.0)
            assert batch is not None
            received |= set(batch.refs)
            await batch.ack()
        await consumer.close()
        again = await queue.consume(TOPIC)
        assert await again.take(1.0) is None
        await again.close()
    finally:
        await queue.close()


async def test_rejected_rabbitmq_password_is_reported() -> None:
    queue = RabbitMQ(broker("rabbitmq").replace("://medmost:", "://medmost:x"), prefix="t")
    with pytest.raises(Transient, match="MM-QUEUE-ACCESS") as refused:
        await queue.prepare()
    assert "medmost:" not in str(refused.value) + refused.value.ru


def test_envelope_contains_only_numbers() -> None:
    bodies = encode_messages(list(range(250)))
    assert [len(decode_message(body)) for body in bodies] == [100, 100, 50]
    assert bodies[2][:14] == b'{"v":1,"refs":'
    for body in (
        b'{"v":2,"refs":[1]}',
        b'{"v":1,"refs":["x"]}',
        b'{"v":1,"refs":[],"name":"x"}',
        b"",
        b"\xff",
    ):
        with pytest.raises(ValueError):  # noqa: PT011  # whatever is wrong with it, that is what the reader catches
            decode_message(body)


# Full synchronization.
async def test_systems_synchronize_through_broker(tmp_path: Path) -> None:
    url = broker("rabbitmq")
    async with stand(tmp_path, people=30, seed=31) as systems:
        linked = {citizen["policy_number"] for citizen in await link_everyone(systems)}
        systems.environ |= {
            "MEDMOST_QUEUE__URL": url,
            "MEDMOST_QUEUE__PREFIX": f"level-{secrets.token_hex(4)}",
        }
        async with medmost(systems, poll=(1, 2)) as running:
            await comes_level(systems, running, linked, within=120)
            assert (await running.status())["queue"]["code"] is None
        assert await doubled(systems) == []
        log = running.logged()
        assert "broker consumer connected" in log
        assert url.partition("@")[0].rpartition(":")[2] not in log  # the password is not logged


async def test_several_workers_synchronize_systems(tmp_path: Path, fresh_postgresql: FreshDatabase) -> None:
    async with stand(tmp_path, people=30, seed=32) as systems:
        systems.environ |= {
            "MEDMOST_STATE__URL": fresh_postgresql(),
            "MEDMOST_QUEUE__URL": broker("kafka"),
            "MEDMOST_QUEUE__PREFIX": f"many-{secrets.token_hex(4)}",
        }
        linked = {citizen["policy_number"] for citizen in await link_everyone(systems)}
        environ = {**os.environ, "MEDMOST_CONFIG": str(systems.folder), **systems.environ}
        environ |= {"MEDMOST_POLL__MIN": "1", "MEDMOST_POLL__MAX": "2"}
        started = []
        try:
            for number, roles in enumerate(
                ("poll,receive,relay,schedule,audit,notify,console", "deliver", "deliver")
            ):
                command = ["medmost.cli.main", "worker", "--roles", roles]
                started.append(
                    Process(f"worker {number}", command, tmp_path / f"worker-{number}.log", environ)
                )
                await started[-1].start()
            await answers(f"{systems.console}/health/live", started[0])
            await comes_level(
                systems, Running(started[0], systems.console, systems.session), linked, within=120
            )
            assert await doubled(systems) == []
        finally:
            codes = [await worker.stop() for worker in started if worker.running]
        assert codes == [0, 0, 0], [worker.tail() for worker in started]
