"""The RabbitMQ backend.

Uses quorum queues, publisher confirms, mandatory routing, dead-lettering and a length limit that rejects new
messages. There is one connection for publishing and one for each consumer. A failed connection is discarded,
and the next call opens a new one.
"""

import asyncio
import ssl
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any
from urllib.parse import urlsplit

import aio_pika
import structlog
from aio_pika.abc import (
    AbstractChannel,
    AbstractConnection,
    AbstractExchange,
    AbstractIncomingMessage,
    AbstractQueue,
)
from aio_pika.exceptions import (
    AMQPError,
    AuthenticationError,
    ChannelInvalidStateError,
    ChannelPreconditionFailed,
    DeliveryError,
    InvalidFrameError,
    ProbableAuthenticationError,
    PublishError,
)
from aiormq.exceptions import ChannelAccessRefused
from yarl import URL

from medmost.domain.errors import Transient
from medmost.queue.contract import TOPICS, decode_message, encode_messages
from medmost.queue.errors import (
    access_denied,
    broker_unavailable,
    connection_failed,
    permission_denied,
    queue_full,
    wrong_topology,
)

log = structlog.get_logger()
NAME = "RabbitMQ"
TIMEOUT_SECONDS = 10.0
"""Timeout for a single broker operation, in seconds."""
HEARTBEAT_SECONDS = 15
PREFETCH = 20
DELIVERY_LIMIT = 10
MAX_LENGTH = 10_000
"""Maximum messages per queue. The broker rejects any more, and their deliveries wait in the database."""
IDLE_CHECK_SECONDS = 10.0
"""Idle time after which a consumer checks that its queue exists. A broker that lost it reports no error."""
_CONNECTION_ERRORS = (
    AMQPError,
    ChannelInvalidStateError,
    ConnectionError,
    TimeoutError,
    OSError,
    RuntimeError,
)
"""Exceptions that aio-pika raises on connection failure. RuntimeError means that it has just closed."""


