"""Faults of a three-node broker: one node at a time is killed or frozen, and the others must carry on.

Workers fall back to the database if the broker fails, so delivery alone would prove nothing about the
cluster. During each fault, a message must also pass through it, and the relay must be publishing again.
"""

import asyncio
import logging
import os
import random
import signal
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from itertools import count, cycle
from pathlib import Path

from aiokafka.admin import AIOKafkaAdminClient
from aiokafka.errors import KafkaError

from chaos.faults import FaultCounts, Workers
from chaos.servers import Engines
from medmost.domain.errors import Transient
from medmost.queue.kafka import Kafka
from medmost.queue.rabbitmq import RabbitMQ
from support.e2e.processes import Systems, try_operation

TOPIC = "deliver.emias"
MIN_DOWN_SECONDS = 20.0
"""Longer than a request's timeout, so that the workers notice the fault."""
RECOVERY_SECONDS = 180.0


async def _sees_whole_cluster(node: dict, size: int) -> bool:
    """Return whether a RabbitMQ node runs, shares its metadata with all nodes and knows of no partition."""
    launch = node["again"]
    process = await asyncio.create_subprocess_exec(
        Path(launch["command"][0]).with_name("rabbitmqctl"),
        "eval",
        "{rabbit:is_running(), length(mnesia:system_info(running_db_nodes)), "
        "rabbit_node_monitor:partitions()}.",
        env=os.environ | launch["environ"],
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.DEVNULL,
    )
    output, __ = await process.communicate()
    return output.decode().strip() == f"{{true,{size},[]}}"


class NodeFaults:
    """Kills and freezes of each node in turn. `probe` is medmost's own client, with queues of its own."""

    def __init__(self, systems: Systems, engines: Engines) -> None:
        self._systems = systems
        self._engines = engines
        backend = RabbitMQ if engines.broker == "rabbitmq" else Kafka
        self.probe = backend(engines.broker_url, prefix=f"{engines.prefix}-probe")
        for library in ("aiormq", "aio_pika", "aiokafka"):  # they log each expected failure with a traceback
            logging.getLogger(library).setLevel(logging.CRITICAL)
        self._refs = count(1)
        self._turns = zip(cycle(range(len(engines.nodes()))), cycle(("killed", "frozen")))

    async def inject(self, workers: Workers, _rng: random.Random, stats: FaultCounts) -> None:
        await self._require(
            "all nodes are up", stats, self._is_in_sync, self._relay_works, self._passes_message
        )
        if stats.errors:
            return
        number, fault = next(self._turns)
        group = self._engines.nodes()[number]["processes"][0]["pid"]
        os.killpg(group, signal.SIGKILL if fault == "killed" else signal.SIGSTOP)
        stats.others[f"node {fault}"] += 1
        try:
            await asyncio.sleep(MIN_DOWN_SECONDS)
            await self._require(f"node {number} is {fault}", stats, self._passes_message, self._relay_works)
        finally:
            if fault == "frozen":
                os.killpg(group, signal.SIGCONT)
        if fault == "killed":
            await self._engines.restart(f"{self._engines.broker}_cluster.{number}")
        await asyncio.sleep(MIN_DOWN_SECONDS / 2)  # the node rejoins under traffic
        stats.errors += [
            f"{worker.name} exited: {worker.tail(5)}" for worker in workers.all if not worker.running
        ]

    async def _require(
        self, situation: str, stats: FaultCounts, *checks: Callable[[], Awaitable[bool]]
    ) -> None:
        deadline = time.monotonic() + RECOVERY_SECONDS
        for check in checks:
            while not await check():
                if time.monotonic() > deadline:
                    stats.errors.append(f"{check.__name__} stayed false while {situation}")
                    return
                await asyncio.sleep(1)

    async def _passes_message(self) -> bool:
        ref = next(self._refs)
        with suppress(Transient):
            await self.probe.publish(TOPIC, [ref])
            consumer = await self.probe.consume(TOPIC)
            try:
                while batch := await consumer.take(15):
                    await batch.ack()
                    if ref in batch.refs:
                        return True
            finally:
                await consumer.close()
        return False

    async def _relay_works(self) -> bool:
        if not (self._systems.folder / "medmost.sock").exists():
            return False
        __, status = await try_operation(self._systems, "status")
        return status["queue"]["code"] is None

    async def _is_in_sync(self) -> bool:
        """Return whether the cluster has recovered, so that the next fault affects only one node."""
        if self._engines.broker == "rabbitmq":
            nodes = self._engines.nodes()
            return all([await _sees_whole_cluster(node, len(nodes)) for node in nodes])
        admin = AIOKafkaAdminClient(
            bootstrap_servers=self._engines.broker_url.removeprefix("kafka://").split(",")
        )
        try:
            await admin.start()
            topics = await admin.describe_topics()
        except KafkaError:
            return False
        finally:
            await admin.close()
        replicas = {len(partition["isr"]) for topic in topics for partition in topic["partitions"]}
        return replicas == {len(self._engines.nodes())}
