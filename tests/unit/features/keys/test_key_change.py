"""The key is changed while everything runs, and may be killed at every step of it."""

from __future__ import annotations

import asyncio
import base64
import shutil
from collections.abc import Callable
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
from medmost.domain.record import BOTH, Side
from medmost.features.documents.signing_queue import file_name
from medmost.features.keys import reencrypt, rotation
from medmost.features.keys.key_file import KeyFile
from medmost.features.state.restore import restore_state
from medmost.store import key_ring
from medmost.store.history import journal
from medmost.store.records import links, pairs, patients
from medmost.store.schema.tables import metadata
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.inbound.patient_links import close_link
from support.console.conflicts import listed_conflicts
from support.memory.app import MASTER, Town, mappings, town

ANNA, BORIS, CLARA = "7756410834123459", "7752410895000045", "7748410896000058"
PEOPLE: dict[str, dict[str, Any]] = {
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
    ("pair", "key_index"), ("pair", "patient_index"), ("former_key", "key_index"), ("former_patient",
    "patient_index"),
    ("known_snils", "snils_index"), ("link", "policy_index"), ("link", "account_index"),
    ("comparison", "patient_index"),
)  # fmt: skip


NEITHER = {
    ("checkpoint", "signature"), ("console_session", "digest"), ("cursor", "position"), ("dialogue",
    "session"),
    ("dictionary", "body"), ("journal", "hash"), ("key_ring", "body"), ("key_ring", "kid"),
    ("mapping_version", "rule"),
    ("run", "report"), ("shape", "body"), ("signed_checkpoint", "signature"), ("signed_checkpoint", "stamp"),
}  # fmt: skip
"""Binary columns with nothing that the state's keys have made, or that the change sees to by itself."""


class Killed(BaseException):
    """The process is gone."""


def policy(side: Side, number: str, **changes: Any) -> dict[str, Any]:
    fields = {rule.name: rule.example for rule in mappings()["policy"].rule.fields} | PEOPLE[number] | changes
    return mappings()["policy"].write(side, fields | {"policy_number": number}, None)


def result(number: str, document: str) -> dict[str, Any]:
    fields = {rule.name: rule.example for rule in mappings()["result"].rule.fields}
    return mappings()["result"].write(
        Side.EMIAS, fields | {"policy_number": number, "document_id": document}, None
    )


def key_of(folder: Path) -> bytes:
    return base64.b64decode((folder / "medmost.key").read_text())


def app_of(here: Town, folder: Path, reference: str = "file:medmost.key") -> Any:
    """What the operation asks of an app."""
    config = SimpleNamespace(folder=folder, references={"state.key": reference})
    return SimpleNamespace(
        context=here.context,
        database=here.database,
        engine=here.engine,
        config=config,
        changing_keys=asyncio.Lock(),
    )


async def settle_down(folder: Path) -> dict[Side, Any]:
    """A state with a little of everything in it,
    whose journal has a checkpoint and a beginning of its own.
    """
    (folder / "medmost.key").write_text(base64.b64encode(MASTER).decode())
    (folder / "medmost.key").chmod(0o600)
    async with town(folder) as here:
        refs = {
            number: {side: here.systems[side].put("policy", policy(side, number)) for side in BOTH}
            for number in (ANNA, BORIS)
        }
        await here.settles()
        await here.links(ANNA, BORIS)
        here.emias.put("policy", policy(Side.EMIAS, CLARA))  # she has given no consent
        here.emias.put("result", result(ANNA, "d-1"))
        here.emias.put("result", result(BORIS, "d-2"))
        await here.settles()
        for side, name in zip(BOTH, ("Сойкина", "Грачёва"), strict=True):
            here.systems[side].edit("policy", refs[ANNA][side], **policy(side, ANNA, last_name=name))
        await here.settles()

        def note(tx: Any) -> None:
            journal.checkpoint(tx, here.context.cipher, here.context.clock.now())
            patients.add_previous_numbers(
                tx, [(links.patient_index(here.context.cipher, "7700000000000000"), 1)]
            )

        await here.database.write(note)
        return here.systems


