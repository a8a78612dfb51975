"""Tests for TLS certificate validation and password authentication against real servers."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from secrets import token_hex

import psycopg
import pytest
from yarl import URL

from contract.queue_harness import TOPIC
from medmost.domain.errors import Transient, Unusable
from medmost.queue.contract import Queue
from medmost.queue.factory import create_queue
from medmost.store import settings
from medmost.store.backends.postgresql import PostgresqlDatabase
from services.brokers import exclusive, secure

pytestmark = pytest.mark.slow
KINDS = [("rabbitmq", "PLAIN"), ("kafka", "SCRAM-SHA-512"), ("kafka", "PLAIN")]


@pytest.fixture(autouse=True)
def _responsive_brokers() -> Iterator[None]:
    """Wait for the test that suspends the shared brokers, if another worker is running it."""
    with exclusive("brokers"):
        yield


@pytest.fixture(autouse=True)
async def wait_for_closed_sockets() -> AsyncIterator[None]:
    """Wait after each test until all sockets are closed.

    A rejected client closes its connection without waiting for the TLS shutdown to finish.
    """
    yield
    sockets = asyncio.get_running_loop()._selector.get_map()  # type: ignore[attr-defined]  # no public API
    async with asyncio.timeout(60):
        while len(sockets) > 1:  # the event loop has one of its own
            await asyncio.sleep(0.01)


def queue(url: str, ca: str, sasl: str) -> Queue:
    broker_queue = create_queue(url, prefix=f"t{token_hex(4)}", ca=ca, sasl=sasl)
    assert broker_queue is not None
    return broker_queue


@pytest.mark.parametrize(("name", "sasl"), KINDS)
async def test_references_go_through_tls(name: str, sasl: str) -> None:
    broker_queue = queue(*secure(name), sasl)
    try:
        await broker_queue.prepare()
        consumer = await broker_queue.consume(TOPIC)
        try:
            await broker_queue.publish(TOPIC, [1, 2, 3])
            read: list[int] = []
            while len(read) < 3:  # each is in its own partition and may arrive separately
                batch = await consumer.take(30.0)
                assert batch is not None
                read += batch.refs
                await batch.ack()
            assert sorted(read) == [1, 2, 3]
        finally:
            await consumer.close()
    finally:
        await broker_queue.close()


@pytest.mark.parametrize(("name", "sasl"), KINDS[:2])
async def test_broker_with_untrusted_certificate_is_rejected(name: str, sasl: str) -> None:
    broker_queue = queue(secure(name)[0], "", sasl)
    with pytest.raises(Transient, match=r"MM-QUEUE-LOST.*TLS.*queue\.ca"):
        await broker_queue.prepare()
    await broker_queue.close()


@pytest.mark.parametrize(("name", "sasl"), KINDS)
async def test_revoked_password_is_reported(name: str, sasl: str) -> None:
    url, ca = secure(name)
    broker_queue = queue(url.replace("://medmost:", "://medmost:x"), ca, sasl)
    with pytest.raises(Transient, match="MM-QUEUE-ACCESS") as exc_info:
        await broker_queue.prepare()
    assert url.partition("@")[0].rpartition(":")[2] not in exc_info.value.ru
    await broker_queue.close()


async def test_inaccessible_virtual_host_is_reported() -> None:
    url, ca = secure("rabbitmq")
    broker_queue = queue(str(URL(url).with_path("/other")), ca, "PLAIN")
    with pytest.raises(Transient, match=r"MM-QUEUE-ACCESS.*virtual host"):
        await broker_queue.prepare()
    await broker_queue.close()


async def test_database_connection_uses_tls(tmp_path: Path) -> None:
    url, _ = secure("postgresql")
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute("CREATE DATABASE secured")
    url = url.replace("/medmost?", "/secured?")
    try:
        database = await PostgresqlDatabase(url).open()
        query = "SELECT ssl, version FROM pg_stat_ssl WHERE pid = pg_backend_pid()"
        encrypted, version = await database.read(lambda tx: tx.execute(query).fetchone())
        assert (encrypted, version[:4]) == (True, "TLSv")
        await database.write(lambda tx: settings.set_setting(tx, "one", "1"))
        await database.close()
        (tmp_path / "none.pem").touch()
        untrusted = PostgresqlDatabase(
            url.partition("&sslrootcert=")[0] + f"&sslrootcert={tmp_path}/none.pem",
            reconnect_timeout_seconds=0,
        )
        with pytest.raises(Unusable, match="MM-STATE-SERVER"):
            await untrusted.open()
        await untrusted.close()
    finally:
        with psycopg.connect(url.replace("/secured?", "/medmost?"), autocommit=True) as connection:
            connection.execute("DROP DATABASE secured WITH (FORCE)")
