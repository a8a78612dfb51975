"""`make services` starts real PostgreSQL, RabbitMQ and Kafka servers, and cleans up after them."""

import json
import os
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

import psycopg
import pytest
from aiokafka.admin import AIOKafkaAdminClient, NewTopic

from support.e2e.processes import until
from support.paths import ROOT

SERVICES = ROOT / "tools" / "services.py"
LIBRARIES = ROOT / ".services" / "kafka-libs"
REQUIRED = os.environ.get("MEDMOST_REQUIRE_SERVICES") == "1"

pytestmark = [pytest.mark.slow]


def services(folder: Path, *arguments: str, path: str | None = None) -> subprocess.CompletedProcess[str]:
    environ = {**os.environ} if path is None else {**os.environ, "PATH": path}
    command = [sys.executable, str(SERVICES), *arguments, "--folder", str(folder)]
    return subprocess.run(command, capture_output=True, text=True, env=environ, timeout=280, check=False)


def printed_urls(result: subprocess.CompletedProcess[str]) -> dict[str, str]:
    return dict(line.split("=", 1) for line in result.stdout.splitlines())


def recorded_pids(folder: Path) -> list[int]:
    """Return the IDs of all processes recorded in the state directory."""
    state = json.loads((folder / "state.json").read_text())
    return [process["pid"] for entry in state.values() for process in entry["processes"]]


def alive(group: int) -> list[str]:
    """Return the processes of a group that are not zombies."""
    pids = []
    for entry in Path("/proc").iterdir():
        try:
            fields = (entry / "stat").read_text().rpartition(")")[2].split() if entry.name.isdigit() else []
        except FileNotFoundError, ProcessLookupError:
            continue
        if fields and fields[0] != "Z" and int(fields[2]) == group:
            pids.append(entry.name)
    return pids


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Path, dict[str, str]]]:
    folder = tmp_path_factory.mktemp("services")
    names = []
    for name in ("postgresql", "rabbitmq", "kafka"):
        if not REQUIRED and (reason := missing(name)):
            print(f"{name} is skipped: {reason}")  # noqa: T201  # explains the skipped tests
            continue
        names.append(name)
    if not names:
        pytest.skip("none of the services is installed: run `make system`")
    result = services(folder, "start", *names)
    try:
        assert result.returncode == 0, result.stderr
        yield folder, printed_urls(result)
    finally:
        services(folder, "stop")


def missing(name: str) -> str | None:
    """Return the reason why a service cannot run, or None if it can."""
    if name == "postgresql":
        found = any(Path("/usr/lib/postgresql").glob("*/bin/initdb")) or shutil.which("initdb")
        return None if found else "PostgreSQL is not installed"
    if name == "rabbitmq":
        found = Path("/usr/lib/rabbitmq/bin/rabbitmq-server").exists() or shutil.which("rabbitmq-server")
        return None if found else "RabbitMQ is not installed"
    fetched = (LIBRARIES / "pom.xml").exists()
    return (
        None
        if shutil.which("java") and (fetched or shutil.which("mvn"))
        else "Java or Maven is not installed"
    )


def url_of(running: tuple[Path, dict[str, str]], name: str) -> str:
    url = running[1].get(f"MEDMOST_{name.upper()}_URL")
    if url is None:
        pytest.skip(missing(name) or f"{name} is not running")
    return url


def test_postgresql_runs_a_query(running: tuple[Path, dict[str, str]]) -> None:
    psql = shutil.which("psql")
    assert psql is not None
    result = subprocess.run(
        [psql, url_of(running, "postgresql"), "-XAtc", "SELECT current_user, current_database(), 6 * 7"],
        capture_output=True,
        text=True,
        timeout=30,
        check=True,
    )
    assert result.stdout.strip() == "medmost|medmost|42"


def test_rabbitmq_accepts_only_the_correct_password(running: tuple[Path, dict[str, str]]) -> None:
    url = urlsplit(url_of(running, "rabbitmq"))
    assert start_ok(url.port or 0, url.username or "", url.password or "") == (10, 30)  # Connection.Tune
    assert start_ok(url.port or 0, url.username or "", "another") == (10, 50)  # Connection.Close


