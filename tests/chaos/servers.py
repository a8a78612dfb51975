"""The database and broker of a chaos run, which can be proxied, killed, restarted and wiped."""

import asyncio
import json
import subprocess
import sys
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import aio_pika
import psycopg
from aiokafka.admin import AIOKafkaAdminClient
from tools.ports import free_port

from chaos.proxy import Proxy
from support.paths import ROOT

TOOL = ROOT / "tools" / "services.py"
RESTART_SECONDS = 180.0
"""Longer than the tool's own stop and start timeouts, so that the tool can report why a restart failed."""
QUEUES = ("deliver.gosuslugi", "deliver.emias", "dead")


@dataclass
class Engines:
    """PostgreSQL and one broker.

    `own` maps each server that is dedicated to this run to its `services.py` state directory.
    """

    broker: str
    state_url: str  # a direct connection, for monitoring
    broker_url: str
    state: Proxy
    queue: Proxy
    own: Mapping[str, Path]
    prefix: str
    _monitor: psycopg.AsyncConnection[Any] | None = None

    def environ(self) -> dict[str, str]:
        """Return the environment variables that route a worker's connections through the proxies."""
        return {
            "MEDMOST_STATE__URL": through(self.state_url, self.state),
            "MEDMOST_QUEUE__URL": self.broker_url if self.nodes() else through(self.broker_url, self.queue),
            "MEDMOST_QUEUE__PREFIX": self.prefix,
        }

    def nodes(self) -> list[dict[str, Any]]:
        """Return the entries of the broker's nodes, if it is a cluster. Workers reach them directly."""
        cluster = f"{self.broker}_cluster"
        if cluster not in self.own:
            return []
        return json.loads((self.own[cluster] / "state.json").read_text())[cluster]["nodes"]

    async def versions(self) -> str:
        """Return the versions of PostgreSQL and the broker."""
        async with await psycopg.AsyncConnection.connect(self.state_url) as connection:
            row = await (await connection.execute("SHOW server_version")).fetchone()
        postgresql = f"PostgreSQL {row[0] if row else '?'}"
        if self.broker == "rabbitmq":
            amqp = await aio_pika.connect(self.broker_url.partition(",")[0])
            properties = amqp.transport.connection.server_properties  # type: ignore[union-attr]  # set while the connection is open
            await amqp.close()
            return f"{postgresql}, RabbitMQ {properties['version']}"
        libraries = TOOL.parents[1] / ".services" / "kafka-libs"
        jar = next(libraries.glob("kafka_*.jar"), Path("kafka-?.jar"))
        return f"{postgresql}, Kafka {jar.stem.rpartition('-')[2]}"

    async def in_transaction(self, pid: int) -> bool:
        """Return whether a process, which the caller has just stopped, has an uncommitted write."""
        query = "SELECT 1 FROM pg_stat_activity WHERE application_name = %s AND backend_xid IS NOT NULL"
        return await self._row_exists(query, f"medmost {pid}")

    async def unconfirmed(self) -> bool:
        """Return whether any delivery is committed as in flight and has no stored response yet."""
        return await self._row_exists("SELECT 1 FROM delivery WHERE state = %s LIMIT 1", "in_flight")

    async def _row_exists(self, query: str, value: str) -> bool:
        """Return whether a query finds a row, or False if the server is unavailable.

        The connection is reused, because a worker is stopped while the query runs.
        """
        try:
            if self._monitor is None or self._monitor.closed:
                self._monitor = await psycopg.AsyncConnection.connect(
                    self.state_url, autocommit=True, connect_timeout=2
                )
            return await (await self._monitor.execute(query, (value,))).fetchone() is not None
        except psycopg.OperationalError:
            return False

    async def restart(self, name: str) -> None:
        """Kill and restart a dedicated server on the same data, or reset the connections to a shared one."""
        if directory := self.own.get(name.partition(".")[0]):
            command = [sys.executable, str(TOOL), "restart", name, "--folder", str(directory)]
            run = partial(
                subprocess.run, command, capture_output=True, text=True, timeout=RESTART_SECONDS, check=False
            )
            result = await asyncio.to_thread(run)
            if result.returncode:
                raise RuntimeError(f"{name} did not restart: {result.stderr.strip()}")
        else:
            (self.state if name == "postgresql" else self.queue).reset()

    async def wipe(self) -> None:
        """Delete this run's queues, exchanges or topics from the broker."""
        names = [f"{self.prefix}.{name}" for name in QUEUES]
        if self.broker == "rabbitmq":
            connection = await aio_pika.connect(self.broker_url)
            async with connection:
                channel = await connection.channel()
                for name in names:
                    await channel.queue_delete(name)
                for name in (self.prefix, f"{self.prefix}.dead"):
                    await channel.exchange_delete(name)
            return
        admin = AIOKafkaAdminClient(bootstrap_servers=urlsplit(self.broker_url).netloc)
        await admin.start()
        try:
            await admin.delete_topics(names)
        finally:
            await admin.close()


def through(url: str, proxy: Proxy) -> str:
    """Return `url` with its port replaced by the proxy's."""
    parts = urlsplit(url)
    return parts._replace(netloc=parts.netloc.rpartition(":")[0] + f":{proxy.at}").geturl()


@asynccontextmanager
async def engines(
    service: str, state_url: str, state_file: Path, directories: Mapping[str, Path], prefix: str
) -> AsyncIterator[Engines]:
    """Start proxies for the database and the broker. `state_file` is the broker's `services.py` directory."""
    server = json.loads((state_file / "state.json").read_text())[service]
    broker = service.removesuffix("_cluster")
    # Kafka advertises its address to clients, so it has a listener that advertises the proxy's address.
    ports = server.get("proxy") or {"at": free_port(), "to": server.get("nodes", [server])[0]["port"]}
    database = Proxy(at=free_port(), to=urlsplit(state_url).port or 5432)
    async with database, Proxy(**ports) as queue:
        backends = Engines(broker, state_url, server["url"], database, queue, directories, prefix)
        yield backends
        if backends._monitor is not None:
            await backends._monitor.close()