def facts(tx: Any, cipher: Cipher) -> dict[str, Any]:
    """What a state says to whoever has its key."""
    rows = pairs.by_ids(tx, cipher, [row[0] for row in tx.execute("SELECT id FROM pair")])
    of_people = {number: links.patient_index(cipher, number) for number in (ANNA, BORIS, CLARA)}
    return {
        "pairs": {id_: (row.pair, row.state, row.bucket) for id_, row in rows.items()},
        "people": {
            number: pairs.ids_of_patient(tx, one, list(mappings())) for number, one in of_people.items()
        },
        "groups": {number: len(patients.group(tx, one)) for number, one in of_people.items()},
        "keys": pairs.ids_by_keys(tx, "result", [cipher.blind("key result", "d-1")]).popitem()[1],
        "snils": patients.with_snils(tx, cipher, str(PEOPLE[ANNA]["snils"])),
        "links": links.list_all(tx, cipher),
        "accounts": len(links.of_accounts(tx, cipher, [f"oid-{ANNA}"])),
        "conflicts": [(one.gosuslugi, one.emias) for one in listed_conflicts(tx, cipher)],
        "journal": journal.verify(tx, cipher),
    }


def left_under(tx: Any, former: Cipher, present: Cipher) -> list[str]:
    """Bodies and indexes that the former key still opens or finds."""
    left = []
    for table in reencrypt.TABLES:
        for column in table.bodies:
            bodies = tx.execute(f"SELECT {column} FROM {table.table} WHERE {column} IS NOT NULL")  # noqa: S608
            left += [f"{table.table}.{column}" for (body,) in bodies if not present.is_present(body)]
    known = {former.blind("patient", number) for number in (ANNA, BORIS, CLARA)}
    known |= {former.blind("account", f"oid-{number}") for number in (ANNA, BORIS)}
    known |= {former.blind("snils", str(PEOPLE[ANNA]["snils"])), former.blind("key result", "d-1")}
    for table, column in INDEXES:
        rows = tx.execute(f"SELECT {column} FROM {table}")  # noqa: S608
        left += [f"{table}.{column}" for (index,) in rows if index in known]
    return left


def dies_at(step: int, monkeypatch: pytest.MonkeyPatch, here: Town) -> list[str]:
    """Kills before and after each thing that lasts; returns the list in which what was done is named."""
    done: list[str] = []

    def passing(name: str) -> None:
        if len(done) == step:
            raise Killed
        done.append(name)

    def lasting(name: str, act: Callable[..., Any]) -> Callable[..., Any]:
        def run(*given: Any) -> Any:
            passing(f"before {name}")
            made = act(*given)
            passing(f"after {name}")
            return made

        return run

    write = here.database.write

    async def writing(work: Any) -> Any:
        passing("before a transaction")
        made = await write(work)
        passing("after a transaction")
        return made

    here.database.write = writing  # type: ignore[method-assign]
    for name in ("prepare", "replace"):
        monkeypatch.setattr(KeyFile, name, lasting(name, getattr(KeyFile, name)))
    monkeypatch.setattr("medmost.features.keys.key_file.os.link", lasting("link", __import__("os").link))
    return done


async def test_rotation_survives_a_kill_at_every_step(tmp_path: Path) -> None:
    first = tmp_path / "first"
    first.mkdir()
    systems = await settle_down(first)
    async with town(first, systems=systems) as here:
        before = await here.database.read(lambda tx: facts(tx, here.context.cipher))
    assert before["conflicts"]
    assert before["journal"] == []
    for step in range(1000):
        folder = tmp_path / str(step)
        shutil.copytree(first, folder)
        ended = False
        async with town(folder, systems=systems) as here:
            with pytest.MonkeyPatch.context() as monkeypatch:
                done = dies_at(step, monkeypatch, here)
                try:
                    await operate(app_of(here, folder), "key.rotate", {})
                    ended = True
                except Killed:
                    pass
        async with town(folder, systems=systems, master=key_of(folder)) as here:
            assert await here.database.read(lambda tx: facts(tx, here.context.cipher)) == before, done
            assert here.context.cipher.marked(Cipher(MASTER).mark(1, 1)) == (1, 1)
            if not ended:
                assert (await operate(app_of(here, folder), "key.rotate", {}))[1]["done"], done
            await here.settles()
            assert await here.database.read(lambda tx: facts(tx, here.context.cipher)) == before, done
            left = await here.database.read(lambda tx: left_under(tx, Cipher(MASTER), here.context.cipher))
            assert left == [], done
            assert await here.database.read(key_ring.openers) == [LocalKey(key_of(folder)).name], done
        assert key_of(folder) != MASTER
        with pytest.raises(Fatal) as refused:
            async with town(folder):
                pass
        assert refused.value.code == "MM-KEY-OTHER"
        if ended:
            assert len(done) > 20
            return


