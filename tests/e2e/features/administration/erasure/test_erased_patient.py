"""Tests that an erased patient's data remains nowhere in medmost or its broker.

The patient has records of every kind. The search decrypts stored data with every remaining key.
"""

import asyncio
import base64
import json
import shutil
import sqlite3
from collections.abc import Iterator, Mapping
from contextlib import closing, suppress
from dataclasses import replace
from functools import cache
from pathlib import Path
from secrets import choice, token_hex

import aio_pika
import duckdb
import pytest
from aiokafka import AIOKafkaProducer

from medmost.crypto.cipher import Cipher
from medmost.domain.errors import Fatal
from medmost.store import key_ring
from services.brokers import broker, entry_of
from support.decrypted_state import decrypted_bodies
from support.e2e.canary import Canary, traces
from support.e2e.canary_patient import (
    CANARY,
    CanaryEnv,
    cage,
    create_conflict,
    create_personal_records,
    register_canary,
)
from support.e2e.processes import command, until, wait_until_ready
from support.e2e.user_actions import wait_for_initial_sync

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]
OFFSETS = (".index", ".timeindex")
"""Kafka's index files, which are 10 MB of zeros each and contain no messages."""


class DataLocations:
    """All locations where personal data could remain."""

    def __init__(self, folder: Path, brokers: Mapping[str, Path]) -> None:
        """Set the locations. `brokers` maps each broker to its data directory."""
        self.settings = folder / "medmost"
        self.temporary = folder / "temporary"
        self.copies = folder / "copies"
        self.log = folder / "medmost.log"
        self.brokers = brokers
        self._search = cache(traces)  # most files do not change between searches

    def traces(self, person: Canary, key_file: Path | None = None) -> dict[str, list[str]]:
        """Return the traces of the person found in each location.

        `key_file` is an alternative file of patient keys.
        """
        leaks: dict[str, list[str]] = {}
        for name, text in self._texts(key_file or self.settings / "medmost.people"):
            if file_leaks := self._search(person, text):
                leaks.setdefault(name, []).extend(file_leaks)
        return leaks

    def _texts(self, key_file: Path) -> Iterator[tuple[str, bytes]]:
        folders = {
            "state": self.settings,
            "copies": self.copies,
            "temporary files": self.temporary,
            **self.brokers,
        }
        for name, directory in folders.items():
            for file in filter(Path.is_file, directory.rglob("*")):
                is_certificate = file.parent == self.settings / "acts"  # it must name the patient
                if file.suffix in OFFSETS or is_certificate:
                    continue
                with suppress(FileNotFoundError):  # a running broker may delete files
                    text = file.read_bytes()
                    yield name, text
                if text.startswith(b"SQLite"):
                    yield name, self._opened(file, key_file)
                elif text[8:12] == b"DUCK":
                    yield "notes of an audit", read_audit_database(file)
        yield "log", self.log.read_bytes()

    def _opened(self, state: Path, key_file: Path) -> bytes:
        """Return everything that the keys in the configuration directory can decrypt."""
        texts = []
        for key in self.settings.glob("medmost.key*"):
            with suppress(Fatal):  # the key is older or newer than this backup
                texts.append(decrypted_bodies(state, key_file, base64.b64decode(key.read_text())))
        assert texts, f"no key opens {state.name}"
        return b"\n".join(texts)


def read_audit_database(file: Path) -> bytes:
    """Return the contents of an audit database through SQL, because DuckDB compresses text."""
    with duckdb.connect(str(file), read_only=True) as base:
        tables = [name for (name,) in base.execute("SELECT table_name FROM duckdb_tables()").fetchall()]
        return str([base.execute(f'SELECT * FROM "{name}"').fetchall() for name in tables]).encode()  # noqa: S608


