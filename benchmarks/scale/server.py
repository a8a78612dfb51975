"""A PostgreSQL server whose databases stay in a directory between runs."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import psycopg

from benchmarks.city.database import SERVICES

SETTINGS: Final = {
    "shared_preload_libraries": "pg_stat_statements",
    "pg_stat_statements.track_utility": "off",
    "shared_buffers": "1GB",
    "maintenance_work_mem": "512MB",
    # The counts must not depend on the number of cores, or on the moment of a vacuum.
    "max_parallel_workers_per_gather": "0",
    "max_parallel_maintenance_workers": "0",
    "autovacuum": "off",
    # The data is disposable.
    "fsync": "off",
    "full_page_writes": "off",
    "max_wal_size": "2GB",
}


def query(url: str, statement: str) -> list[tuple[Any, ...]]:
    """Execute a statement on a connection of its own, and return its rows, if any."""
    with psycopg.connect(url, autocommit=True) as connection:
        cursor = connection.execute(statement.encode())
        return cursor.fetchall() if cursor.description else []


class Databases:
    """The databases of a running server."""

    def __init__(self, url: str) -> None:
        self._address = url.rpartition("/")[0]
        self.maintenance_url = self.url("postgres")

    def url(self, name: str) -> str:
        return f"{self._address}/{name}"

    def exists(self, name: str) -> bool:
        return (name,) in query(self.maintenance_url, "SELECT datname FROM pg_database")

    def drop(self, name: str) -> None:
        query(self.maintenance_url, f"DROP DATABASE IF EXISTS {name} WITH (FORCE)")

    def create(self, name: str) -> None:
        """Create an empty database with the locale in which indexes are built the fastest."""
        self.drop(name)
        query(self.maintenance_url, f"CREATE DATABASE {name} TEMPLATE template0 LOCALE 'C'")

    def copy(self, source: str, target: str) -> None:
        self.drop(target)
        query(self.maintenance_url, f"CREATE DATABASE {target} TEMPLATE {source} STRATEGY FILE_COPY")

    def rename(self, source: str, target: str) -> None:
        self.drop(target)
        query(self.maintenance_url, f"ALTER DATABASE {source} RENAME TO {target}")


@contextmanager
def postgresql(folder: Path) -> Iterator[Databases]:
    """Run the server in `folder` until the block exits. Create it if the directory has none."""
    records = folder / "server"

    def services(action: str) -> Databases:
        command = [sys.executable, str(SERVICES), "--folder", str(records), action, "postgresql"]
        output = subprocess.check_output(command, text=True, env=os.environ | {"TMPDIR": str(folder)})
        return Databases(output.strip().partition("=")[2])

    try:
        if not records.exists():
            url = services("start").maintenance_url
            [(path,)] = query(url, "SHOW config_file")
            with Path(path).open("a") as file:
                file.writelines(f"{name} = '{value}'\n" for name, value in SETTINGS.items())
            query(url, "CREATE EXTENSION pg_stat_statements")
        yield services("restart")
    finally:  # `services.py stop` would delete the data
        for pid_file in folder.glob("*/data/postmaster.pid"):
            os.kill(int(pid_file.read_text().split()[0]), signal.SIGINT)
            while pid_file.exists():
                time.sleep(0.1)
