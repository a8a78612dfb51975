"""Tests that no delivery is lost or duplicated with the embedded queue, RabbitMQ or Kafka.

Most tests simulate a broker or process failure. The last ones synchronize a complete data set.
"""

import asyncio
import gc
import os
import secrets
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest
import pytest_asyncio
from tools.ports import free_port

from contract.queue_harness import SYNC_TIMEOUT_SECONDS, TOPIC, QueueHarness, open_queue
from medmost.domain.errors import Fatal, Transient
from medmost.queue.contract import decode_message, encode_messages
from medmost.queue.kafka import Kafka
from medmost.queue.rabbitmq import RabbitMQ
from medmost.store.records.outbox.broker_marks import OVERDUE_SECONDS, RELAY_SECONDS
from services.brokers import broker, exclusive
from support.databases import FreshDatabase
from support.e2e.assert_in_sync import duplicate_writes, wait_until_in_sync
from support.e2e.processes import (
    MedmostService,
    Process,
    link_all_citizens,
    medmost,
    simulator_process,
    wait_until_ready,
)
from support.memory.backlog import add_history, add_organizations, written
from support.memory.patients import ANNA, register_patients, result

pytestmark = [
    pytest.mark.slow,
    # Clients of killed, wiped or frozen brokers leave connections open, which causes warnings.
    pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning"),
]
BROKERS = ["rabbitmq", "kafka"]


@pytest.fixture(scope="module", autouse=True)
def _collect_garbage() -> Iterator[None]:
    yield
    gc.collect()


