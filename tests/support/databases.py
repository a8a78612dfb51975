"""A fresh PostgreSQL database for each test, on the server from `services.brokers`."""

import itertools
import os
from collections.abc import Callable, Iterator
from urllib.parse import urlsplit, urlunsplit

import psycopg

from medmost.store.schema import upgrade

FreshDatabase = Callable[[], str]


def databases(server: str) -> Iterator[FreshDatabase]:
    """Yield a factory that clones a template database with the current schema."""
    prefix = f"test_{os.getpid()}"
    numbers = itertools.count()
    created = []
    with psycopg.connect(server, autocommit=True) as connection:

        def create(name: str, template: str = "template1") -> str:
            connection.execute(f"CREATE DATABASE {name} TEMPLATE {template}")
            created.append(name)
            return urlunsplit(urlsplit(server)._replace(path=f"/{name}"))

        if "MEDMOST_POSTGRESQL_URL" not in os.environ:
            # Autovacuum would visit each of several hundred abandoned databases every minute.
            connection.execute("ALTER SYSTEM SET autovacuum_naptime = '1d'")
            connection.execute("SELECT pg_reload_conf()")
        with psycopg.connect(create(prefix), autocommit=True) as migrated:
            upgrade.upgrade_server(migrated)
        yield lambda: create(f"{prefix}_{next(numbers)}", prefix)
        # A temporary server is deleted with its databases, so only an external one needs cleanup.
        for name in created if "MEDMOST_POSTGRESQL_URL" in os.environ else ():
            connection.execute(f"DROP DATABASE {name} WITH (FORCE)")


def recreate(url: str) -> str:
    """Replace a database with one that has no tables, and return its URL."""
    address = urlsplit(url)
    name = address.path.removeprefix("/")
    with psycopg.connect(address._replace(path="/postgres").geturl(), autocommit=True) as connection:
        connection.execute(f"DROP DATABASE {name} WITH (FORCE)")
        connection.execute(f"CREATE DATABASE {name}")
    return url