async def test_erased_patient_leaves_no_traces(tmp_path: Path) -> None:
    """Use RabbitMQ until medmost is killed, and Kafka afterward."""
    urls = {name: broker(name) for name in ("rabbitmq", "kafka")}
    homes = {name: Path(entry_of(name)["home"]) for name in urls}
    locations = DataLocations(tmp_path, homes)
    old_keys = tmp_path / "former.people"
    certificate = tmp_path / "act.html"
    for directory in (locations.temporary, locations.copies):
        directory.mkdir()
    prefix = f"erased-{token_hex(4)}"
    environ = {"MEDMOST_QUEUE__PREFIX": prefix, "TMPDIR": str(locations.temporary)}
    async with cage(tmp_path, **environ, MEDMOST_QUEUE__URL=urls["rabbitmq"]) as env:
        portal = await register_canary(env)
        await create_personal_records(env)
        await die_in_an_audit(env, locations, MEDMOST_QUEUE__URL=urls["kafka"])
        await create_conflict(env, portal)
        await env.run("audit")
        await env.run("backup", str(locations.copies / "first.db"))
        await env.run("key", "rotate")
        await env.run("backup", str(locations.copies / "second.db"))
        shutil.copy(locations.settings / "medmost.people", old_keys)
        await env.run("erase", CANARY.policy_number, str(certificate), "--reason", "Отзыв согласия")
        assert await env.running.process.stop() == 0
    assert CANARY.policy_number in certificate.read_text()
    assert set(locations.traces(CANARY, old_keys)) == {"copies"}  # the old keys reveal the backups
    assert locations.traces(CANARY) == {}

    planted = replace(CANARY, last_name="Подброшенная" + "".join(choice("абвгдежз") for _ in range(12)))
    await plant(planted.last_name, locations, urls, prefix)
    leaks = locations.traces(planted)
    assert set(leaks) == {"state", "copies", "temporary files", "notes of an audit", "log", *urls}
    assert {trace.partition(" as ")[0] for file_leaks in leaks.values() for trace in file_leaks} == {
        "last_name"
    }


async def die_in_an_audit(env: CanaryEnv, locations: DataLocations, **environ: str) -> None:
    """Kill medmost during an audit, leaving temporary files, and restart it with `environ`."""

    async def is_recorded() -> bool:
        return any(file.stat().st_size for file in locations.temporary.glob("medmost-private-*/*.wal"))

    # Without the delay, the audit can start and end between two checks.
    await env.systems.faults("emias", {"effect": "latency", "method": "GET", "ms": 2000})
    audit = asyncio.create_task(command(env.systems, "audit"))
    await until(is_recorded, "the audit's temporary files")
    process = env.running.process
    await process.kill()
    await audit
    await env.systems.faults("emias")
    env.systems.environ |= environ
    await process.start(**environ)
    await wait_until_ready(f"{env.running.url}/health/live", process)
    await wait_for_initial_sync(env.running)


async def plant(text: str, locations: DataLocations, urls: Mapping[str, str], prefix: str) -> None:
    """Write `text` to every location to simulate a leak."""
    with closing(sqlite3.connect(locations.settings / "state.db")) as state, state:
        state.execute("INSERT INTO setting (name, value) VALUES ('planted', ?)", (text,))
    with closing(sqlite3.connect(locations.copies / "second.db")) as copy, copy:
        cipher = Cipher(base64.b64decode((locations.settings / "medmost.key").read_text()))
        key_ring.refresh_keys(copy, cipher)
        query = "SELECT id, patient_index FROM pair WHERE patient_index IS NOT NULL LIMIT 1"
        pair, patient = copy.execute(query).fetchone()
        body = cipher.encrypt("pair.g", pair, patient, text.encode())  # encrypted without the patient's key
        copy.execute("UPDATE pair SET g_body = ? WHERE id = ?", (body, pair))
    (locations.temporary / "answer.json").write_text(json.dumps({"Фамилия": text}))
    with duckdb.connect(str(locations.settings / "audit-notes.db")) as base:
        base.execute("CREATE TABLE planted AS SELECT ? AS name", [text])
    with locations.log.open("a") as log:
        log.write(json.dumps({"event": "written", "name": text}) + "\n")
    topic = f"{prefix}.deliver.emias"
    async with AIOKafkaProducer(bootstrap_servers=urls["kafka"].removeprefix("kafka://")) as producer:
        await producer.send_and_wait(topic, text.encode())
    async with await aio_pika.connect(urls["rabbitmq"]) as connection:
        channel = await connection.channel()
        await channel.default_exchange.publish(aio_pika.Message(text.encode()), topic)
