"""The Kafka backend.

The producer is idempotent and uses acks=all. All references to one pair go to the same partition, and offsets
are committed after the database transaction.

aiokafka was chosen over confluent-kafka because it needs no thread in addition to the event loop. With 100
references per message, it was measured to commit 176,000–243,000 references per second (confluent-kafka:
108,000–111,000) and to publish 117,000–262,000 (565,000–617,000). All of these rates far exceed the 30,000
per second that the state database can handle.
"""

import asyncio
import ssl
from collections import defaultdict
from collections.abc import Awaitable, Sequence
from contextlib import suppress

import structlog
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.errors import CommitFailedError, IllegalStateError, RebalanceInProgressError

from medmost.queue.contract import decode_message, encode_messages
from medmost.queue.errors import broker_unavailable
from medmost.queue.kafka_topics import (
    CLIENT_ERRORS,
    NAME,
    connection_settings,
    diagnose_error,
    ensure_topics,
    translate_error,
)

log = structlog.get_logger()
TIMEOUT_SECONDS = 10.0
SESSION_SECONDS = 10.0
"""Session timeout. If a consumer sends no heartbeat for this long, its partitions are reassigned."""
PARTITIONS = 12
"""The number of partitions of a topic that medmost creates."""


class Kafka:
    """The queue for `queue.url = kafka://[name:password@]host:port[,host:port]`.

    `context` is the TLS context for `kafkas://` URLs.
    """

    def __init__(
        self,
        url: str,
        *,
        prefix: str = "medmost",
        context: ssl.SSLContext | None = None,
        mechanism: str = "SCRAM-SHA-512",
        partitions: int = PARTITIONS,
        deadline: float = TIMEOUT_SECONDS,
    ) -> None:
        self._timeout_seconds = deadline
        self._prefix = prefix
        self._partitions = partitions
        self._context = context
        self._mechanism = mechanism
        self.use_address(url)
        self._producer: AIOKafkaProducer | None = None
        self._connect_lock = asyncio.Lock()
        self._stop_tasks: set[asyncio.Task[None]] = set()

    @property
    def name(self) -> str:
        return NAME

    def use_address(self, url: str) -> None:
        """Use `url` and its credentials for new connections. Existing connections stay open."""
        self._client_settings = connection_settings(url, self._context, self._mechanism)

    async def prepare(self) -> None:
        await self._get_producer()

    async def publish(self, topic: str, refs: Sequence[int]) -> None:
        producer = await self._get_producer()
        name = self._topic(topic)
        try:
            await asyncio.wait_for(_send_all(producer, name, refs), self._timeout_seconds)
        except (*CLIENT_ERRORS, AssertionError) as error:
            # aiokafka asserts that the partition exists. A deleted and recreated topic may have too few.
            await self._close_producer()
            raise translate_error(error, "Write") from error

    async def consume(self, topic: str) -> KafkaConsumer:
        await self._get_producer()  # ensure that the topics exist
        consumer = AIOKafkaConsumer(
            self._topic(topic),
            group_id=self._topic(topic),
            enable_auto_commit=False,
            auto_offset_reset="earliest",
            isolation_level="read_committed",
            session_timeout_ms=int(SESSION_SECONDS * 1000),
            heartbeat_interval_ms=int(SESSION_SECONDS * 1000 / 4),
            max_poll_interval_ms=60_000,
            metadata_max_age_ms=10_000,
            **self._client_settings,
        )
        try:
            await asyncio.wait_for(consumer.start(), self._timeout_seconds + SESSION_SECONDS)
        except CLIENT_ERRORS as error:
            await self.stop_client(consumer)
            raise translate_error(error, "Read") from error
        except asyncio.CancelledError:
            await self.stop_client(consumer)
            raise
        return KafkaConsumer(consumer, self, f"{self._prefix}.dead")

    async def dead_letter(self, topic: str, body: bytes) -> None:
        """Store an invalid message in `topic` for manual review. Raise Transient if publishing fails."""
        try:
            await asyncio.wait_for(
                (await self._get_producer()).send_and_wait(topic, body), self._timeout_seconds
            )
        except CLIENT_ERRORS as error:
            raise translate_error(error, "Write") from error

    async def close(self) -> None:
        if self._stop_tasks:
            await asyncio.wait(self._stop_tasks, timeout=self._timeout_seconds)
        await self._close_producer()

    async def stop_client(self, client: AIOKafkaProducer | AIOKafkaConsumer) -> None:
        """Stop a client. If the broker does not respond in time, let it finish in the background.

        aiokafka closes a client's connections last, so canceling the stop would leave them open.
        """
        task = asyncio.create_task(_stop(client))
        self._stop_tasks.add(task)
        task.add_done_callback(self._stop_tasks.discard)
        await asyncio.wait({task}, timeout=self._timeout_seconds)

    # ------------------------------------------------------------ connections
    def _topic(self, topic: str) -> str:
        return f"{self._prefix}.{topic}"

    async def _get_producer(self) -> AIOKafkaProducer:
        async with self._connect_lock:
            if self._producer is None:
                try:
                    await ensure_topics(
                        self._client_settings, self._prefix, self._partitions, self._timeout_seconds
                    )
                    producer = AIOKafkaProducer(
                        acks="all",
                        enable_idempotence=True,
                        request_timeout_ms=int(self._timeout_seconds * 500),
                        **self._client_settings,
                    )
                    await self._start_producer(producer)
                except CLIENT_ERRORS as error:
                    raise await diagnose_error(self._client_settings, error) from error
                self._producer = producer
            return self._producer

    async def _start_producer(self, producer: AIOKafkaProducer) -> None:
        try:
            await asyncio.wait_for(producer.start(), self._timeout_seconds)
        except BaseException:
            await self.stop_client(producer)
            raise

    async def _close_producer(self) -> None:
        producer = self._producer
        self._producer = None
        if producer is not None:
            await self.stop_client(producer)


