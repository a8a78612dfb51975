"""Tests for key rotation, which runs while medmost is running and must survive a crash at any step."""

import asyncio
import base64
import shutil
from collections.abc import Callable
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from sqlalchemy import LargeBinary

from medmost.config.secrets import read_key
from medmost.crypto.cipher import Cipher
from medmost.crypto.master_key import LocalKey
from medmost.dispatch import operate
from medmost.domain.errors import Fatal
from medmost.domain.reads.read_purposes import ReadPurpose
from medmost.domain.record import BOTH, Side
from medmost.features.administration.database.restore import restore_state
from medmost.features.administration.keys import rotation
from medmost.features.administration.keys.key_file import KeyFile
from medmost.features.federal.documents.signing_queue import document_uid
from medmost.store import key_ring, reencrypt, reindex
from medmost.store.channels import citizen_reports
from medmost.store.history import journal
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.store.records.patients import patients
from medmost.store.schema.tables import metadata
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.rereads.patient_links import close_link
from support.console.conflicts import listed_conflicts
from support.memory.app import MASTER_KEY, MemoryEnv, mappings, memory_env
from support.memory.citizen import citizen_pages, session_of
from support.stored_links import all_links

ANNA = "7756410834123459"
BORIS = "7752410895000045"
CLARA = "7748410896000058"
PATIENTS: dict[str, dict[str, Any]] = {
    ANNA: {
        "last_name": "Воробьёва",
        "first_name": "Алёна",
        "birth_date": "1985-03-15",
        "snils": "11223344595",
    },
    BORIS: {"last_name": "Чайкин", "first_name": "Борис", "birth_date": "1990-07-01", "snils": "08765430300"},
    CLARA: {"last_name": "Синицына", "first_name": "Клара", "birth_date": "1951-02-03"},
}
INDEXES = (
    ("pair", "key_index"),
    ("pair", "patient_index"),
    ("former_key", "key_index"),
    ("former_patient", "patient_index"),
    ("known_snils", "snils_index"),
    ("number_assignment", "patient_index"),
    ("number_assignment", "holder_index"),
    ("number_history", "patient_index"),
    ("link", "policy_index"),
    ("link", "account_index"),
    ("comparison", "patient_index"),
    ("citizen_report", "patient_index"),
    ("citizen_report", "account_index"),
)


EXEMPT_COLUMNS = {
    ("checkpoint", "signature"),
    ("console_session", "digest"),
    ("cursor", "position"),
    ("dialogue", "session"),
    ("dictionary", "body"),
    ("erased_record", "body"),
    ("erased_record", "owner"),
    ("journal", "hash"),
    ("key_ring", "body"),
    ("key_ring", "kid"),
    ("mapping_version", "rule"),
    ("run", "report"),
    ("shape", "body"),
    ("signed_checkpoint", "signature"),
    ("signed_checkpoint", "stamp"),
}
"""Binary columns that do not depend on the database keys, or that the rotation handles separately."""


class Killed(BaseException):
    """A simulated kill of the process."""


def policy(side: Side, number: str, **changes: Any) -> dict[str, Any]:
    fields = (
        {rule.name: rule.example for rule in mappings()["policy"].rule.fields} | PATIENTS[number] | changes
    )
    return mappings()["policy"].write(side, fields | {"policy_number": number}, None)


def result(number: str, document: str) -> dict[str, Any]:
    fields = {rule.name: rule.example for rule in mappings()["result"].rule.fields}
    return mappings()["result"].write(
        Side.EMIAS, fields | {"policy_number": number, "document_id": document}, None
    )


def read_master_key(folder: Path) -> bytes:
    return base64.b64decode((folder / "medmost.key").read_text())


def make_app(env: MemoryEnv, folder: Path, reference: str = "file:medmost.key") -> Any:
    """Return a stub with the `App` attributes that the operation uses."""
    config = SimpleNamespace(folder=folder, references={"state.key": reference})
    return SimpleNamespace(
        context=env.context,
        database=env.database,
        engine=env.engine,
        config=config,
        key_rotation_lock=asyncio.Lock(),
    )