def test_every_body_and_index_is_known_to_the_change() -> None:
    """A new table with either has to be named in `sealed_bodies` or `key_change`."""
    known = {(of.table, column) for of in reencrypt.TABLES for column in of.bodies}
    known |= {(table, column) for table, columns in rotation.BY_ID for column in columns}
    known |= {(table, column) for table, column, _ in rotation.BY_INDEX}
    binary = {
        (table.name, column.name)
        for table in metadata.tables.values()
        for column in table.columns
        if isinstance(column.type, LargeBinary)
    }
    assert known <= binary
    assert binary - known == NEITHER


async def test_names_of_documents_stay(tmp_path: Path) -> None:
    """They are registered outside, and a doctor signs each of them once."""
    systems = await settle_down(tmp_path)
    async with town(tmp_path, systems=systems) as here:

        def name() -> str:
            return file_name(here.context, 7, 1, b"file")

        before = name()
        for _ in range(2):
            await operate(app_of(here, tmp_path), "key.rotate", {})
            await here.database.read(lambda _: None)
            assert name() == before


async def test_a_page_that_was_read_before_the_change_finds_its_pairs(tmp_path: Path) -> None:
    systems = await settle_down(tmp_path)
    async with town(tmp_path, systems=systems) as here:
        pages = [page async for page in here.emias.everything("result")]
        seen = [here.context.map_observation(one) for page in pages for one in page.observations]
        await operate(app_of(here, tmp_path), "key.rotate", {})
        learned = await here.database.write(
            lambda tx: ingest_mapped(tx, here.context, seen, act="poll.everything")
        )
        assert learned.number == 0
        assert await here.states("result") == {"level": 2}


async def test_the_next_key_may_lie_elsewhere(tmp_path: Path) -> None:
    """Until the settings name it, the former one opens the state, too."""
    systems = await settle_down(tmp_path)
    next_key = bytes(range(32, 64))
    reference = "command:printf %s " + base64.b64encode(next_key).decode()
    async with town(tmp_path, systems=systems) as here:
        before = await here.database.read(lambda tx: facts(tx, here.context.cipher))
        told = (await operate(app_of(here, tmp_path), "key.rotate", {"to": reference}))[1]
        assert (told["done"], told["set"], told["former_key"]) == (True, reference, None)
        with pytest.raises(Fatal) as refused:
            await operate(app_of(here, tmp_path, "env:KEY"), "key.rotate", {})
        assert refused.value.code == "MM-KEY-FILE"
        with pytest.raises(Fatal) as refused:
            await operate(app_of(here, tmp_path), "key.rotate", {"to": "file:medmost.key"})
        assert refused.value.code == "MM-KEY-SAME"
    for master, openers in ((MASTER, 2), (next_key, 1)):
        async with town(tmp_path, systems=systems, master=master) as here:
            assert await here.database.read(lambda tx: facts(tx, here.context.cipher)) == before
            await here.database.write(lambda tx: key_ring.settle(tx, here.context.cipher))
            assert len(await here.database.read(key_ring.openers)) == openers
    with pytest.raises(Fatal, match="another key"):
        async with town(tmp_path, systems=systems):
            pass


async def test_a_second_change_leaves_both_former_ones_behind(tmp_path: Path) -> None:
    systems = await settle_down(tmp_path)
    marks = []
    async with town(tmp_path, systems=systems) as here:
        before = await here.database.read(lambda tx: facts(tx, here.context.cipher))
        for _ in range(2):
            marks.append(here.context.cipher.mark(1, 1))
            former = here.context.cipher.with_keys(here.context.cipher.keys)
            await operate(app_of(here, tmp_path), "key.rotate", {})
            assert await here.database.read(lambda tx: facts(tx, here.context.cipher)) == before
            assert (
                await here.database.read(
                    lambda tx, former=former: left_under(tx, former, here.context.cipher)
                )
                == []
            )
        assert [here.context.cipher.marked(mark) for mark in marks] == [(1, 1), (1, 1)]
        # a former key makes nothing new
        assert here.context.cipher.marked(Cipher(MASTER).mark(10**9, 1)) is None
        forged = Cipher(MASTER).sign(b"heads")
        assert not here.context.cipher.signed(b"heads", forged, here.context.clock.now() + 60)


async def test_records_travel_while_the_keys_change(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reencrypt, "PAGE", 1)  # a small state has as many steps as a large one
    systems = await settle_down(tmp_path)
    async with town(tmp_path, systems=systems) as here:
        here.engine.running = True
        change = asyncio.create_task(operate(app_of(here, tmp_path), "key.rotate", {}))
        travelled = 0
        while not change.done():
            text = f"conclusion {travelled}"
            here.emias.edit("result", here.emias.refs("result")[0], conclusion=text)
            await here.settles()
            assert text in str([here.gosuslugi.doc("result", ref) for ref in here.gosuslugi.refs("result")])
            travelled += 1
        assert change.result()[1]["done"]
        assert travelled > 1  # the first may have gone before the change began
        left = await here.database.read(lambda tx: left_under(tx, Cipher(MASTER), here.context.cipher))
        assert left == []


