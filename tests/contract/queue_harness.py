"""Test harnesses for each queue backend, with methods that simulate broker and process failures.

Open a harness with `open_queue`, create deliveries with `create_pending` and process them inside `works`.
Then call `wait_until_in_sync` and check that `twice` returns an empty list.

Methods that do not apply to the embedded queue do nothing there, and the outcome must be the same.
"""

import asyncio
import json
import os
import signal
import time
from collections import Counter
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from secrets import token_hex
from typing import Any

import aio_pika
import pytest
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from aiokafka.errors import GroupCoordinatorNotAvailableError

from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.queue.contract import Consumer, Queue
from medmost.queue.embedded import Wakeup
from medmost.queue.kafka import Kafka
from medmost.queue.rabbitmq import RabbitMQ
from medmost.store.clock import StoreClock
from medmost.store.records.outbox import deliveries
from medmost.sync.outbound.broker_consumer import BrokerFeed
from medmost.sync.outbound.broker_relay import Relay
from medmost.sync.outbound.deliver import Deliverer
from services.brokers import FOLDER, broker
from support.memory.app import MemoryEnv, memory_env

SIDE = Side.GOSUSLUGI
TOPIC = f"deliver.{SIDE}"
SYNC_TIMEOUT_SECONDS = 60.0
TIMEOUT_SECONDS = 20.0
"""The timeout of broker requests, which is long enough for a busy machine."""
KIND = "organization"
EXAMPLE = {rule.name: rule.example for rule in load_mappings()[KIND].rule.fields}


class OffsetClock(StoreClock):
    """A clock that a test can advance."""

    ahead = 0.0

    def now(self) -> float:
        return time.time() + self.ahead


class Killed(BaseException):
    """A simulated process kill."""


class CrashingQueue:
    """A queue that kills the publisher before sending or, if `sent` is set, before the confirmation."""

    name = "dying"

    def __init__(self, queue: Queue, *, sent: bool) -> None:
        self._queue = queue
        self._sent = sent

    async def prepare(self) -> None:
        await self._queue.prepare()

    async def publish(self, topic: str, refs: Sequence[int]) -> None:
        if self._sent:
            await self._queue.publish(topic, refs)
        raise Killed

    async def consume(self, topic: str) -> Consumer:
        return await self._queue.consume(topic)

    async def close(self) -> None:
        await self._queue.close()