async def populate(folder: Path) -> dict[Side, Any]:
    """Fill a database with a sample of each type of data, including a journal checkpoint."""
    (folder / "medmost.key").write_text(base64.b64encode(MASTER_KEY).decode())
    (folder / "medmost.key").chmod(0o600)
    async with memory_env(folder) as env:
        refs = {
            number: {side: env.systems[side].put("policy", policy(side, number)) for side in BOTH}
            for number in (ANNA, BORIS)
        }
        await env.synchronize()
        await env.link(ANNA, BORIS)
        env.emias.put("policy", policy(Side.EMIAS, CLARA))  # she has not consented
        env.emias.put("result", result(ANNA, "d-1"))
        env.emias.put("result", result(BORIS, "d-2"))
        await env.synchronize()
        for side, name in zip(BOTH, ("Сойкина", "Грачёва"), strict=True):
            env.systems[side].edit("policy", refs[ANNA][side], **policy(side, ANNA, last_name=name))
        await env.synchronize()

        def add_checkpoint_and_previous_number(tx: Any) -> None:
            journal.checkpoint(tx, env.context.cipher, env.context.clock.now())
            patients.add_previous_numbers(
                tx, [(links.patient_index(env.context.cipher, "7700000000000000"), 1)]
            )

        pages = citizen_pages(env)
        boris = session_of(env, BORIS)
        (record,) = (await pages.policy_history(boris, 0, "ru")).flowed
        await pages.report(boris, 0, record.id, citizen_reports.Topic.ERROR, "Неверная дата")
        await env.database.write(add_checkpoint_and_previous_number)
        return env.systems


def snapshot(tx: Any, cipher: Cipher) -> dict[str, Any]:
    """Return the decrypted contents of the database, for comparison before and after a rotation."""
    rows = pairs.by_ids(tx, cipher, [row[0] for row in tx.execute("SELECT id FROM pair")])
    indexes = {number: links.patient_index(cipher, number) for number in (ANNA, BORIS, CLARA)}
    return {
        "pairs": {id_: (row.pair, row.state, row.bucket) for id_, row in rows.items()},
        "people": {
            number: pairs.ids_of_patient(tx, index, list(mappings())) for number, index in indexes.items()
        },
        "groups": {number: len(patients.group(tx, index)) for number, index in indexes.items()},
        "keys": pairs.ids_by_keys(tx, "result", [cipher.blind("key result", "d-1")]).popitem()[1],
        "snils": patients.with_snils(tx, cipher, str(PATIENTS[ANNA]["snils"])),
        "links": all_links(tx, cipher),
        "reports": citizen_reports.of_author(tx, cipher, f"oid-{BORIS}")[0].contents,
        "accounts": len(links.of_accounts(tx, cipher, [f"oid-{ANNA}"])),
        "conflicts": [(conflict.gosuslugi, conflict.emias) for conflict in listed_conflicts(tx, cipher)],
        "journal": journal.verify(tx, cipher),
    }


def old_key_leftovers(tx: Any, old_cipher: Cipher, new_cipher: Cipher) -> list[str]:
    """Return the columns with bodies or blind indexes that still use the old key."""
    leftovers = []
    for table in reencrypt.TABLES:
        for column in table.bodies:
            bodies = tx.execute(f"SELECT {column} FROM {table.table} WHERE {column} IS NOT NULL")  # noqa: S608
            leftovers += [f"{table.table}.{column}" for (body,) in bodies if not new_cipher.is_current(body)]
    old_indexes = {old_cipher.blind("patient", number) for number in (ANNA, BORIS, CLARA)}
    old_indexes |= {old_cipher.blind("account", f"oid-{number}") for number in (ANNA, BORIS)}
    old_indexes |= {
        old_cipher.blind("snils", str(PATIENTS[ANNA]["snils"])),
        old_cipher.blind("key result", "d-1"),
    }
    for table, column in INDEXES:
        rows = tx.execute(f"SELECT {column} FROM {table}")  # noqa: S608
        leftovers += [f"{table}.{column}" for (index,) in rows if index in old_indexes]
    return leftovers


