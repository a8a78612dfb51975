"""Broker errors name their cause."""

from __future__ import annotations

import socket

import pytest
from aiokafka.errors import (
    GroupAuthorizationFailedError,
    TopicAuthorizationFailedError,
    UnsupportedSaslMechanismError,
)

from medmost.domain.errors import Transient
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
