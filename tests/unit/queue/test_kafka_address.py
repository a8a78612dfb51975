"""Tests for default ports in a Kafka `queue.url` and for the handling of unreachable brokers."""

import pytest
from aiokafka.errors import KafkaConnectionError

from medmost.queue.errors import broker_unavailable
from medmost.queue.kafka_topics import connection_settings, diagnose_error


@pytest.mark.parametrize(
    ("hosts", "brokers"),
    [
        ("one", ["one:9092"]),
        ("one:", ["one:9092"]),
        ("one:1,two", ["one:1", "two:9092"]),
        ("[::1]", ["[::1]:9092"]),
        ("[::1]:1", ["[::1]:1"]),
        ("one,", ["one:9092"]),
    ],
)
def test_broker_without_a_port_uses_the_default(hosts: str, brokers: list[str]) -> None:
    for credentials in ("", "medmost:a%40b@"):
        assert (
            connection_settings(f"kafka://{credentials}{hosts}", None, "PLAIN")["bootstrap_servers"]
            == brokers
        )


@pytest.mark.parametrize("host", ["127.0.0.1:1", "[::1]:1"])
async def test_unreachable_broker_is_reported_as_unavailable(host: str) -> None:
    options = connection_settings(f"kafka://medmost:secret@{host}", None, "PLAIN")
    error = await diagnose_error(options, KafkaConnectionError("no connection"))
    assert error.code == broker_unavailable("Kafka", "").code