def kill_at(step: int, monkeypatch: pytest.MonkeyPatch, env: MemoryEnv) -> list[str]:
    """Raise `Killed` at kill point number `step`, and return the list that records the points passed.

    There is a kill point before and after each durable operation.
    """
    completed_steps: list[str] = []

    def kill_point(name: str) -> None:
        if len(completed_steps) == step:
            raise Killed
        completed_steps.append(name)

    def with_kill_points(name: str, operation: Callable[..., Any]) -> Callable[..., Any]:
        def run(*args: Any) -> Any:
            kill_point(f"before {name}")
            outcome = operation(*args)
            kill_point(f"after {name}")
            return outcome

        return run

    write = env.database.write

    async def killable_write(work: Any) -> Any:
        kill_point("before a transaction")
        outcome = await write(work)
        kill_point("after a transaction")
        return outcome

    env.database.write = killable_write  # type: ignore[method-assign]
    for name in ("prepare", "replace"):
        monkeypatch.setattr(KeyFile, name, with_kill_points(name, getattr(KeyFile, name)))
    monkeypatch.setattr(
        "medmost.features.administration.keys.key_file.os.link",
        with_kill_points("link", __import__("os").link),
    )
    return completed_steps


@pytest.mark.slow
async def test_rotation_survives_a_kill_at_every_step(tmp_path: Path) -> None:
    first = tmp_path / "first"
    first.mkdir()
    systems = await populate(first)
    async with memory_env(first, systems=systems) as env:
        before = await env.database.read(lambda tx: snapshot(tx, env.context.cipher))
    assert before["conflicts"]
    assert before["journal"] == []
    for step in range(1000):
        directory = tmp_path / str(step)
        shutil.copytree(first, directory)
        completed = False
        async with memory_env(directory, systems=systems) as env:
            with pytest.MonkeyPatch.context() as monkeypatch:
                completed_steps = kill_at(step, monkeypatch, env)
                try:
                    await operate(make_app(env, directory), "key.rotate", {})
                    completed = True
                except Killed:
                    pass
        async with memory_env(directory, systems=systems, master=read_master_key(directory)) as env:
            assert await env.database.read(lambda tx: snapshot(tx, env.context.cipher)) == before, (
                completed_steps
            )
            assert env.context.cipher.parse_origin_id(Cipher(MASTER_KEY).origin_id(1, 1)) == (1, 1)
            if not completed:
                assert (await operate(make_app(env, directory), "key.rotate", {}))[1]["done"], completed_steps
            await env.synchronize()
            assert await env.database.read(lambda tx: snapshot(tx, env.context.cipher)) == before, (
                completed_steps
            )
            leftovers = await env.database.read(
                lambda tx: old_key_leftovers(tx, Cipher(MASTER_KEY), env.context.cipher)
            )
            assert leftovers == [], completed_steps
            assert await env.database.read(key_ring.master_key_names) == [
                LocalKey(read_master_key(directory)).name
            ], completed_steps
        assert read_master_key(directory) != MASTER_KEY
        with pytest.raises(Fatal) as raised:
            async with memory_env(directory):
                pass
        assert raised.value.code == "MM-KEY-OTHER"
        if completed:
            assert len(completed_steps) > 20
            return


def test_rotation_covers_every_encrypted_column_and_index() -> None:
    """A new encrypted column or blind index must be listed in `reencrypt` or `reindex`."""
    covered = {(table.table, column) for table in reencrypt.TABLES for column in table.bodies}
    covered |= {(table, column) for table, columns in reindex.COLUMNS.items() for column in columns}
    binary = {
        (table.name, column.name)
        for table in metadata.tables.values()
        for column in table.columns
        if isinstance(column.type, LargeBinary)
    }
    assert covered <= binary
    assert binary - covered == EXEMPT_COLUMNS