def start_ok(port: int, user: str, password: str) -> tuple[int, int]:
    """Send Connection.Start-Ok with these credentials and return the response's class and method IDs.

    See AMQP 0-9-1, section 4.2.
    """
    capability = b"\x1cauthentication_failure_closet\x01"
    table = b"\x0ccapabilitiesF" + len(capability).to_bytes(4, "big") + capability
    login = f"\0{user}\0{password}".encode()
    payload = (
        (10).to_bytes(2, "big")
        + (11).to_bytes(2, "big")
        + len(table).to_bytes(4, "big")
        + table
        + b"\x05PLAIN"
        + len(login).to_bytes(4, "big")
        + login
        + b"\x05en_US"
    )
    with (
        socket.create_connection(("127.0.0.1", port), timeout=20) as connection,
        connection.makefile("rb") as stream,
    ):
        connection.sendall(b"AMQP\x00\x00\x09\x01")
        greeting = stream.read(7)
        stream.read(int.from_bytes(greeting[3:], "big") + 1)
        connection.sendall(b"\x01\x00\x00" + len(payload).to_bytes(4, "big") + payload + b"\xce")
        stream.read(7)
        return int.from_bytes(stream.read(2), "big"), int.from_bytes(stream.read(2), "big")


async def test_kafka_stores_a_created_topic(running: tuple[Path, dict[str, str]]) -> None:
    admin = AIOKafkaAdminClient(bootstrap_servers=urlsplit(url_of(running, "kafka")).netloc)
    await admin.start()
    try:
        await admin.create_topics([NewTopic("deliveries", num_partitions=3, replication_factor=1)])
        assert await until(admin.list_topics, "the new topic") == ["deliveries"]
    finally:
        await admin.close()


def test_start_is_idempotent(running: tuple[Path, dict[str, str]]) -> None:
    folder, urls = running
    before = recorded_pids(folder)
    second_start = services(folder, "start", *(name.split("_")[1].lower() for name in urls))
    assert printed_urls(second_start) == urls
    assert printed_urls(services(folder, "env")) == urls
    assert recorded_pids(folder) == before


def test_restart_kills_processes_that_are_still_running(running: tuple[Path, dict[str, str]]) -> None:
    """A query outlives PostgreSQL's main process, and would prevent a new server from using the data."""
    url = url_of(running, "postgresql")
    with psycopg.connect(url) as busy, ThreadPoolExecutor(1) as pool:
        query = pool.submit(busy.execute, "SELECT count(*) FROM generate_series(1, 3000000000)")
        with psycopg.connect(url, autocommit=True) as monitor:
            is_active = "SELECT 1 FROM pg_stat_activity WHERE pid = %s AND state = 'active'"
            while not monitor.execute(is_active, (busy.info.backend_pid,)).fetchone():
                time.sleep(0.05)
        result = services(running[0], "restart", "postgresql")
        assert result.returncode == 0, result.stderr
        assert isinstance(query.exception(timeout=10), psycopg.OperationalError)
    with psycopg.connect(url) as connection:
        assert connection.execute("SELECT 1").fetchone() == (1,)


def test_stop_leaves_nothing_running(running: tuple[Path, dict[str, str]]) -> None:
    folder, urls = running
    groups = recorded_pids(folder)
    homes = [entry["home"] for entry in json.loads((folder / "state.json").read_text()).values()]
    assert all(alive(group) for group in groups)
    assert services(folder, "stop").returncode == 0
    assert [alive(group) for group in groups] == [[] for _ in groups]
    assert not any(Path(home).exists() for home in homes)
    for url in urls.values():
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", urlsplit(url).port or 0), timeout=5)
    env_result = services(folder, "env")
    assert (env_result.returncode, env_result.stdout) == (1, "")
    assert "make services" in env_result.stderr


def test_missing_program_error_explains_the_fix(tmp_path: Path) -> None:
    (tmp_path / "empty").mkdir()
    result = services(tmp_path, "start", "kafka", path=str(tmp_path / "empty"))
    assert result.returncode == 1
    assert "make system" in result.stderr
    assert "Traceback" not in result.stderr


def test_unrelated_process_with_a_reused_pid_is_not_killed(tmp_path: Path) -> None:
    unrelated = subprocess.Popen(
        [sys.executable, "-c", "input()"], stdin=subprocess.PIPE, start_new_session=True
    )
    try:
        entry = {
            "processes": [{"pid": unrelated.pid, "started": 1}],
            "url": "postgresql://gone",
            "answers": True,
        }
        (tmp_path / "state.json").write_text(json.dumps({"postgresql": entry}))
        assert services(tmp_path, "stop").returncode == 0
        assert unrelated.poll() is None
    finally:
        unrelated.communicate(b"\n", timeout=10)
