"""Record everything that medmost stores and sends during each test or simulated run.

This is a pytest plugin, and a program whose arguments are the number of user actions and the seeds. It runs
in two source trees, so it may use only names that both have.
"""

import gzip
import hashlib
import os
import random
import re
import sqlite3
import sys
import zlib
from collections.abc import Generator, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import coverage
import msgspec
import pytest

OUTPUT = Path(os.environ["BEHAVIOR_OUTPUT"])
CHANGED_FILES = [name for name in os.environ["BEHAVIOR_FILES"].split(os.pathsep) if name]
PATIENTS = 8

WRITE = re.compile(r"\s*(INSERT|UPDATE|DELETE|REPLACE|ROLLBACK|WITH)", re.IGNORECASE)
CIPHERTEXT = re.compile(r"x'[0-9a-f]{40,}'|\b[0-9a-f]{64}\b|(?<=\],\")[\w+/]{40,}=*(?=\"\])")
"""A body or note is recorded before its encryption. A hash of the journal follows from its entries."""
REAL_TIME = re.compile(
    r"(?<!\d)0*[1-4]\d{9}(\d{3}|\d{6})?(\.\d+)?\b|\b[12]\.\d+e\+(09|1[25])\b"
    r"|\d{4}-\d\d-\d\d[T ]\d\d:\d\d:[\d.]+|\d\d\.\d\d\.\d{4} \d\d:\d\d(:\d\d)?|/(tmp|dev/shm)/[\w./-]+"
    r"|\b\d\.\d{9,}(e-\d\d)?|\b\d{14}[+-]\d{4}|\b\d{12}[+-]\d{4}"
)
"""Tests use the real clock and temporary directories. Simulated runs keep their exact times."""
SIGNATURE = re.compile(r"\bMII[A-Za-z0-9+/]{200,}=*")
"""OpenSSL has a random source of its own, which cannot be seeded."""

_events: list[str] = []
_system_source = random.Random(0)  # noqa: S311  # it must be predictable
_coverage = coverage.Coverage(OUTPUT / "coverage", data_suffix=True, config_file=False, include=CHANGED_FILES)


def _record_writes() -> None:
    connect = sqlite3.connect

    def record(sql: str) -> None:
        if WRITE.match(sql):
            _events.append(sql)

    def recording_connect(database: Any, *arguments: Any, **options: Any) -> sqlite3.Connection:
        connection: sqlite3.Connection = connect(database, *arguments, **options)
        is_coverage_data = str(OUTPUT) in str(database)
        if not is_coverage_data:
            connection.set_trace_callback(record)
        return connection

    sqlite3.connect = recording_connect


def _record_bodies() -> None:
    from medmost.crypto.cipher import Cipher
    from medmost.store.records import compression

    encrypt = Cipher.encrypt

    def recording_encrypt(self: Cipher, table: str, row: object, patient: bytes | None, body: bytes) -> bytes:
        if table not in (compression.TABLE, "token"):
            text = body
            with suppress(zlib.error):  # a document is compressed
                text = zlib.decompress(body)
            with suppress(Exception):  # not every body is MessagePack
                plain = compression.expand(None, self, text)
                text = msgspec.json.encode(msgspec.msgpack.decode(plain), order="sorted")
            _events.append(f"{table} {row} {text.decode(errors='backslashreplace')}")
        return encrypt(self, table, row, patient, body)

    Cipher.encrypt = recording_encrypt


def _record_requests() -> None:
    from simulation.transport import SimTransport

    send = SimTransport.__call__

    async def recording_send(self: SimTransport, request: Any) -> Any:
        is_login = "/oauth/" in request.url or "/esia-rs/" in request.url  # it has a random signature
        details = "" if is_login else f"{request.url} {request.headers} {(request.body or b'').decode()}"
        _events.append(f"{self.loop.now:.6f} {request.method} {details}")
        return await send(self, request)

    SimTransport.__call__ = recording_send


def _seed_all_generators() -> None:
    """Seed `random`, and replace the operating system's source, which `secrets` and `uuid` use too."""
    os.urandom = random._urandom = _system_source.randbytes
    seed = random.Random.seed
    random.Random.seed = lambda self, a=None, version=2: seed(self, a or 0, version)


def _start() -> None:
    _seed_all_generators()  # before the import, because some modules keep a reference to `os.urandom`
    import medmost

    if not Path(medmost.__file__).is_relative_to(Path.cwd() / "src"):
        raise RuntimeError(f"medmost was imported from {medmost.__file__}, which is in another tree")
    _record_writes()
    _record_bodies()
    if CHANGED_FILES:
        _coverage.set_option("run:disable_warnings", ["no-data-collected"])
        _coverage.set_option("run:core", "ctrace")  # the default core cannot switch contexts
        _coverage.start()


def _finish() -> None:
    if CHANGED_FILES:
        _coverage.stop()
        _coverage.save()


@contextmanager
def _recording(name: str, *, has_real_time: bool) -> Iterator[None]:
    if CHANGED_FILES:
        _coverage.switch_context(name)
    _events.clear()
    random.seed(0)
    _system_source.seed(
        name
    )  # a test must not draw the same IDs as a fixture that an earlier test has created
    yield
    text = SIGNATURE.sub("…", CIPHERTEXT.sub("…", "\n".join(_events)))
    if has_real_time:
        text = REAL_TIME.sub("…", text)
    trace = gzip.compress(f"{name}\n{text}".encode(errors="backslashreplace"), 1)
    _trace_file(name).write_bytes(trace)


def _trace_file(name: str) -> Path:
    return OUTPUT / f"{hashlib.sha256(name.encode()).hexdigest()}.gz"


def pytest_sessionstart() -> None:
    _start()


def pytest_sessionfinish(session: pytest.Session) -> None:
    _finish()
    if all(_trace_file(item.nodeid).exists() for item in getattr(session, "items", ())):
        (OUTPUT / "complete").touch()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    with _recording(item.nodeid, has_real_time=True):
        return (yield)


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    _events.append(f"{report.when} {report.outcome}")


def _simulate(actions: int, *seeds: int) -> None:
    from simulation.database import memory_directory
    from simulation.runner import campaign_plan, simulation_class_for

    _record_requests()
    for seed in seeds:
        plan = replace(campaign_plan(seed), actions=actions, patients=PATIENTS)
        with memory_directory() as directory:
            simulation = simulation_class_for(plan)(plan, Path(directory))
            with _recording(f"seed {seed}", has_real_time=False):
                _events.append(f"violations {simulation.run().problems}")


if __name__ == "__main__":
    _start()
    _simulate(*map(int, sys.argv[1:]))
    _finish()