async def test_document_names_survive_rotation(tmp_path: Path) -> None:
    """The names must not change, because documents are registered externally and signed only once."""
    systems = await populate(tmp_path)
    async with memory_env(tmp_path, systems=systems) as env:

        def name() -> str:
            return document_uid(env.context, 7, 1, b"file")

        before = name()
        for _ in range(2):
            await operate(make_app(env, tmp_path), "key.rotate", {})
            await env.database.read(lambda _: None)
            assert name() == before


async def test_page_read_before_rotation_finds_its_pairs(tmp_path: Path) -> None:
    systems = await populate(tmp_path)
    async with memory_env(tmp_path, systems=systems) as env:
        pages = [page async for page in env.emias.everything("result")]
        observations = [
            env.context.map_observation(observation) for page in pages for observation in page.observations
        ]
        await operate(make_app(env, tmp_path), "key.rotate", {})
        ingested = await env.database.write(
            lambda tx: ingest_mapped(tx, env.context, observations, purpose=ReadPurpose("poll.everything"))
        )
        assert ingested.new_count == 0
        assert await env.states("result") == {"level": 2}


async def test_new_key_can_come_from_another_source(tmp_path: Path) -> None:
    """The old key also unlocks the database until the settings refer to the new key."""
    systems = await populate(tmp_path)
    next_key = bytes(range(32, 64))
    reference = "command:printf %s " + base64.b64encode(next_key).decode()
    async with memory_env(tmp_path, systems=systems) as env:
        before = await env.database.read(lambda tx: snapshot(tx, env.context.cipher))
        report = (await operate(make_app(env, tmp_path), "key.rotate", {"to": reference}))[1]
        assert (report["done"], report["set"], report["former_key"]) == (True, reference, None)
        with pytest.raises(Fatal) as raised:
            await operate(make_app(env, tmp_path, "env:KEY"), "key.rotate", {})
        assert raised.value.code == "MM-KEY-FILE"
        with pytest.raises(Fatal) as raised:
            await operate(make_app(env, tmp_path), "key.rotate", {"to": "file:medmost.key"})
        assert raised.value.code == "MM-KEY-SAME"
    for master, expected_count in ((MASTER_KEY, 2), (next_key, 1)):
        async with memory_env(tmp_path, systems=systems, master=master) as env:
            assert await env.database.read(lambda tx: snapshot(tx, env.context.cipher)) == before
            await env.database.write(lambda tx: key_ring.finish_rotation(tx, env.context.cipher))
            assert len(await env.database.read(key_ring.master_key_names)) == expected_count
    with pytest.raises(Fatal, match="another key"):
        async with memory_env(tmp_path, systems=systems):
            pass


async def test_second_rotation_retires_both_old_keys(tmp_path: Path) -> None:
    systems = await populate(tmp_path)
    origin_ids = []
    async with memory_env(tmp_path, systems=systems) as env:
        before = await env.database.read(lambda tx: snapshot(tx, env.context.cipher))
        for _ in range(2):
            origin_ids.append(env.context.cipher.origin_id(1, 1))
            old_cipher = env.context.cipher.with_keys(env.context.cipher.keys)
            await operate(make_app(env, tmp_path), "key.rotate", {})
            assert await env.database.read(lambda tx: snapshot(tx, env.context.cipher)) == before
            assert (
                await env.database.read(
                    lambda tx, old_cipher=old_cipher: old_key_leftovers(tx, old_cipher, env.context.cipher)
                )
                == []
            )
        assert [env.context.cipher.parse_origin_id(origin_id) for origin_id in origin_ids] == [(1, 1), (1, 1)]
        # An old key is not valid for new origin IDs or signatures.
        assert env.context.cipher.parse_origin_id(Cipher(MASTER_KEY).origin_id(10**9, 1)) is None
        forged = Cipher(MASTER_KEY).sign(b"heads")
        assert not env.context.cipher.signed(b"heads", forged, env.context.clock.now() + 60)


