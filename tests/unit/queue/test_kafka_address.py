"""Every broker in `queue.url` has a port, written or usual, and a broker that is away is waited for."""

from __future__ import annotations

import pytest
from aiokafka.errors import KafkaConnectionError

from medmost.queue.errors import broker_lost
from medmost.queue.kafka_topics import connection, explained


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
def test_broker_without_a_port_gets_the_usual_one(hosts: str, brokers: list[str]) -> None:
    for who in ("", "medmost:a%40b@"):
        assert connection(f"kafka://{who}{hosts}", None, "PLAIN")["bootstrap_servers"] == brokers


@pytest.mark.parametrize("host", ["127.0.0.1:1", "[::1]:1"])
async def test_absent_broker_is_waited_for(host: str) -> None:
    given = connection(f"kafka://medmost:secret@{host}", None, "PLAIN")
    error = await explained(given, KafkaConnectionError("no connection"))
    assert error.code == broker_lost("Kafka", "").code