class RabbitMQ:
    """The queue for `queue.url = amqp://…`. `context` is the TLS context for `amqps://` URLs."""

    def __init__(
        self,
        url: str,
        *,
        prefix: str = "medmost",
        context: ssl.SSLContext | None = None,
        max_length: int = MAX_LENGTH,
        deadline: float = TIMEOUT_SECONDS,
    ) -> None:
        self._timeout_seconds = deadline
        self._context = context
        self.use_address(url)
        self._prefix = prefix
        self._max_length = max_length
        self._connection: AbstractConnection | None = None
        self._exchange: AbstractExchange | None = None
        self._connect_lock = asyncio.Lock()

    @property
    def name(self) -> str:
        return NAME

    def use_address(self, url: str) -> None:
        """Use `url` and its credentials for new connections. Existing connections stay open."""
        parts = urlsplit(url)
        credentials, at, hosts = parts.netloc.rpartition("@")
        nodes = [parts._replace(netloc=credentials + at + host).geturl() for host in hosts.split(",") if host]
        self._nodes = [URL(node).update_query(heartbeat=HEARTBEAT_SECONDS) for node in nodes]

    async def prepare(self) -> None:
        await self._get_exchange()

    async def publish(self, topic: str, refs: Sequence[int]) -> None:
        exchange = await self._get_exchange()
        confirmations = [
            exchange.publish(
                aio_pika.Message(
                    body, content_type="application/json", delivery_mode=aio_pika.DeliveryMode.PERSISTENT
                ),
                topic,
                mandatory=True,
                timeout=self._timeout_seconds,
            )
            for body in encode_messages(refs)
        ]
        results = await asyncio.gather(*confirmations, return_exceptions=True)
        failed = [result for result in results if isinstance(result, BaseException)]
        if not failed:
            return
        error = failed[0]
        if not isinstance(error, _CONNECTION_ERRORS):
            raise error
        # The next call reconnects and declares any missing queue again. This includes a rejection, because a
        # channel that was opened while the queue had no leader can keep rejecting after the election.
        if self._exchange is exchange:  # otherwise, another publisher has already reconnected
            await self._close_publisher()
        if isinstance(error, DeliveryError) and not isinstance(error, PublishError):
            raise queue_full(NAME) from error
        raise _translate(error) from error

    async def consume(self, topic: str) -> RabbitConsumer:
        connection = await self._connect()
        try:
            channel = await asyncio.wait_for(connection.channel(), self._timeout_seconds)
            await channel.set_qos(prefetch_count=PREFETCH, timeout=self._timeout_seconds)
            await self._declare(channel)
            queue = await channel.get_queue(self._queue(topic), ensure=True)
            consumer = RabbitConsumer(connection, channel, queue, self._timeout_seconds)
            await consumer.start()
        except _CONNECTION_ERRORS as error:
            await _close_connection(connection, self._timeout_seconds)
            raise _translate(error) from error
        except BaseException:
            await _close_connection(connection, self._timeout_seconds)
            raise
        return consumer

    async def close(self) -> None:
        await self._close_publisher()

    # ------------------------------------------------------------ connections
    async def _connect(self) -> AbstractConnection:
        """Connect to the first node that responds. A node that fails is tried last from then on."""
        *others, last = self._nodes
        for node in others:
            try:
                return await self._connect_to(node)
            except Transient as error:
                log.warning("RabbitMQ node unavailable, trying the next", host=node.host, code=error.code)
                self._nodes.sort(key=node.__eq__)
        return await self._connect_to(last)

    async def _connect_to(self, node: URL) -> AbstractConnection:
        try:
            return await aio_pika.connect(node, timeout=self._timeout_seconds, ssl_context=self._context)
        except (AuthenticationError, ProbableAuthenticationError) as error:
            raise access_denied(NAME) from error
        except _CONNECTION_ERRORS as error:
            raise _translate(error) from error

    async def _get_exchange(self) -> AbstractExchange:
        async with self._connect_lock:
            if self._exchange is not None and self._connection is not None and not self._connection.is_closed:
                return self._exchange
            await self._close_publisher()
            self._connection = await self._connect()
            try:
                channel = await asyncio.wait_for(
                    self._connection.channel(publisher_confirms=True, on_return_raises=True),
                    self._timeout_seconds,
                )
                self._exchange = await self._declare(channel)
            except _CONNECTION_ERRORS as error:
                await self._close_publisher()
                raise _translate(error) from error
            except BaseException:
                await self._close_publisher()
                raise
            return self._exchange

    async def _close_publisher(self) -> None:
        connection = self._connection
        self._connection = None
        self._exchange = None
        if connection is not None:
            await _close_connection(connection, self._timeout_seconds)

    # ------------------------------------------------------------ topology
    def _queue(self, topic: str) -> str:
        return f"{self._prefix}.{topic}"

    @property
    def _dead_letter_name(self) -> str:
        return f"{self._prefix}.dead"

    def arguments(self) -> Mapping[str, Any]:
        """Return the arguments of a reference queue, all explicit because defaults vary by version."""
        return {
            "x-queue-type": "quorum",
            "x-quorum-initial-group-size": 3,
            "x-delivery-limit": DELIVERY_LIMIT,
            "x-dead-letter-exchange": self._dead_letter_name,
            "x-dead-letter-strategy": "at-least-once",
            "x-overflow": "reject-publish",
            "x-max-length": self._max_length,
        }

    async def _declare(self, channel: AbstractChannel) -> AbstractExchange:
        """Declare the exchanges and queues. Raise Fatal if one already exists with different settings."""
        name = self._prefix
        try:
            exchange_types = aio_pika.ExchangeType
            exchange = await channel.declare_exchange(
                name, exchange_types.DIRECT, durable=True, timeout=self._timeout_seconds
            )
            name = self._dead_letter_name
            dead_letter_exchange = await channel.declare_exchange(
                name, aio_pika.ExchangeType.FANOUT, durable=True, timeout=self._timeout_seconds
            )
            dead_letter_arguments: dict[str, Any] = {
                "x-queue-type": "quorum",
                "x-max-length": MAX_LENGTH,
                "x-overflow": "drop-head",
            }
            queue = await channel.declare_queue(
                name, durable=True, arguments=dead_letter_arguments, timeout=self._timeout_seconds
            )
            await queue.bind(dead_letter_exchange, timeout=self._timeout_seconds)
            for topic in TOPICS:
                name = self._queue(topic)
                queue = await channel.declare_queue(
                    name, durable=True, arguments=dict(self.arguments()), timeout=self._timeout_seconds
                )
                await queue.bind(exchange, topic, timeout=self._timeout_seconds)
        except ChannelPreconditionFailed as error:
            raise wrong_topology(NAME, name, _reason(error)) from error
        return exchange