async def test_records_synchronize_during_rotation(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reencrypt, "PAGE", 1)  # gives a small database as many steps as a large one
    systems = await populate(tmp_path)
    async with memory_env(tmp_path, systems=systems, threads=True) as env:
        env.engine.running = True
        task = asyncio.create_task(operate(make_app(env, tmp_path), "key.rotate", {}))
        synced = 0
        while not task.done():
            text = f"conclusion {synced}"
            env.emias.edit("result", env.emias.refs("result")[0], conclusion=text)
            await env.synchronize()
            assert text in str([env.gosuslugi.doc("result", ref) for ref in env.gosuslugi.refs("result")])
            synced += 1
        assert task.result()[1]["done"]
        assert synced > 1  # the first edit may precede the start of the rotation
        leftovers = await env.database.read(
            lambda tx: old_key_leftovers(tx, Cipher(MASTER_KEY), env.context.cipher)
        )
        assert leftovers == []


async def test_indexes_are_converted_in_batches_and_stay_usable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Between any two batches, lookups give the same results."""
    monkeypatch.setattr(reindex, "BATCH_SIZE", 1)
    systems = await populate(tmp_path)
    async with memory_env(tmp_path, systems=systems) as env:
        cipher = env.context.cipher
        author = rotation.RotationAuthor("officer", "main", env.context.clock.now())
        doctor = cipher.stable_index(cipher.blind("doctor", "11223344595"))
        for _ in range(2):  # the first rotation adds the outer layer, and the second replaces it
            before = await env.database.read(lambda tx: snapshot(tx, cipher))
            batches = 0
            await env.database.write(
                lambda tx: rotation.start_rotation(tx, cipher, mappings(), [cipher.master_key], author)
            )
            kid = await env.database.read(lambda _: cipher.kid)
            assert not await env.database.write(
                partial(rotation.end, cipher=cipher, kid=kid, outside=[], by=author)
            )
            while await env.database.write(lambda tx: reindex.convert_next_batch(tx, cipher)) < 1:
                batches += 1
                assert await env.database.read(lambda tx: snapshot(tx, cipher)) == before
            assert batches > 10
            await rotation.reencrypt_all(env.database, cipher, lambda *_: None, rests=lambda: False)
            end_rotation = partial(
                rotation.end, cipher=cipher, kid=kid, outside=[cipher.master_key], by=author
            )
            assert await env.database.write(end_rotation)
            assert await env.database.read(lambda tx: snapshot(tx, cipher)) == before
        assert cipher.stable_index(cipher.blind("doctor", "11223344595")) == doctor


async def test_rotation_yields_to_other_work(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The rotation pauses if the engine runs in this process or if other processes share the database."""
    pauses = list[bool]()
    reencrypt_all = rotation.reencrypt_all

    async def recording_reencrypt(*args: Any, rests: Callable[[], bool]) -> int:
        pauses.append(rests())
        return await reencrypt_all(*args, rests=lambda: False)

    monkeypatch.setattr(rotation, "reencrypt_all", recording_reencrypt)
    systems = await populate(tmp_path)
    async with memory_env(tmp_path, systems=systems) as env:
        for env.engine.running, env.database.shared in ((False, False), (True, False), (False, True)):
            await operate(make_app(env, tmp_path), "key.rotate", {})
    assert pauses == [False, True, True]


async def test_key_can_be_read_from_a_command(tmp_path: Path) -> None:
    assert read_key(tmp_path, {}, "command:printf %s " + base64.b64encode(MASTER_KEY).decode()) == MASTER_KEY
    for command in ("false", "no-such-program-here", "printf %s-%s secret answer", "'", ""):
        with pytest.raises(Fatal) as raised:
            read_key(tmp_path, {}, f"command:{command}")
        assert raised.value.code == "MM-CFG-SECRET"
        assert "secret-answer" not in str(raised.value)