@pytest_asyncio.fixture(params=["embedded", "rabbitmq", "kafka"])
async def pipeline(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[QueueHarness]:
    async with open_queue(request.param, tmp_path) as harness:
        yield harness


async def test_each_due_row_is_delivered_once(pipeline: QueueHarness) -> None:
    async with pipeline.running():
        await pipeline.create_pending(130)
        await pipeline.wait_until_in_sync()
        await pipeline.wait_until_acknowledged()
    assert pipeline.write_errors() == []


async def test_kill_before_publishing_loses_nothing(pipeline: QueueHarness) -> None:
    await pipeline.create_pending(30)
    await pipeline.crash_relay(sent=False)
    pipeline.advance_clock(RELAY_SECONDS)
    async with pipeline.running():
        await pipeline.wait_until_in_sync()
    assert pipeline.write_errors() == []


async def test_kill_before_confirmation_duplicates_nothing(pipeline: QueueHarness) -> None:
    await pipeline.create_pending(30)
    await pipeline.crash_relay(sent=True)
    pipeline.advance_clock(RELAY_SECONDS)
    await pipeline.publish_due()  # the same references again
    async with pipeline.running():
        await pipeline.wait_until_in_sync()
    assert pipeline.write_errors() == []


async def test_wiped_broker_loses_nothing(pipeline: QueueHarness) -> None:
    await pipeline.create_pending(30)
    await pipeline.publish_due()
    await pipeline.wipe()
    pipeline.advance_clock(RELAY_SECONDS)
    async with pipeline.running():
        await pipeline.wait_until_in_sync()
    assert pipeline.write_errors() == []


async def test_full_broker_does_not_block_delivery(pipeline: QueueHarness) -> None:
    pipeline.queue = pipeline.full()
    await pipeline.create_pending(30)
    async with pipeline.running():
        pipeline.advance_clock(OVERDUE_SECONDS)
        await pipeline.wait_until_in_sync()
        if pipeline.queue is not None:
            assert pipeline.relays[-1].status()["code"] in ("MM-QUEUE-FULL", None)
    assert pipeline.write_errors() == []


async def test_unacknowledged_batch_goes_to_another_consumer(pipeline: QueueHarness) -> None:
    await pipeline.create_pending(30)
    await pipeline.publish_due()
    if pipeline.queue is not None:
        first = await pipeline.queue.consume(TOPIC)
        assert await first.take(20.0) is not None
        await first.close()  # without acknowledging the batch
    async with pipeline.running(relays=False):
        await pipeline.wait_until_in_sync()
    assert pipeline.write_errors() == []


async def test_consumers_can_join_during_delivery(pipeline: QueueHarness) -> None:
    async with pipeline.running():
        await pipeline.create_pending(90)
        async with pipeline.running():
            await pipeline.create_pending(90)
            async with pipeline.running(relays=False):
                await pipeline.create_pending(90)
                await pipeline.wait_until_in_sync()
            await pipeline.create_pending(20)
            await pipeline.wait_until_in_sync()
    assert pipeline.write_errors() == []


async def test_malformed_messages_become_dead_letters(pipeline: QueueHarness) -> None:
    await pipeline.publish_due()
    if pipeline.queue is not None:
        await pipeline.queue.prepare()
    await pipeline.publish_malformed()
    async with pipeline.running():
        await pipeline.create_pending(30)
        await pipeline.wait_until_in_sync()
        if pipeline.queue is not None:
            for _ in range(600):
                if await pipeline.dead_letter_count() == 3:
                    break
                await asyncio.sleep(0.1)
            assert await pipeline.dead_letter_count() == 3
    assert pipeline.write_errors() == []


async def test_day_old_message_has_no_effect(pipeline: QueueHarness) -> None:
    await pipeline.create_pending(30)
    async with pipeline.running():
        await pipeline.wait_until_in_sync()
        pipeline.advance_clock(24 * 3600)
        await pipeline.replay()
        await pipeline.create_pending(5)
        await pipeline.wait_until_in_sync()
        await pipeline.wait_until_acknowledged()
    assert pipeline.write_errors() == []


@pytest.fixture
def _exclusive_brokers() -> Iterator[None]:
    """Keep the tests that expect a prompt response from running while a broker is suspended."""
    with exclusive("brokers"):
        yield


@pytest.mark.usefixtures("_exclusive_brokers")
async def test_unresponsive_broker_is_bypassed(pipeline: QueueHarness) -> None:
    pipeline.queue = pipeline.with_short_timeout()
    async with pipeline.running():
        await pipeline.create_pending(10)
        await pipeline.wait_until_in_sync()
        async with pipeline.frozen():
            await pipeline.create_pending(30)
            pipeline.advance_clock(OVERDUE_SECONDS)
            await pipeline.wait_until_in_sync()
        await pipeline.create_pending(10)
        await pipeline.wait_until_in_sync()
    assert pipeline.write_errors() == []


async def test_revoked_password_does_not_block_delivery(pipeline: QueueHarness) -> None:
    pipeline.queue = pipeline.with_invalid_password()
    await pipeline.create_pending(30)
    async with pipeline.running():
        pipeline.advance_clock(OVERDUE_SECONDS)
        await pipeline.wait_until_in_sync()
    assert pipeline.write_errors() == []


# Broker setup and protocol.
def make_queue(name: str, prefix: str, size: int = 3) -> RabbitMQ | Kafka:
    url = broker(name)
    if name == "rabbitmq":
        return RabbitMQ(url, prefix=prefix, max_length=size)
    return Kafka(url, prefix=prefix, partitions=size)


async def test_channel_that_rejected_a_message_is_not_used_again() -> None:
    """After a leader election, such a channel can keep rejecting although the queue has room."""
    queue = make_queue("rabbitmq", f"t{secrets.token_hex(4)}", 1)

    async def overfill() -> None:
        for ref in range(1, 100):
            await queue.publish(TOPIC, [ref])

    try:
        await queue.prepare()
        first = queue._connection
        with pytest.raises(Transient, match="MM-QUEUE-FULL"):
            await overfill()
        await queue.publish("deliver.emias" if TOPIC == "deliver.gosuslugi" else "deliver.gosuslugi", [1])
        assert first.is_closed
    finally:
        await queue.close()


async def test_mismatched_topology_is_rejected_with_queue_name() -> None:
    prefix = f"t{secrets.token_hex(4)}"
    first = make_queue("rabbitmq", prefix)
    other = make_queue("rabbitmq", prefix, 5)
    try:
        await first.prepare()
        with pytest.raises(Fatal, match="MM-QUEUE-TOPOLOGY") as exc_info:
            await other.prepare()
        assert f"{prefix}.deliver.gosuslugi" in exc_info.value.ru
        reopened = make_queue("rabbitmq", prefix)
        await reopened.prepare()
        await reopened.close()
    finally:
        await first.close()
        await other.close()


async def test_an_existing_topic_is_used_with_the_partitions_that_it_has() -> None:
    """Adding partitions would need the `Alter` permission."""
    prefix = f"t{secrets.token_hex(4)}"
    one_partition = make_queue("kafka", prefix, 1)
    six_partitions = make_queue("kafka", prefix, 6)
    try:
        await one_partition.prepare()
        for _ in range(20):  # until the client sees the new topic
            try:
                await six_partitions.publish(TOPIC, range(1, 13))
                break
            except Transient:
                await asyncio.sleep(0.2)
        consumer = await one_partition.consume(TOPIC)
        refs: set[int] = set()
        while len(refs) < 12:
            batch = await consumer.take(20.0)
            assert batch is not None
            refs |= set(batch.refs)
            await batch.ack()
        assert consumer._consumer.partitions_for_topic(f"{prefix}.{TOPIC}") == {0}
        await consumer.close()
    finally:
        await one_partition.close()
        await six_partitions.close()


@pytest.mark.parametrize("name", BROKERS)
async def test_nacked_batch_is_redelivered(name: str) -> None:
    queue = make_queue(name, f"t{secrets.token_hex(4)}", 10)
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
        second_consumer = await queue.consume(TOPIC)
        assert await second_consumer.take(1.0) is None
        await second_consumer.close()
    finally:
        await queue.close()


async def test_rejected_rabbitmq_password_is_reported() -> None:
    queue = RabbitMQ(broker("rabbitmq").replace("://medmost:", "://medmost:x"), prefix="t")
    with pytest.raises(Transient, match="MM-QUEUE-ACCESS") as exc_info:
        await queue.prepare()
    assert "medmost:" not in str(exc_info.value) + exc_info.value.ru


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
        with pytest.raises(ValueError):  # noqa: PT011  # the consumer catches every ValueError
            decode_message(body)


# Full synchronization.
async def test_systems_synchronize_through_broker(tmp_path: Path) -> None:
    url = broker("rabbitmq")
    async with simulator_process(tmp_path, people=30, seed=31) as systems:
        linked = {citizen["policy_number"] for citizen in await link_all_citizens(systems)}
        systems.environ |= {
            "MEDMOST_QUEUE__URL": url,
            "MEDMOST_QUEUE__PREFIX": f"level-{secrets.token_hex(4)}",
        }
        async with medmost(systems, poll=(1, 2)) as service:
            await wait_until_in_sync(systems, service, linked, within=120)
            assert (await service.status())["queue"]["code"] is None
        assert await duplicate_writes(systems) == []
        log = service.logged()
        assert "broker consumer connected" in log
        assert url.partition("@")[0].rpartition(":")[2] not in log  # the password is not logged


async def test_several_workers_synchronize_systems(tmp_path: Path, fresh_postgresql: FreshDatabase) -> None:
    async with simulator_process(tmp_path, people=30, seed=32) as systems:
        systems.environ |= {
            "MEDMOST_STATE__URL": fresh_postgresql(),
            "MEDMOST_QUEUE__URL": broker("kafka"),
            "MEDMOST_QUEUE__PREFIX": f"many-{secrets.token_hex(4)}",
        }
        linked = {citizen["policy_number"] for citizen in await link_all_citizens(systems)}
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
            await wait_until_ready(f"{systems.console}/health/live", started[0])
            await wait_until_in_sync(
                systems, MedmostService(started[0], systems.console, systems.session), linked, within=120
            )
            assert await duplicate_writes(systems) == []
        finally:
            codes = [await worker.stop() for worker in started if worker.running]
        assert codes == [0, 0, 0], [worker.tail() for worker in started]


async def test_rabbitmq_uses_the_next_listed_node() -> None:
    url = broker("rabbitmq").replace("127.0.0.1", f"127.0.0.1:{free_port()},127.0.0.1")
    queue = RabbitMQ(url, prefix=f"t{secrets.token_hex(4)}")
    await queue.publish("deliver.emias", [7])
    consumer = await queue.consume("deliver.emias")
    batch = await consumer.take(30)
    await consumer.close()
    await queue.close()
    assert batch is not None
    assert list(batch.refs) == [7]


@pytest.mark.parametrize(
    ("backlog", "count", "limit"),
    [("history", 1000, 300), ("history", 10_000, 300), ("other kind", 600, 300), ("other kind", 6000, 1000)],
)
@pytest.mark.ci_variants(every=5)
async def test_new_result_overtakes_a_backlog(
    pipeline: QueueHarness, backlog: str, count: int, limit: int
) -> None:
    """The backlog is in the broker before the result is issued."""
    env = pipeline.env
    env.emias.page = 1000
    await register_patients(env)
    (add_history if backlog == "history" else add_organizations)(env, count)
    await env.engine.poll_once()
    await pipeline.publish_due()
    env.emias.put("result", result(ANNA, "today"))
    await env.engine.poll_once()
    async with pipeline.running(), asyncio.timeout(SYNC_TIMEOUT_SECONDS):
        while "today" not in (names := written(env)) or len(names) < 2:
            await asyncio.sleep(0.02)
    assert names.index("today") <= limit
