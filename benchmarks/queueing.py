"""Throughput of references through RabbitMQ and Kafka.

The ceiling is a minimal loop with the same client library and envelopes. The brokers from `make services` are
used if their URLs are set in the environment. Otherwise, temporary brokers run for the duration of the
benchmark.
"""

import asyncio
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from secrets import token_hex
from typing import Any

import aio_pika
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer

from benchmarks.measure import Row, Size, Wanted, rates
from medmost.queue.contract import Queue, encode_messages
from medmost.queue.kafka import MAX_MESSAGES_PER_BATCH, Kafka
from medmost.queue.rabbitmq import PREFETCH, RabbitMQ

TOPIC = "deliver.emias"
BROKERS = ("rabbitmq", "kafka")
TOOL = Path(__file__).resolve().parents[1] / "tools" / "services.py"
BATCH_SIZE = 2000
"""The number of references published at a time, as in the relay. Each variant consumes its own."""


def queueing(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield `queue.BROKER.publish` and `queue.BROKER.consume`, in references per second."""
    names = [
        name
        for name in BROKERS
        if any(wanted(f"queue.{name}.{operation}") for operation in ("publish", "consume"))
    ]
    with addresses(names, start=size.services) as urls:
        for name, url in urls.items():
            for row in asyncio.run(_measure(name, url, size)):
                if wanted(row.name):
                    yield row


async def _measure(name: str, url: str, size: Size) -> list[Row]:
    count = size.records * 50
    prefix = f"bench-{token_hex(4)}"
    queue: Queue
    if name == "rabbitmq":
        queue = RabbitMQ(url, prefix=prefix)
        direct = partial(_direct_rabbitmq, url, prefix, count)
    else:
        queue = Kafka(url, prefix=prefix)
        direct = partial(_direct_kafka, url, prefix, count)
    await queue.prepare()
    try:
        variants = [partial(_with_medmost, queue, count), direct]
        samples: list[dict[str, list[float]]] = [{"publish": [], "consume": []} for _ in variants]
        for round_number in range(size.rounds + 1):
            for variant, variant_samples in zip(variants, samples, strict=True):
                for operation, seconds in (await variant()).items():
                    if round_number:
                        variant_samples[operation].append(seconds)
    finally:
        await queue.close()
    return [
        rates(
            f"queue.{name}.{operation}",
            "references/s",
            count,
            *(_median(variant_samples[operation]) for variant_samples in samples),
        )
        for operation in ("publish", "consume")
    ]


def _median(samples: list[float]) -> float:
    return sorted(samples)[len(samples) // 2]


async def _with_medmost(queue: Queue, count: int) -> dict[str, float]:
    consumer = await queue.consume(TOPIC)
    await consumer.take(0.5)  # wait for the consumer group to rebalance
    started = time.perf_counter()
    for offset in range(0, count, BATCH_SIZE):
        await queue.publish(TOPIC, list(range(offset, min(offset + BATCH_SIZE, count))))
    published = time.perf_counter()
    received = 0
    while received < count:
        batch = await consumer.take(5.0)
        assert batch is not None
        received += len(batch.refs)
        await batch.ack()
    ended = time.perf_counter()
    await consumer.close()
    return {"publish": published - started, "consume": ended - published}


async def _direct_rabbitmq(url: str, prefix: str, count: int) -> dict[str, float]:
    connection = await aio_pika.connect(url)
    channel = await connection.channel()
    await channel.set_qos(prefetch_count=PREFETCH)
    exchange = await channel.get_exchange(prefix)
    queue = await channel.get_queue(f"{prefix}.{TOPIC}")
    messages: asyncio.Queue[Any] = asyncio.Queue()
    await queue.consume(messages.put)
    started = time.perf_counter()
    for offset in range(0, count, BATCH_SIZE):
        bodies = encode_messages(range(offset, min(offset + BATCH_SIZE, count)))
        await asyncio.gather(
            *(
                exchange.publish(aio_pika.Message(body, delivery_mode=2), TOPIC, mandatory=True)
                for body in bodies
            )
        )
    published = time.perf_counter()
    for _ in range(
        sum(
            len(encode_messages(range(offset, min(offset + BATCH_SIZE, count))))
            for offset in range(0, count, BATCH_SIZE)
        )
    ):
        await (await messages.get()).ack()
    ended = time.perf_counter()
    await connection.close()
    return {"publish": published - started, "consume": ended - published}


async def _direct_kafka(url: str, prefix: str, count: int) -> dict[str, float]:
    hosts = url.partition("://")[2]
    topic = f"{prefix}.{TOPIC}"
    producer = AIOKafkaProducer(bootstrap_servers=hosts, acks="all", enable_idempotence=True)
    consumer = AIOKafkaConsumer(topic, bootstrap_servers=hosts, group_id=topic, enable_auto_commit=False)
    await producer.start()
    await consumer.start()
    await consumer.getmany(timeout_ms=500)
    started = time.perf_counter()
    sent = 0
    for offset in range(0, count, BATCH_SIZE):
        bodies = encode_messages(range(offset, min(offset + BATCH_SIZE, count)))
        sent += len(bodies)
        await asyncio.gather(*[await producer.send(topic, body) for body in bodies])
    published = time.perf_counter()
    while sent > 0:
        sent -= sum(
            map(len, (await consumer.getmany(timeout_ms=5000, max_records=MAX_MESSAGES_PER_BATCH)).values())
        )
        await consumer.commit()
    ended = time.perf_counter()
    await producer.stop()
    await consumer.stop()
    return {"publish": published - started, "consume": ended - published}


@contextmanager
def addresses(names: list[str], *, start: bool) -> Iterator[dict[str, str]]:
    """Yield the URLs of the named services.

    A service whose URL is not in the environment is started temporarily if `start` is true, and omitted
    otherwise.
    """
    urls = {name: os.environ.get(f"MEDMOST_{name.upper()}_URL", "") for name in names}
    missing = [name for name, url in urls.items() if not url]
    if not missing or not start:
        yield {name: url for name, url in urls.items() if url}
        return
    with tempfile.TemporaryDirectory(prefix="medmost-bench-") as folder:
        command = [sys.executable, str(TOOL), "start", *missing, "--folder", folder]
        try:
            result = subprocess.run(command, capture_output=True, text=True, timeout=280, check=False)
            if result.returncode:
                raise SystemExit(result.stderr)
            variables = dict(line.split("=", 1) for line in result.stdout.splitlines())
            yield {name: urls[name] or variables[f"MEDMOST_{name.upper()}_URL"] for name in names}
        finally:
            subprocess.run([sys.executable, str(TOOL), "stop", "--folder", folder], timeout=100, check=False)
