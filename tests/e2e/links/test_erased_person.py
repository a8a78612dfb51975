"""Tests that an erased patient's data remains nowhere in medmost or its broker.

The patient has records of every kind. The search decrypts stored data with every remaining key.
"""

from __future__ import annotations

import asyncio
import base64
import json
import shutil
import sqlite3
from collections.abc import Iterator, Mapping
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path
from secrets import choice, token_hex

import aio_pika
import duckdb
import pytest
from aiokafka import AIOKafkaProducer

from e2e.sync.test_canary import CANARY, Cage, cage, disagree, live, move_in
from medmost.crypto.cipher import Cipher
from medmost.domain.errors import Fatal
from medmost.store import key_ring
from services.brokers import broker, entry_of
from support.decrypted_state import opened_bodies
from support.e2e.acting import settled
from support.e2e.canary import Canary, traces
from support.e2e.processes import answers, command, until

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]
OFFSETS = (".index", ".timeindex")
"""Kafka's index files, which are 10 MB of zeros each and contain no messages."""


class Places:
    """All locations where personal data could remain."""

    def __init__(self, folder: Path, brokers: Mapping[str, Path]) -> None:
        """Set the locations. `brokers` maps each broker to its data directory."""
        self.settings, self.temporary = folder / "medmost", folder / "temporary"
        self.copies, self.log, self.brokers = folder / "copies", folder / "medmost.log", brokers

    def traces(self, person: Canary, people: Path | None = None) -> dict[str, list[str]]:
        """Return the traces of the person found in each location.

        `people` is an alternative file of patient keys.
        """
        found: dict[str, list[str]] = {}
        for name, text in self._texts(people or self.settings / "medmost.people"):
            if left := traces(person, text):
                found.setdefault(name, []).extend(left)
        return found

    def _texts(self, people: Path) -> Iterator[tuple[str, bytes]]:
        folders = {
            "state": self.settings,
            "copies": self.copies,
            "temporary files": self.temporary,
            **self.brokers,
        }
        for name, folder in folders.items():
            for file in filter(Path.is_file, folder.rglob("*")):
                if file.suffix in OFFSETS:
                    continue
                with suppress(FileNotFoundError):  # a running broker may delete files
                    text = file.read_bytes()
                    yield name, text
                if text.startswith(b"SQLite"):
                    yield name, self._opened(file, people)
                elif text[8:12] == b"DUCK":
                    yield "notes of an audit", notes(file)
        yield "log", self.log.read_bytes()

    def _opened(self, state: Path, people: Path) -> bytes:
        """Return everything that the keys in the configuration directory can decrypt."""
        texts = []
        for key in self.settings.glob("medmost.key*"):
            with suppress(Fatal):  # the key is older or newer than this backup
                texts.append(opened_bodies(state, people, base64.b64decode(key.read_text())))
        assert texts, f"no key opens {state.name}"
        return b"\n".join(texts)


def notes(file: Path) -> bytes:
    """Return the contents of an audit database through SQL, because DuckDB compresses text."""
    with duckdb.connect(str(file), read_only=True) as base:
        tables = [name for (name,) in base.execute("SELECT table_name FROM duckdb_tables()").fetchall()]
        return str([base.execute(f'SELECT * FROM "{name}"').fetchall() for name in tables]).encode()  # noqa: S608


async def test_erased_patient_leaves_no_traces(tmp_path: Path) -> None:
    """Use RabbitMQ until medmost is killed, and Kafka afterward."""
    urls = {name: broker(name) for name in ("rabbitmq", "kafka")}
    homes = {name: Path(entry_of(name)["home"]) for name in urls}
    places, old_keys, act = Places(tmp_path, homes), tmp_path / "former.people", tmp_path / "act.html"
    for folder in (places.temporary, places.copies):
        folder.mkdir()
    prefix = f"erased-{token_hex(4)}"
    environ = {"MEDMOST_QUEUE__PREFIX": prefix, "TMPDIR": str(places.temporary)}
    async with cage(tmp_path, **environ, MEDMOST_QUEUE__URL=urls["rabbitmq"]) as env:
        portal = await move_in(env)
        await live(env)
        await die_in_an_audit(env, places, MEDMOST_QUEUE__URL=urls["kafka"])
        await disagree(env, portal)
        await env.run("audit")
        await env.run("backup", str(places.copies / "first.db"))
        await env.run("key", "rotate")
        await env.run("backup", str(places.copies / "second.db"))
        shutil.copy(places.settings / "medmost.people", old_keys)
        await env.run("erase", CANARY.policy_number, str(act), "--reason", "Отзыв согласия")
        assert await env.running.process.stop() == 0
    assert CANARY.policy_number in act.read_text()
    assert set(places.traces(CANARY, old_keys)) == {"copies"}  # the old keys reveal the backups
    assert places.traces(CANARY) == {}

    planted = replace(CANARY, last_name="Подброшенная" + "".join(choice("абвгдежз") for _ in range(12)))
    await plant(planted.last_name, places, urls, prefix)
    found = places.traces(planted)
    assert set(found) == {"state", "copies", "temporary files", "notes of an audit", "log", *urls}
    assert {trace.partition(" as ")[0] for left in found.values() for trace in left} == {"last_name"}


async def die_in_an_audit(here: Cage, places: Places, **environ: str) -> None:
    """Kill medmost during an audit, leaving temporary files, and restart it with `environ`."""

    async def noted() -> bool:
        return any(file.stat().st_size for file in places.temporary.glob("medmost-private-*/*.wal"))

    audit = asyncio.create_task(command(here.systems, "audit"))
    await until(noted, "notes of an audit", 30)
    process = here.running.process
    await process.kill()
    await audit
    here.systems.environ |= environ
    await process.start(**environ)
    await answers(f"{here.running.url}/health/live", process)
    await settled(here.running)


async def plant(text: str, places: Places, urls: Mapping[str, str], prefix: str) -> None:
    """Write `text` to every location to simulate a leak."""
    with closing(sqlite3.connect(places.settings / "state.db")) as state, state:
        state.execute("INSERT INTO setting (name, value) VALUES ('planted', ?)", (text,))
    with closing(sqlite3.connect(places.copies / "second.db")) as copy, copy:
        cipher = Cipher(base64.b64decode((places.settings / "medmost.key").read_text()))
        key_ring.refresh_keys(copy, cipher)
        query = "SELECT id, patient_index FROM pair WHERE patient_index IS NOT NULL LIMIT 1"
        pair, patient = copy.execute(query).fetchone()
        body = cipher.seal("pair.g", pair, patient, text.encode())  # encrypted without the patient's key
        copy.execute("UPDATE pair SET g_body = ? WHERE id = ?", (body, pair))
    (places.temporary / "answer.json").write_text(json.dumps({"Фамилия": text}))
    with duckdb.connect(str(places.settings / "audit-notes.db")) as base:
        base.execute("CREATE TABLE planted AS SELECT ? AS name", [text])
    with places.log.open("a") as log:
        log.write(json.dumps({"event": "written", "name": text}) + "\n")
    topic = f"{prefix}.deliver.emias"
    async with AIOKafkaProducer(bootstrap_servers=urls["kafka"].removeprefix("kafka://")) as producer:
        await producer.send_and_wait(topic, text.encode())
    async with await aio_pika.connect(urls["rabbitmq"]) as connection:
        channel = await connection.channel()
        await channel.default_exchange.publish(aio_pika.Message(text.encode()), topic)