async def test_a_change_leaves_time_to_others(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """To the engine of its own process, and to all who share the state's server."""
    told, seal_all_anew = list[bool](), rotation.seal_all_anew

    async def sealing(*given: Any, rests: Callable[[], bool]) -> int:
        told.append(rests())
        return await seal_all_anew(*given, rests=lambda: False)

    monkeypatch.setattr(rotation, "seal_all_anew", sealing)
    systems = await settle_down(tmp_path)
    async with town(tmp_path, systems=systems) as here:
        for here.engine.running, here.database.shared in ((False, False), (True, False), (False, True)):
            await operate(app_of(here, tmp_path), "key.rotate", {})
    assert told == [False, True, True]


async def test_a_command_gives_the_key(tmp_path: Path) -> None:
    assert read_key(tmp_path, {}, "command:printf %s " + base64.b64encode(MASTER).decode()) == MASTER
    for wrong in ("false", "no-such-program-here", "printf %s-%s secret answer", "'", ""):
        with pytest.raises(Fatal) as refused:
            read_key(tmp_path, {}, f"command:{wrong}")
        assert refused.value.code == "MM-CFG-SECRET"
        assert "secret-answer" not in str(refused.value)


async def test_a_copy_from_before_the_change_comes_back(tmp_path: Path) -> None:
    """It opens with the former key, and knows what was withdrawn and what was marked since."""
    systems = await settle_down(tmp_path)
    async with town(tmp_path, systems=systems) as here:
        before = await here.database.read(lambda tx: facts(tx, here.context.cipher))
        await here.database.backup(tmp_path / "copy.db")
        await operate(app_of(here, tmp_path), "key.rotate", {})
        await here.database.write(lambda tx: close_link(tx, here.context, before["links"][1].id, "officer"))
        mark = here.context.cipher.mark(3, 1)
    state = SimpleNamespace(
        on_server=False, path=tmp_path / "state.db", key=key_of(tmp_path), people="medmost.people"
    )
    ends = SimpleNamespace(gosuslugi=SimpleNamespace(system=""), emias=SimpleNamespace(system=""))
    config: Any = SimpleNamespace(
        state=state, folder=tmp_path, systems=ends, references={"state.key": "file:medmost.key"}
    )
    assert restore_state(config, tmp_path / "copy.db").revoked == 1
    async with town(tmp_path, systems=systems, master=key_of(tmp_path)) as here:
        after = await here.database.read(lambda tx: facts(tx, here.context.cipher))
        assert [one.state for one in after["links"]] == ["active", "revoked"]
        assert (after["people"], after["conflicts"], after["journal"]) == (
            before["people"],
            before["conflicts"],
            [],
        )
        assert here.context.cipher.marked(mark) == (3, 1)
        assert await here.database.read(key_ring.openers) == [LocalKey(key_of(tmp_path)).name]


async def test_a_copy_of_the_files_of_a_running_medmost_comes_back_whole(tmp_path: Path) -> None:
    """Its newest entries lie in the write-ahead log, which a copied folder has beside the state."""
    systems = await settle_down(tmp_path)
    async with town(tmp_path, systems=systems) as here:
        second = (await here.database.read(lambda tx: facts(tx, here.context.cipher)))["links"][1].id
        await here.database.write(lambda tx: close_link(tx, here.context, second, "officer"))
        (tmp_path / "copies").mkdir()
        for name in ("state.db", "state.db-wal"):
            shutil.copyfile(tmp_path / name, tmp_path / "copies" / name)
    (tmp_path / "state.db").unlink()
    state = SimpleNamespace(on_server=False, path=tmp_path / "state.db", key=MASTER, people="medmost.people")
    ends = SimpleNamespace(gosuslugi=SimpleNamespace(system=""), emias=SimpleNamespace(system=""))
    config: Any = SimpleNamespace(state=state, folder=tmp_path, systems=ends, references={})
    restore_state(config, tmp_path / "copies" / "state.db")
    async with town(tmp_path, systems=systems) as here:
        after = await here.database.read(lambda tx: facts(tx, here.context.cipher))
        assert [one.state for one in after["links"]] == ["active", "revoked"]