class QueueHarness:
    """The harness for the embedded queue, which uses only the delivery table."""

    def __init__(self, env: MemoryEnv, clock: OffsetClock) -> None:
        self.env = env
        self.clock = clock
        self.queue: Queue | None = None
        self.relays: list[Relay] = []

    # Running deliveries.
    async def create_pending(self, count: int) -> None:
        """Create and ingest `count` EMIAS records that must be delivered to Gosuslugi."""
        mapping = self.env.context.mappings[KIND]
        known = len(self.env.emias.refs(KIND))
        for number in range(known, known + count):
            fields = {**EXAMPLE, "oid": f"1.2.643.5.1.13.13.12.2.77.{10000 + number}", "parent_oid": None}
            self.env.emias.put(KIND, mapping.write(Side.EMIAS, fields, None))
        await self.env.engine.poll_once()

    def relay(self, queue: Queue) -> Relay:
        self.relays.append(Relay(self.env.context, self.env.database, queue, Wakeup()))
        return self.relays[-1]

    async def publish_due(self) -> None:
        """Publish the due deliveries to the broker without consuming them."""
        if self.queue is not None:
            await self.relay(self.queue).publish_due(SIDE)

    async def crash_relay(self, *, sent: bool) -> None:
        if self.queue is not None:
            with pytest.raises(Killed):
                await self.relay(CrashingQueue(self.queue, sent=sent)).publish_due(SIDE)

    @asynccontextmanager
    async def running(self, *, relays: bool = True) -> AsyncIterator[None]:
        """Run a relay and a deliverer, and stop them gracefully as SIGTERM does."""
        stop = asyncio.Event()
        wakeup = Wakeup()
        context = self.env.context
        database = self.env.database
        system = self.env.systems[SIDE]
        feed = None if self.queue is None else BrokerFeed(context, self.queue, SIDE, wakeup)
        tasks = [
            asyncio.create_task(
                Deliverer(context, database, system, wakeup, in_flight=20, feed=feed).run(stop)
            )
        ]
        if self.queue is not None and relays:
            self.relays.append(Relay(context, database, self.queue, wakeup))
            tasks.append(asyncio.create_task(self.relays[-1].run(stop)))
        try:
            yield
        finally:
            stop.set()
            wakeup.notify(TOPIC, "deliver.emias", "relay.emias")
            await asyncio.gather(*tasks)

    def advance_clock(self, seconds: float) -> None:
        self.clock.ahead += seconds

    # Results.
    async def wait_until_in_sync(self, within: float = SYNC_TIMEOUT_SECONDS) -> None:
        deadline = time.monotonic() + within
        while any((pending := await self.env.database.read(deliveries.pending)).values()):
            assert time.monotonic() < deadline, f"not in sync: {pending}"
            await asyncio.sleep(0.02)

    async def wait_until_acknowledged(self) -> None:
        """Wait until every message has been acknowledged."""
        deadline = time.monotonic() + SYNC_TIMEOUT_SECONDS
        while pending := await self.unacknowledged_count():
            assert time.monotonic() < deadline, f"{pending} messages are left"
            await asyncio.sleep(0.1)

    def write_errors(self) -> list[str]:
        """Return the refs written more than once, plus "none" for each record that was never written."""
        written = Counter(effect.ref for effect in self.env.systems[SIDE].written(KIND))
        expected_count = len(self.env.emias.refs(KIND))
        return [ref for ref, times in written.items() if times != 1] + ["none"] * (
            expected_count - len(written)
        )

    # Broker failures.
    async def wipe(self) -> None: ...

    async def publish_malformed(self) -> None: ...

    async def dead_letter_count(self) -> int:
        """Return the number of dead letters."""
        return 0

    async def replay(self) -> None:
        """Publish every previous reference again."""
        if self.queue is not None:
            await self.queue.publish(TOPIC, list(range(1, 1 + len(self.env.emias.refs(KIND)))))

    async def unacknowledged_count(self) -> int:
        """Return the number of unacknowledged messages."""
        return 0

    def full(self) -> Queue | None:
        """Return a variant of the queue that rejects further messages."""
        return None

    def with_invalid_password(self) -> Queue | None:
        """Return a variant of the queue with an invalid password."""
        return None

    def with_short_timeout(self) -> Queue | None:
        """Return a variant of the queue that soon gives up on an unresponsive broker."""
        return None

    @asynccontextmanager
    async def frozen(self) -> AsyncIterator[None]:
        """Simulate a network partition in which connections stay open but the broker is silent."""
        yield


class RabbitHarness(QueueHarness):
    def __init__(self, env: MemoryEnv, clock: OffsetClock) -> None:
        super().__init__(env, clock)
        self.url = broker("rabbitmq")
        self.prefix = f"t{token_hex(4)}"
        self.queue = RabbitMQ(self.url, prefix=self.prefix, deadline=TIMEOUT_SECONDS)

    @asynccontextmanager
    async def _channel(self) -> AsyncIterator[Any]:
        connection = await aio_pika.connect(self.url)
        try:
            yield await connection.channel()
        finally:
            await connection.close()

    async def wipe(self) -> None:
        async with self._channel() as channel:
            for name in (f"{self.prefix}.{TOPIC}", f"{self.prefix}.deliver.emias", f"{self.prefix}.dead"):
                await channel.queue_delete(name)
            for name in (self.prefix, f"{self.prefix}.dead"):
                await channel.exchange_delete(name)

    async def publish_malformed(self) -> None:
        async with self._channel() as channel:
            exchange = await channel.get_exchange(self.prefix)
            for body in (b"{", b'{"v":9,"refs":[1]}', '{"v":1,"refs":["Иванов"]}'.encode()):
                await exchange.publish(aio_pika.Message(body), TOPIC)

    async def _count(self, name: str) -> int:
        async with self._channel() as channel:
            queue = await channel.declare_queue(name, passive=True)
            return int(queue.declaration_result.message_count or 0)

    async def dead_letter_count(self) -> int:
        return await self._count(f"{self.prefix}.dead")

    async def unacknowledged_count(self) -> int:
        return await self._count(f"{self.prefix}.{TOPIC}")

    def full(self) -> Queue:
        self.prefix += "-small"
        return RabbitMQ(self.url, prefix=self.prefix, max_length=1, deadline=TIMEOUT_SECONDS)

    def with_invalid_password(self) -> Queue:
        return RabbitMQ(self.url.replace("://medmost:", "://medmost:x"), prefix=self.prefix, deadline=30.0)

    def with_short_timeout(self) -> Queue:
        return RabbitMQ(self.url, prefix=self.prefix, deadline=2.0)

    @asynccontextmanager
    async def frozen(self) -> AsyncIterator[None]:
        async with _stopped("rabbitmq"):
            yield