async def test_backup_from_before_rotation_is_restored(tmp_path: Path) -> None:
    """The backup uses the old key. Later withdrawals are reapplied, and later origin IDs stay valid."""
    systems = await populate(tmp_path)
    async with memory_env(tmp_path, systems=systems) as env:
        before = await env.database.read(lambda tx: snapshot(tx, env.context.cipher))
        await env.database.backup(tmp_path / "copy.db")
        await operate(make_app(env, tmp_path), "key.rotate", {})
        await env.database.write(lambda tx: close_link(tx, env.context, before["links"][1].id, "officer"))
        origin_id = env.context.cipher.origin_id(3, 1)
    state = SimpleNamespace(
        on_server=False, path=tmp_path / "state.db", key=read_master_key(tmp_path), people="medmost.people"
    )
    system_settings = SimpleNamespace(
        gosuslugi=SimpleNamespace(system="", channels={}), emias=SimpleNamespace(system="")
    )
    config: Any = SimpleNamespace(
        state=state,
        folder=tmp_path,
        systems=system_settings,
        stage=lambda _: "full",
        references={"state.key": "file:medmost.key"},
    )
    assert restore_state(config, tmp_path / "copy.db").revoked == 1
    async with memory_env(tmp_path, systems=systems, master=read_master_key(tmp_path)) as env:
        after = await env.database.read(lambda tx: snapshot(tx, env.context.cipher))
        assert [link.state for link in after["links"]] == ["active", "revoked"]
        assert (after["people"], after["conflicts"], after["journal"]) == (
            before["people"],
            before["conflicts"],
            [],
        )
        assert env.context.cipher.parse_origin_id(origin_id) == (3, 1)
        assert await env.database.read(key_ring.master_key_names) == [
            LocalKey(read_master_key(tmp_path)).name
        ]


async def test_file_copy_of_a_running_database_is_restored_completely(tmp_path: Path) -> None:
    """The latest commits are in the write-ahead log, which is copied alongside the database file."""
    systems = await populate(tmp_path)
    async with memory_env(tmp_path, systems=systems) as env:
        second = (await env.database.read(lambda tx: snapshot(tx, env.context.cipher)))["links"][1].id
        await env.database.write(lambda tx: close_link(tx, env.context, second, "officer"))
        (tmp_path / "copies").mkdir()
        for name in ("state.db", "state.db-wal"):
            shutil.copyfile(tmp_path / name, tmp_path / "copies" / name)
    (tmp_path / "state.db").unlink()
    state = SimpleNamespace(
        on_server=False, path=tmp_path / "state.db", key=MASTER_KEY, people="medmost.people"
    )
    system_settings = SimpleNamespace(
        gosuslugi=SimpleNamespace(system="", channels={}), emias=SimpleNamespace(system="")
    )
    config: Any = SimpleNamespace(
        state=state, folder=tmp_path, systems=system_settings, stage=lambda _: "full", references={}
    )
    restore_state(config, tmp_path / "copies" / "state.db")
    async with memory_env(tmp_path, systems=systems) as env:
        after = await env.database.read(lambda tx: snapshot(tx, env.context.cipher))
        assert [link.state for link in after["links"]] == ["active", "revoked"]


async def test_keys_load_while_the_master_key_is_replaced(tmp_path: Path) -> None:
    """A rotation replaces the master key from another thread, after the row of the old one was selected."""
    async with memory_env(tmp_path) as env:
        cipher = Cipher(MASTER_KEY)
        new = LocalKey(b"n" * 32)
        await env.database.write(lambda tx: key_ring.write(tx, cipher.keys, [cipher.master_key, new], 0.0))
        version = cipher.version

        def execute(tx, query, *parameters):
            if query.startswith("SELECT body FROM key_ring"):
                cipher.master_key = new
            return tx.execute(query, *parameters)

        await env.database.read(
            lambda tx: key_ring.refresh_keys(SimpleNamespace(execute=partial(execute, tx)), cipher)
        )
        assert cipher.master_key is new
        assert cipher.version > version
