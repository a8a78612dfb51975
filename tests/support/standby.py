"""A temporary PostgreSQL primary with a streaming standby, both on loopback."""

import os
import pwd
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psycopg
import pytest
from tools.ports import free_port

PRIMARY = "primary"
STANDBY = "standby"


class Cluster:
    def __init__(self, programs: Path, home: Path, user: dict[str, Any]) -> None:
        self._programs = programs
        self._home = home
        self._user = user
        self.ports = {PRIMARY: free_port(), STANDBY: free_port()}
        self.running: set[str] = set()

    @property
    def url(self) -> str:
        """An address that lists both servers, the standby first."""
        hosts = ",".join(f"127.0.0.1:{self.ports[name]}" for name in (STANDBY, PRIMARY))
        return f"postgresql://medmost@{hosts}/postgres"

    def create_primary(self) -> None:
        self._run("initdb", "-D", PRIMARY, "-N", "-A", "trust", "-U", "medmost", "--locale=C.UTF-8")
        with (self._home / PRIMARY / "postgresql.conf").open("a") as file:
            file.write("listen_addresses = '127.0.0.1'\nunix_socket_directories = ''\nfsync = off\n")
        self.start(PRIMARY)

    def create_standby(self) -> None:
        port = str(self.ports[PRIMARY])
        source = ("-h", "127.0.0.1", "-p", port, "-U", "medmost")
        self._run("pg_basebackup", "-D", STANDBY, "-N", "-R", "-c", "fast", *source)
        self.start(STANDBY)
        _wait(lambda: self.sql(PRIMARY, "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"))

    def start(self, name: str) -> None:
        options = f"-p {self.ports[name]}"
        self._run("pg_ctl", "-D", name, "-l", f"{name}.log", "-o", options, "-w", "start")
        self.running.add(name)

    def crash(self, name: str) -> None:
        self._run("pg_ctl", "-D", name, "-m", "immediate", "stop")
        self.running.discard(name)

    def stop(self, name: str) -> None:
        self._run("pg_ctl", "-D", name, "-m", "fast", "stop")
        self.running.discard(name)

    def switch_over(self) -> None:
        """Shut the primary down cleanly, which sends its whole log to the standby, and promote that."""
        _wait(lambda: self.sql(PRIMARY, "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"))
        self.stop(PRIMARY)
        self._run("pg_ctl", "-D", STANDBY, "-w", "promote")

    def sql(self, name: str, query: str) -> Any:
        """Run a statement and return the first value of its result, if any."""
        url = f"postgresql://medmost@127.0.0.1:{self.ports[name]}/postgres"
        with psycopg.connect(url, autocommit=True) as connection:
            cursor = connection.execute(query)
            return (cursor.fetchone() or [None])[0] if cursor.description else None

    def configure(self, name: str, setting: str, value: str) -> None:
        self.sql(name, f"ALTER SYSTEM SET {setting} = '{value}'")
        self.sql(name, "SELECT pg_reload_conf()")
        _wait(lambda: self.sql(name, f"SHOW {setting}") == value)

    def stop_replication(self) -> None:
        """Let the standby catch up, then disconnect it, so that it misses all later commits."""
        lsn = self.sql(PRIMARY, "SELECT pg_current_wal_flush_lsn()")
        _wait(lambda: self.sql(STANDBY, f"SELECT pg_last_wal_replay_lsn() >= '{lsn}'"))
        self.configure(STANDBY, "primary_conninfo", "")
        _wait(lambda: not self.sql(STANDBY, "SELECT count(*) FROM pg_stat_wal_receiver"))

    @contextmanager
    def frozen_standby(self) -> Iterator[None]:
        """Suspend the standby's WAL receiver without closing its connection."""
        receiver = self.sql(STANDBY, "SELECT pid FROM pg_stat_wal_receiver")
        os.kill(receiver, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(receiver, signal.SIGCONT)

    def fail_over(self) -> None:
        self.crash(PRIMARY)
        self._run("pg_ctl", "-D", STANDBY, "-w", "promote")

    def shell(self, name: str, script: str, **variables: str) -> str:
        """Run a script as the owner of a server, with a temporary `/srv`. Return the output."""
        environ = variables | {
            "PATH": f"{self._programs}:/usr/bin:/bin",
            "PGDATA": str(self._home / name),
            "PGHOST": "127.0.0.1",
            "PGPORT": str(self.ports[name]),
            "PGUSER": "medmost",
            "PGDATABASE": "postgres",
        }
        command = ["bash", "-euc", script.replace("/srv/", f"{self._home}/")]
        try:
            return subprocess.check_output(
                command, cwd=self._home, env=environ, text=True, timeout=180, **self._user
            )
        finally:
            self.running = {
                server for server in self.ports if (self._home / server / "postmaster.pid").exists()
            }

    def _run(self, program: str, *arguments: str) -> None:
        command = [str(self._programs / program), *arguments]
        subprocess.run(command, cwd=self._home, check=True, capture_output=True, timeout=90, **self._user)


def _wait(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, "PostgreSQL did not reach the expected state"
        time.sleep(0.05)


@contextmanager
def cluster(*, with_standby: bool = True) -> Iterator[Cluster]:
    found = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    initdb = found[-1] if found else shutil.which("initdb")
    if initdb is None:
        stop = pytest.fail if os.environ.get("MEDMOST_REQUIRE_SERVICES") == "1" else pytest.skip
        stop("PostgreSQL is not installed")
    home = Path(tempfile.mkdtemp(prefix="medmost-standby-"))
    user: dict[str, Any] = {}
    if os.geteuid() == 0:  # PostgreSQL refuses to run as root
        nobody = pwd.getpwnam("nobody")
        user = {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}
        os.chown(home, nobody.pw_uid, nobody.pw_gid)
    servers = Cluster(Path(str(initdb)).parent, home, user)
    try:
        servers.create_primary()
        if with_standby:
            servers.create_standby()
        yield servers
    finally:
        for name in sorted(servers.running):
            servers.crash(name)
        shutil.rmtree(home, ignore_errors=True)
