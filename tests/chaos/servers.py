"""The engines under the workers as the chaos sees them:
reached through a proxy, killed, started anew, wiped.
"""

from __future__ import annotations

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

from chaos.proxy import Proxy
from support.paths import ROOT
from support.ports import free_port

TOOL = ROOT / "tools" / "services.py"
RESTART_SECONDS = 180.0
"""Longer than the tool itself waits for a server to end and to answer again: it says why one does not."""
QUEUES = ("deliver.gosuslugi", "deliver.emias", "dead")


@dataclass
class Engines:
    """PostgreSQL and one broker. `own`: where `services.py` notes those that nobody else uses."""

    broker: str
    state_url: str  # straight to it: for those who look
    broker_url: str
    state: Proxy
    queue: Proxy
    own: Mapping[str, Path]
    prefix: str
    _watch: psycopg.AsyncConnection[Any] | None = None

    def environ(self) -> dict[str, str]:
        """What a worker is told: all its way to the engines goes through the proxies."""
        return {
            "MEDMOST_STATE__URL": through(self.state_url, self.state),
            "MEDMOST_QUEUE__URL": through(self.broker_url, self.queue),
            "MEDMOST_QUEUE__PREFIX": self.prefix,
        }

    async def versions(self) -> str:
        """As the servers tell them."""
        async with await psycopg.AsyncConnection.connect(self.state_url) as connection:
            row = await (await connection.execute("SHOW server_version")).fetchone()
        shown = f"PostgreSQL {row[0] if row else '?'}"
        if self.broker == "rabbitmq":
            connected = await aio_pika.connect(self.broker_url)
            told = connected.transport.connection.server_properties  # type: ignore[union-attr]  # an open one has it
            await connected.close()
            return f"{shown}, RabbitMQ {told['version']}"
        libraries = TOOL.parents[1] / ".services" / "kafka-libs"
        jar = next(libraries.glob("kafka_*.jar"), Path("kafka-?.jar"))
        return f"{shown}, Kafka {jar.stem.rpartition('-')[2]}"

    async def in_transaction(self, pid: int) -> bool:
        """Has this process, stopped just now, written something that is not committed?"""
        query = "SELECT 1 FROM pg_stat_activity WHERE application_name = %s AND backend_xid IS NOT NULL"
        return await self._one(query, f"medmost {pid}")

    async def unconfirmed(self) -> bool:
        """Are there writes on their way: committed as sent, and their answer is not?"""
        return await self._one("SELECT 1 FROM delivery WHERE state = %s LIMIT 1", "in_flight")

    async def _one(self, query: str, value: str) -> bool:
        """Over a connection that stays open: a worker is stopped meanwhile.

        False while the server is away.
        """
        try:
            if self._watch is None or self._watch.closed:
                self._watch = await psycopg.AsyncConnection.connect(
                    self.state_url, autocommit=True, connect_timeout=2
                )
            return await (await self._watch.execute(query, (value,))).fetchone() is not None
        except psycopg.OperationalError:
            return False

    async def restart(self, name: str) -> None:
        """SIGKILL, and a new start over the same data. A shared server only loses its connections to us."""
        if name in self.own:
            command = [sys.executable, str(TOOL), "restart", name, "--folder", str(self.own[name])]
            run = partial(
                subprocess.run, command, capture_output=True, text=True, timeout=RESTART_SECONDS, check=False
            )
            done = await asyncio.to_thread(run)
            if done.returncode:
                raise RuntimeError(f"{name} did not come back: {done.stderr.strip()}")
        else:
            (self.state if name == "postgresql" else self.queue).reset()

    async def wipe(self) -> None:
        """Everything that the broker knows of us is gone."""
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
    """The same address, by way of the proxy."""
    parts = urlsplit(url)
    return parts._replace(netloc=parts.netloc.rpartition(":")[0] + f":{proxy.at}").geturl()


@asynccontextmanager
async def engines(
    broker: str, state_url: str, noted: Path, own: Mapping[str, Path], prefix: str
) -> AsyncIterator[Engines]:
    """`noted`: the folder where `services.py` has noted the broker."""
    told = json.loads((noted / "state.json").read_text())[broker]
    # A Kafka broker tells its clients where it is: it has a listener whose address is a proxy's.
    way = told.get("proxy") or {"at": free_port(), "to": told["port"]}
    database = Proxy(at=free_port(), to=urlsplit(state_url).port or 5432)
    async with database, Proxy(**way) as queue:
        made = Engines(broker, state_url, told["url"], database, queue, own, prefix)
        yield made
        if made._watch is not None:
            await made._watch.close()
