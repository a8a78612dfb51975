"""A deployment that allows two PostgreSQL connections for each process can start all of them."""

from contextlib import AsyncExitStack
from urllib.parse import urlsplit
from uuid import uuid4

import psycopg
import pytest

from medmost.store.backends import postgresql
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.database import Reader, reading_on
from medmost.store.transaction import Transaction

pytestmark = pytest.mark.slow
PROCESSES = 4


def session(tx: Transaction) -> int:
    return int(tx.execute("SELECT pg_backend_pid()").fetchone()[0])


async def has_reader_for_pages(database: PostgresqlDatabase) -> bool:
    session_of_polling = await database.read(session)
    with reading_on(Reader.OPERATIONS):
        return await database.read(session) != session_of_polling


@pytest.mark.parametrize("limited", ["ROLE", "DATABASE"])
async def test_third_connection_gives_way_to_other_processes(
    postgresql_url: str, monkeypatch: pytest.MonkeyPatch, limited: str
) -> None:
    monkeypatch.setattr(postgresql, "SPARE_CHECK_SECONDS", 0)
    name = f"test_{uuid4().hex}"
    address = urlsplit(postgresql_url)
    url = address._replace(netloc=f"{name}:{name}@{address.netloc.rpartition('@')[2]}", path=name).geturl()
    async with AsyncExitStack() as stack:
        admin = stack.enter_context(psycopg.connect(postgresql_url, autocommit=True))
        admin.execute(f"CREATE ROLE {name} LOGIN PASSWORD '{name}'")
        stack.callback(admin.execute, f"DROP ROLE {name}")
        admin.execute(f"CREATE DATABASE {name} OWNER {name}")
        stack.callback(admin.execute, f"DROP DATABASE {name} WITH (FORCE)")
        admin.execute(f"ALTER {limited} {name} CONNECTION LIMIT {2 * PROCESSES}")
        processes = []
        readers = []
        for _ in range(PROCESSES):
            processes.append(await PostgresqlDatabase(url, reconnect_timeout_seconds=5).open())
            stack.push_async_callback(processes[-1].close)
            readers.append([await has_reader_for_pages(process) for process in processes])
    assert readers[0] == [True]
    assert readers[-1] == [False] * PROCESSES
