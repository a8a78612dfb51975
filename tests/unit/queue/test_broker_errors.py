"""Broker errors name their cause."""

import asyncio
import socket
import struct

import pytest
from aiokafka.errors import (
    GroupAuthorizationFailedError,
    TopicAuthorizationFailedError,
    UnsupportedSaslMechanismError,
)

from medmost.domain.errors import Transient
from medmost.queue.errors import connection_failed
from medmost.queue.kafka import Kafka
from medmost.queue.kafka_topics import translate_error
from medmost.queue.rabbitmq import RabbitMQ


@pytest.mark.parametrize(("backend", "scheme"), [(RabbitMQ, "amqp"), (Kafka, "kafka")])
async def test_closed_port_is_not_reported_as_a_wrong_password(backend, scheme: str) -> None:
    with socket.socket() as reserved:  # bound but not listening; the port contains the AMQP code 403
        for port in range(24030, 24040):
            try:
                reserved.bind(("127.0.0.1", port))
                break
            except OSError:
                continue
        queue = backend(f"{scheme}://127.0.0.1:{reserved.getsockname()[1]}")
        with pytest.raises(Transient, match=r"MM-QUEUE-LOST.*connection refused"):
            await queue.prepare()
        await queue.close()


def test_circular_exception_chain_ends() -> None:
    reset = ConnectionResetError()
    closed = RuntimeError()
    reset.__cause__ = closed
    closed.__context__ = reset
    assert "ConnectionResetError" in connection_failed("RabbitMQ", reset).en


async def test_next_node_is_tried_after_a_reset_during_the_handshake() -> None:
    contacted = []

    async def reset(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readexactly(8)  # the protocol header
        contacted.append(writer.get_extra_info("sockname")[1])
        no_linger = struct.pack("ii", 1, 0)
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, no_linger)
        writer.transport.abort()

    async with (
        await asyncio.start_server(reset, "127.0.0.1", 0) as first,
        await asyncio.start_server(reset, "127.0.0.1", 0) as second,
    ):
        ports = [server.sockets[0].getsockname()[1] for server in (first, second)]
        queue = RabbitMQ(f"amqp://127.0.0.1:{ports[0]},127.0.0.1:{ports[1]}")
        with pytest.raises(Transient, match="MM-QUEUE-LOST"):
            await queue.prepare()
        await queue.close()
    assert contacted == ports


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (TopicAuthorizationFailedError("medmost.dead"), "Write: topic medmost.dead"),
        (GroupAuthorizationFailedError("medmost.deliver.emias"), "Read: group medmost.deliver.emias"),
    ],
)
def test_missing_kafka_permission_is_named(error: Exception, expected: str) -> None:
    translated = translate_error(error, "Write")
    assert translated.code == "MM-QUEUE-ACCESS"
    assert expected in translated.en
    assert "password" not in translated.en


def test_unsupported_sasl_mechanism_is_not_reported_as_a_permission() -> None:
    message = translate_error(UnsupportedSaslMechanismError()).en
    assert "queue.sasl" in message
    assert "permission" not in message