class KafkaConsumer:
    def __init__(self, consumer: AIOKafkaConsumer, queue: Kafka, dead_letter_topic: str) -> None:
        self._consumer = consumer
        self._queue = queue
        self._dead_letter_topic = dead_letter_topic

    async def take(self, timeout: float) -> KafkaBatch | None:
        """Fetch the available messages as one batch, which a single offset commit acknowledges."""
        try:
            fetched = await self._consumer.getmany(
                timeout_ms=int(timeout * 1000), max_records=MAX_MESSAGES_PER_BATCH
            )
            if not fetched and await self._is_topic_missing():
                raise broker_unavailable(NAME, "the topic no longer exists")
        except CLIENT_ERRORS as error:
            raise translate_error(error, "Read") from error
        refs: list[int] = []
        first_offsets: dict[TopicPartition, int] = {}
        next_offsets: dict[TopicPartition, int] = {}
        for partition, messages in fetched.items():
            first_offsets[partition] = messages[0].offset
            next_offsets[partition] = messages[-1].offset + 1
            for message in messages:
                try:
                    refs += decode_message(message.value or b"")
                except ValueError as error:
                    log.error(
                        "dead-lettering an invalid queue message",
                        code="MM-QUEUE-POISON",
                        error=type(error).__name__,
                    )
                    await self._queue.dead_letter(self._dead_letter_topic, message.value or b"")
        if not next_offsets:
            return None
        batch = KafkaBatch(self._consumer, refs, first_offsets, next_offsets)
        if not refs:  # the messages were dead-lettered or empty
            await batch.ack()
            return None
        return batch

    async def _is_topic_missing(self) -> bool:
        """Return whether the topic was deleted. Its consumers receive neither messages nor an error."""
        return not self._consumer.partitions_for_topic(next(iter(self._consumer.subscription())))

    async def close(self) -> None:
        await self._queue.stop_client(self._consumer)


MAX_MESSAGES_PER_BATCH = 20
"""Maximum messages per batch. This is a few seconds of work, so losing it in a rebalance is harmless."""


class KafkaBatch:
    def __init__(
        self,
        consumer: AIOKafkaConsumer,
        refs: list[int],
        first_offsets: dict[TopicPartition, int],
        next_offsets: dict[TopicPartition, int],
    ) -> None:
        self.refs = refs
        self._consumer = consumer
        self._first_offsets = first_offsets
        self._next_offsets = next_offsets

    async def ack(self) -> None:
        """Commit the offsets of the partitions that are still assigned to this consumer.

        If a partition was reassigned, its new consumer processes the messages again, which is harmless.
        """
        offsets = self._assigned_only(self._next_offsets)
        if offsets:
            await self._await_commit(self._consumer.commit(offsets))

    async def nack(self) -> None:
        for partition, offset in self._assigned_only(self._first_offsets).items():
            self._consumer.seek(partition, offset)

    def _assigned_only(self, offsets: dict[TopicPartition, int]) -> dict[TopicPartition, int]:
        assigned = self._consumer.assignment()
        return {partition: offset for partition, offset in offsets.items() if partition in assigned}

    async def _await_commit(self, commit: Awaitable[None]) -> None:
        try:
            await asyncio.wait_for(commit, TIMEOUT_SECONDS)
        except (CommitFailedError, IllegalStateError, RebalanceInProgressError) as error:
            log.info(
                "Kafka partitions were reassigned, skipping the offset commit", error=type(error).__name__
            )
        except CLIENT_ERRORS as error:
            raise translate_error(error, "Read") from error


async def _send_all(producer: AIOKafkaProducer, topic: str, refs: Sequence[int]) -> None:
    """Enqueue all messages first so that they are sent in few requests, then wait for every confirmation."""
    partitions = sorted(await producer.partitions_for(topic))
    by_partition: defaultdict[int, list[int]] = defaultdict(list)
    for ref in refs:
        by_partition[partitions[ref % len(partitions)]].append(ref)  # one partition per pair preserves order
    bodies = [
        (partition, body)
        for partition, partition_refs in by_partition.items()
        for body in encode_messages(partition_refs)
    ]
    await asyncio.gather(
        *[await producer.send(topic, body, partition=partition) for partition, body in bodies]
    )


async def _stop(client: AIOKafkaProducer | AIOKafkaConsumer) -> None:
    """Stop a client, ignoring connection errors."""
    with suppress(*CLIENT_ERRORS):
        await client.stop()
