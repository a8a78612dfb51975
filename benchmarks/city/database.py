"""A temporary PostgreSQL server that counts its statements."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import psycopg

from benchmarks.city.installation import cpu_seconds

SERVICES: Final = Path(__file__).parents[2] / "tools" / "services.py"
SETTINGS: Final = {
    "shared_preload_libraries": "pg_stat_statements",
    "pg_stat_statements.max": "100000",
    "shared_buffers": "2GB",
    "max_wal_size": "4GB",
}


def numbers(url: str, query: str) -> list[float]:
    """Return the first row of a query's result, with zero in place of NULL."""
    with psycopg.connect(url, autocommit=True) as connection:
        return [float(value or 0) for value in connection.execute(query.encode()).fetchone() or ()]


@dataclass(frozen=True)
class Server:
    """A running server. `pid` is its main process. The counters are totals for all of its databases."""

    url: str
    pid: int

    @property
    def maintenance_url(self) -> str:
        return self.url.rpartition("/")[0] + "/postgres"

    def cpu_seconds(self) -> float:
        return cpu_seconds(self.pid, children=True)

    def statements(self) -> float:
        return self._total("SUM(calls)")

    def written_rows(self) -> float:
        return self._total(r"SUM(rows) FILTER (WHERE query ~* '^\s*(INSERT|UPDATE|DELETE)')")

    def global_lock_wait_ms(self) -> float:
        """Return the time in the statement that takes the global lock, in shared or exclusive mode."""
        return self._total(
            "SUM(total_exec_time) FILTER (WHERE query ~ 'snapshot.* FROM pg_advisory_xact_lock')"
        )

    def _total(self, aggregate: str) -> float:
        query = f"SELECT {aggregate}, (SELECT dealloc FROM pg_stat_statements_info) FROM pg_stat_statements"
        total, evictions = numbers(self.maintenance_url, query)
        if evictions:
            raise RuntimeError("PostgreSQL discarded statement counts; increase pg_stat_statements.max")
        return total


@contextmanager
def postgresql(folder: Path) -> Iterator[Server]:
    """Run a server until the block exits."""

    def services(*arguments: str) -> str:
        command = [sys.executable, str(SERVICES), "--folder", str(folder), *arguments]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout

    try:
        url = services("start", "postgresql").strip().partition("=")[2]
        with psycopg.connect(url, autocommit=True) as connection:
            [(path,)] = connection.execute("SHOW config_file")
        with Path(path).open("a") as file:
            file.writelines(f"{name} = '{value}'\n" for name, value in SETTINGS.items())
        services("restart", "postgresql")
        with psycopg.connect(url, dbname="postgres") as connection:
            connection.execute("CREATE EXTENSION pg_stat_statements")
            stat = Path(f"/proc/{connection.info.backend_pid}/stat").read_text()
        yield Server(url, int(stat.rpartition(")")[2].split()[1]))
    finally:
        services("stop")