class RabbitConsumer:
    def __init__(
        self, connection: AbstractConnection, channel: AbstractChannel, queue: AbstractQueue, deadline: float
    ) -> None:
        self._timeout_seconds = deadline
        self._connection = connection
        self._channel = channel
        self._queue = queue
        self._received: asyncio.Queue[AbstractIncomingMessage] = asyncio.Queue()
        self._idle_seconds = 0.0

    async def start(self) -> None:
        await self._queue.consume(self._received.put, timeout=self._timeout_seconds)

    async def take(self, timeout: float) -> RabbitBatch | None:
        loop = asyncio.get_running_loop()
        end = loop.time() + timeout
        while True:
            if self._connection.is_closed or self._channel.is_closed:
                raise broker_unavailable(NAME, "connection closed")
            try:
                message = await asyncio.wait_for(self._received.get(), max(0.0, end - loop.time()))
            except TimeoutError:
                self._idle_seconds += timeout
                if self._idle_seconds >= IDLE_CHECK_SECONDS:
                    await self._check_queue_exists()
                return None
            self._idle_seconds = 0.0
            try:
                return RabbitBatch(decode_message(message.body), message)
            except ValueError as error:
                log.error(
                    "dead-lettering an invalid queue message",
                    code="MM-QUEUE-POISON",
                    error=type(error).__name__,
                )
                await _await_ack(message.reject(requeue=False))

    async def _check_queue_exists(self) -> None:
        self._idle_seconds = 0.0
        try:
            await self._channel.declare_queue(self._queue.name, passive=True, timeout=self._timeout_seconds)
        except _CONNECTION_ERRORS as error:
            raise broker_unavailable(NAME, type(error).__name__) from error

    async def close(self) -> None:
        await _close_connection(self._connection, self._timeout_seconds)


class RabbitBatch:
    def __init__(self, refs: list[int], message: AbstractIncomingMessage) -> None:
        self.refs = refs
        self._message = message

    async def ack(self) -> None:
        await _await_ack(self._message.ack())

    async def nack(self) -> None:
        await _await_ack(self._message.nack(requeue=True))


async def _await_ack(acknowledgment: Any) -> None:
    """Await an ack, nack or reject, and translate connection failures into `Transient`."""
    try:
        await acknowledgment
    except _CONNECTION_ERRORS as error:
        raise broker_unavailable(NAME, type(error).__name__) from error


async def _close_connection(connection: AbstractConnection, timeout_seconds: float) -> None:
    """Close a connection, ignoring errors from a failed closing handshake."""
    with suppress(*_CONNECTION_ERRORS):
        await asyncio.wait_for(connection.close(), timeout_seconds)


def _translate(error: BaseException) -> Transient:
    """Return the error for a failed connection or a missing permission."""
    if isinstance(error, ChannelAccessRefused):
        return permission_denied(NAME, _reason(error))
    # The client reports a rejected virtual host as an unexpected Connection.Close frame.
    if isinstance(error, InvalidFrameError) and "Connection.OpenOk" in str(error):
        return permission_denied(NAME, "virtual host")
    return connection_failed(NAME, error)


def _reason(error: BaseException) -> str:
    """Return the broker's error text without its prefix, limited to 160 characters."""
    return str(error).partition(" - ")[2][:160] or type(error).__name__