class KafkaHarness(QueueHarness):
    def __init__(self, env: MemoryEnv, clock: OffsetClock) -> None:
        super().__init__(env, clock)
        self.url = broker("kafka")
        self.prefix = f"t{token_hex(4)}"
        self.hosts = self.url.partition("://")[2]
        self.queue = Kafka(self.url, prefix=self.prefix, partitions=3, deadline=TIMEOUT_SECONDS)

    @asynccontextmanager
    async def _admin(self) -> AsyncIterator[Any]:
        admin = AIOKafkaAdminClient(bootstrap_servers=self.hosts)
        await admin.start()
        try:
            yield admin
        finally:
            await admin.close()

    async def wipe(self) -> None:
        async with self._admin() as admin:
            await admin.delete_topics(
                [f"{self.prefix}.{TOPIC}", f"{self.prefix}.deliver.emias", f"{self.prefix}.dead"]
            )

    async def publish_malformed(self) -> None:
        producer = AIOKafkaProducer(bootstrap_servers=self.hosts)
        await producer.start()
        try:
            for body in (b"{", b'{"v":9,"refs":[1]}', '{"v":1,"refs":["Иванов"]}'.encode()):
                await producer.send_and_wait(f"{self.prefix}.{TOPIC}", body)
        finally:
            await producer.stop()

    async def dead_letter_count(self) -> int:
        consumer = AIOKafkaConsumer(f"{self.prefix}.dead", bootstrap_servers=self.hosts)
        await consumer.start()
        try:
            return sum((await consumer.end_offsets(list(consumer.assignment()))).values())
        finally:
            await consumer.stop()

    async def unacknowledged_count(self) -> int:
        topic = f"{self.prefix}.{TOPIC}"
        consumer = AIOKafkaConsumer(topic, bootstrap_servers=self.hosts)
        await consumer.start()
        try:
            end_offsets = await consumer.end_offsets(list(consumer.assignment()))
        finally:
            await consumer.stop()
        async with self._admin() as admin:
            try:
                committed = await admin.list_consumer_group_offsets(topic)
            except GroupCoordinatorNotAvailableError:  # the broker has just started, so nothing is committed
                committed = {}
        return sum(
            end_offset - (committed[partition].offset if partition in committed else 0)
            for partition, end_offset in end_offsets.items()
        )

    def full(self) -> Queue:
        self.prefix += "-small"
        return SizeLimitedKafka(self.url, prefix=self.prefix, partitions=1, deadline=2.0)

    def with_invalid_password(self) -> Queue:
        return Kafka(self.url.replace("://", "://medmost:x@"), prefix=self.prefix, partitions=3, deadline=2.0)

    def with_short_timeout(self) -> Queue:
        return Kafka(self.url, prefix=self.prefix, partitions=3, deadline=2.0)

    @asynccontextmanager
    async def frozen(self) -> AsyncIterator[None]:
        async with _stopped("kafka"):
            yield


class SizeLimitedKafka(Kafka):
    """A Kafka queue whose topics have a size limit that no message can meet."""

    async def prepare(self) -> None:
        admin = AIOKafkaAdminClient(bootstrap_servers=self._client_settings["bootstrap_servers"])
        await admin.start()
        try:
            names = [self._topic(topic) for topic in ("deliver.gosuslugi", "deliver.emias")]
            await admin.create_topics(
                [NewTopic(name, 1, 1, topic_configs={"max.message.bytes": "1"}) for name in names]
            )
        finally:
            await admin.close()
        await super().prepare()


@asynccontextmanager
async def _stopped(name: str) -> AsyncIterator[None]:
    """Suspend the process group of a broker that this test run started."""
    state_file = Path(os.environ[FOLDER]) / "state.json"
    if not state_file.exists():
        pytest.skip("an external server must not be frozen")
    group = json.loads(state_file.read_text())[name]["processes"][0]["pid"]
    os.killpg(group, signal.SIGSTOP)
    try:
        yield
    finally:
        os.killpg(group, signal.SIGCONT)


LINES = {"embedded": QueueHarness, "rabbitmq": RabbitHarness, "kafka": KafkaHarness}


@asynccontextmanager
async def open_queue(name: str, folder: Path) -> AsyncIterator[QueueHarness]:
    clock = OffsetClock()
    async with memory_env(folder, clock=clock, threads=True) as env:
        harness = LINES[name](env, clock)
        try:
            yield harness
        finally:
            if harness.queue is not None:
                await harness.queue.close()
