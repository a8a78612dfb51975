"""Tests that an erased patient's data cannot be decrypted with any remaining key, even in backups."""

import base64
import shutil
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.crypto.cipher import Cipher
from medmost.dispatch import operate
from medmost.domain.errors import Fatal
from medmost.domain.pair import Pair
from medmost.domain.record import BOTH, Side
from medmost.features.administration.database.restore import restore_state
from medmost.features.administration.erasure.cli import show
from medmost.features.administration.erasure.schemas import ErasedPerson
from medmost.features.administration.keys import rotation
from medmost.features.administration.keys.rotation import RotationAuthor
from medmost.features.reconciliation.audit.compare import audit
from medmost.mapping.formats import LENSES
from medmost.store import erasure
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.database import Database
from medmost.store.history import journal
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.store.schema.tables import metadata
from support.console.conflicts import listed_conflicts
from support.decrypted_state import decrypted_bodies, traces_after_erasure
from support.memory.app import MASTER_KEY, MemoryEnv, mappings, memory_env
from support.memory.erasure import ANNA, BORIS, NAMES, RENUMBERED, SNILS, policy, populate_patients, result
from support.stored_links import all_links

pytestmark = pytest.mark.slow

OPERATOR = "ГБУЗ «Поликлиника 1», Москва, Лесная 5"


def make_app(env: MemoryEnv, folder: Path) -> Any:
    """Return the parts of an `App` that the erasure operation uses."""
    config = SimpleNamespace(
        environment=SimpleNamespace(name="test"),
        legal=SimpleNamespace(operator=OPERATOR),
        folder=folder,
    )
    return SimpleNamespace(context=env.context, database=env.database, config=config)


async def change_keys(env: MemoryEnv) -> float:
    """Rotate all data keys and return the time of the rotation."""
    cipher = env.context.cipher
    author = RotationAuthor("officer", "main", env.context.clock.now())
    await env.database.write(
        lambda tx: rotation.start_rotation(tx, cipher, mappings(), [cipher.master_key], author)
    )
    kid = await env.database.read(lambda _: cipher.kid)
    await rotation.convert_all_indexes(env.database, cipher, lambda _: None, rests=lambda: False)
    await rotation.reencrypt_all(env.database, cipher, lambda *_: None, rests=lambda: False)
    assert await env.database.write(lambda tx: rotation.end(tx, cipher, kid, [cipher.master_key], author))
    return author.at


def renumber(env: MemoryEnv) -> str:
    """Change the number of Anna's policy in EMIAS and return the policy's ref."""
    (ref,) = [
        candidate
        for candidate in env.emias.refs("policy")
        if NAMES[ANNA] in str(env.emias.doc("policy", candidate))
    ]
    env.emias.edit("policy", ref, **policy(Side.EMIAS, ANNA, policy_number=RENUMBERED))
    return ref


async def erase(env: MemoryEnv, certificate: Path) -> dict[str, Any]:
    request = {"policy": ANNA, "file": str(certificate), "reason": "Отзыв согласия", "actor": "officer"}
    code, result = await operate(make_app(env, certificate.parent), "person.erase", request)
    assert code == 0
    return dict(result)


def readable_patients(path: Path, people: Path, master: bytes = MASTER_KEY) -> set[str]:
    """Return the patient names that these keys can decrypt in a copy of the database."""
    text = path.read_bytes() + decrypted_bodies(path, people, master)
    encodings = {
        number: (name.encode(), ascii(name)[1:-1].encode(), number.encode()) for number, name in NAMES.items()
    }
    return {
        NAMES[number]
        for number, spellings in encodings.items()
        if any(fragment in text for fragment in spellings)
    }


def restore(folder: Path, copy: str) -> None:
    state = SimpleNamespace(
        on_server=False, path=folder / "state.db", key=MASTER_KEY, people="medmost.people"
    )
    systems = SimpleNamespace(
        gosuslugi=SimpleNamespace(system="", channels={}), emias=SimpleNamespace(system="")
    )
    config: Any = SimpleNamespace(
        state=state, folder=folder, systems=systems, stage=lambda _: "full", references={}
    )
    restore_state(config, folder / copy)


RETAINED_TABLES = {"journal_pair", "booking", "comparison"}
"""Tables that retain the history of an erased patient's records, but none of their contents."""


def patient_pair_ids(tx: Any, cipher: Cipher, number: str) -> list[int]:
    query = "SELECT id FROM pair WHERE patient_index = ?"
    return [id_ for (id_,) in tx.execute(query, (links.patient_index(cipher, number),))]


def tables_with(tx: Any, pairs: list[int]) -> set[str]:
    """Return the tables that have a row for any of these pairs, including tables added in the future."""
    assert pairs
    tables = [table.name for table in metadata.sorted_tables if "pair" in table.columns]
    return {
        name
        for name in tables
        for pair in pairs
        if tx.execute(f"SELECT 1 FROM {name} WHERE pair = ?", (pair,)).fetchone()  # noqa: S608  # schema names
    }


async def test_erased_patient_is_in_no_database_or_backup(tmp_path: Path) -> None:
    copy = tmp_path / "copy.db"
    certificate = tmp_path / "act.txt"
    async with memory_env(tmp_path, patient_keys=True) as env:
        await populate_patients(env)
        assert len(await env.database.read(lambda tx: listed_conflicts(tx, env.context.cipher))) == 2
        await env.database.backup(copy)
        shutil.copy(tmp_path / "medmost.people", tmp_path / "former.people")
        pairs = await env.database.read(lambda tx: patient_pair_ids(tx, env.context.cipher, ANNA))
        env.context.pending_pairs.store(PairRow(Pair(id=id_, kind="policy"), behind="E") for id_ in pairs)
        result = await erase(env, certificate)
        assert result["destroy_copies_before"] is None
        assert env.context.pending_pairs.pop(pairs) == {}
        assert LENSES["name"].quick.__self__ == {}, "names are remembered that were read"
        assert await env.database.read(lambda tx: tables_with(tx, pairs)) <= RETAINED_TABLES
        assert await env.database.read(lambda tx: journal.verify(tx, env.context.cipher)) == []
        assert len(await env.database.read(lambda tx: listed_conflicts(tx, env.context.cipher))) == 1
        (env.systems[Side.EMIAS]).edit("result", env.emias.refs("result")[1], conclusion="новое")
        await env.synchronize()  # Boris's records are still synchronized
        assert "новое" in str([env.gosuslugi.doc("result", ref) for ref in env.gosuslugi.refs("result")])
    key_file = tmp_path / "medmost.people"
    # The search works with the previous keys.
    assert readable_patients(copy, tmp_path / "former.people") == set(NAMES.values())
    assert readable_patients(copy, key_file) == {NAMES[BORIS]}
    assert readable_patients(tmp_path / "state.db", key_file) == {NAMES[BORIS]}
    text = certificate.read_text()
    assert all(
        fragment in text
        for fragment in (
            NAMES[ANNA],
            ANNA,
            "Отзыв согласия",
            OPERATOR,
            "person.erase",
            result["id"],
            "officer",
        )
    )
    assert NAMES[BORIS] not in text
    assert certificate.stat().st_mode & 0o777 == 0o600
    assert [file.read_text(encoding="utf-8") for file in (tmp_path / "acts").iterdir()] == [text]


async def test_old_backups_do_not_restore_an_erased_patient(tmp_path: Path) -> None:
    """Restoring a backup of the database or of the key file does not restore an erased patient."""
    async with memory_env(tmp_path, patient_keys=True) as env:
        await populate_patients(env)
        await env.database.backup(tmp_path / "copy.db")
        shutil.copy(tmp_path / "medmost.people", tmp_path / "former.people")
        await erase(env, tmp_path / "act.txt")
        systems = env.systems
    shutil.copy(tmp_path / "former.people", tmp_path / "medmost.people")
    async with memory_env(tmp_path, patient_keys=True, systems=systems) as env:
        await env.database.read(lambda tx: tx.execute("SELECT 1").fetchone())
    assert readable_patients(tmp_path / "copy.db", tmp_path / "medmost.people") == {NAMES[BORIS]}
    restore(tmp_path, "copy.db")
    async with memory_env(tmp_path, patient_keys=True, systems=systems) as env:
        (link,) = await env.database.read(lambda tx: all_links(tx, env.context.cipher))
        assert link.policy_number == BORIS
    assert readable_patients(tmp_path / "state.db", tmp_path / "medmost.people") == {NAMES[BORIS]}
    async with memory_env(tmp_path, patient_keys=True, systems=systems) as env:
        await env.synchronize()
        assert (await env.states("policy"), await env.states("result")) == ({"conflict": 1}, {"level": 1})
        renumber(env)
        await env.synchronize()
        assert await env.states("policy") == {"conflict": 1}


async def test_erased_patient_can_be_linked_again(tmp_path: Path) -> None:
    async with memory_env(tmp_path, patient_keys=True) as env:
        await populate_patients(env)
        await env.database.backup(tmp_path / "copy.db")
        await erase(env, tmp_path / "act.txt")
        with pytest.raises(Fatal) as exc_info:
            await erase(env, tmp_path / "act.txt")
        assert exc_info.value.code == "MM-ERASE-NOBODY"
        await env.link(ANNA)
        await env.synchronize()  # the systems have not changed since the erasure
        assert (await env.states("result"))["level"] == 2
    assert readable_patients(tmp_path / "state.db", tmp_path / "medmost.people") == set(NAMES.values())
    assert readable_patients(tmp_path / "copy.db", tmp_path / "medmost.people") == {NAMES[BORIS]}


@pytest.mark.parametrize("listed", [True, False], ids=["erased by this release", "by an earlier release"])
async def test_relinking_reads_only_the_records_of_that_patient(tmp_path: Path, listed: bool) -> None:
    async with memory_env(tmp_path, patient_keys=True) as env:
        await populate_patients(env)
        await erase(env, tmp_path / "act.txt")
        skipped = env.emias.put("result", result(ANNA) | {"documentId": "another"})
        await env.synchronize()
        stored = await env.database.read(lambda tx: tx.execute("SELECT * FROM erased_record").fetchall())
        assert stored
        assert not any(skipped.encode() in body for _, body in stored)
        if not listed:
            await env.database.write(lambda tx: tx.execute("DELETE FROM erased_record"))
        await env.link(ANNA)
        polled = await env.engine.poll_once()
        assert (sum(cycle.read for cycle in polled.values()) == 0) is listed
        await env.synchronize()
        assert await env.states("result") == {"level": 3}
        assert len(env.gosuslugi.refs("result")) == 3
        assert await env.database.read(lambda tx: tx.execute("SELECT * FROM pending_read").fetchall()) == []


@pytest.mark.parametrize(
    "backend", ["a file with patients' keys", "a file", pytest.param("a server", id="postgresql")]
)
async def test_erased_patient_is_not_ingested_again(
    tmp_path: Path, backend: str, request: pytest.FixtureRequest
) -> None:
    """Updates, new records and a new policy number are all ignored, and an audit reports no findings."""
    people = "keys" in backend
    url = request.getfixturevalue("fresh_postgresql")() if "server" in backend else ""

    async def database() -> Database | None:
        return await PostgresqlDatabase(url).open() if url else None

    async with memory_env(tmp_path, patient_keys=people, database=await database()) as here:
        await populate_patients(here)
        await erase(here, tmp_path / "act.txt")
        before = await here.states("policy"), await here.states("result")
        for side in BOTH:
            for kind in ("policy", "result"):
                for ref in here.systems[side].refs(kind):
                    here.systems[side].edit(kind, ref)
        here.emias.put("result", result(ANNA) | {"documentId": "another"})
        await here.synchronize()
        assert (await here.states("policy"), await here.states("result")) == before
        ref = renumber(here)
        await here.synchronize()
        here.emias.put("result", result(ANNA) | {"documentId": "third", "policyNumber": RENUMBERED})
        await here.synchronize()
        assert (await here.states("policy"), await here.states("result")) == before
        kinds = ["policy", "result"]
        report = await audit(here.context, here.database, here.systems, kinds, lambda *_: None, pauses=(0,))
        assert report.findings == []
        systems = here.systems
    async with memory_env(tmp_path, patient_keys=people, systems=systems, database=await database()) as here:
        await change_keys(here)  # the erasure also survives a key rotation and a restart
        here.emias.edit("policy", ref)
        await here.synchronize()
        assert await here.states("policy") == before[0]
        await here.link(RENUMBERED)
        await here.synchronize()
        assert await here.states("policy") == before[0] | {"level": 1}
        assert await here.states("result") == {"level": 2}


async def test_backups_that_predate_patient_keys_are_reported(tmp_path: Path) -> None:
    """An older database gets patient keys, and a key rotation re-encrypts all bodies with them."""
    async with memory_env(tmp_path) as env:
        await populate_patients(env)
        await env.database.backup(tmp_path / "old.db")
        systems = env.systems
    async with memory_env(tmp_path, patient_keys=True, systems=systems) as env:
        assert await env.database.read(erasure.since) is None
        changed_at = await change_keys(env)
        await env.database.backup(tmp_path / "copy.db")
        result = await erase(env, tmp_path / "act.txt")
        assert result["destroy_copies_before"] is not None
        assert await env.database.read(erasure.since) == changed_at
    assert readable_patients(tmp_path / "copy.db", tmp_path / "medmost.people") == {NAMES[BORIS]}
    restore(tmp_path, "old.db")
    assert readable_patients(tmp_path / "state.db", tmp_path / "medmost.people") == {NAMES[BORIS]}
    async with memory_env(tmp_path, patient_keys=True, systems=systems) as env:
        assert await env.database.read(erasure.since) is None
    (tmp_path / "medmost.people").unlink()
    with pytest.raises(Fatal) as exc_info:
        async with memory_env(tmp_path, patient_keys=True, systems=systems):
            pass
    assert exc_info.value.code == "MM-KEY-PEOPLE"


async def test_leak_check_finds_a_body_encrypted_without_the_patient_key(
    tmp_path: Path,
) -> None:
    """The check decrypts each copy of the database with every remaining key and reports the erased data."""
    anna = {"policy_number": ANNA, "snils": SNILS[ANNA]}
    (tmp_path / "medmost.key").write_text(base64.b64encode(MASTER_KEY).decode())
    async with memory_env(tmp_path, patient_keys=True) as env:
        await populate_patients(env)
        assert traces_after_erasure(tmp_path, [anna]) == {}

        def plant(tx: Any) -> None:
            cipher = env.context.cipher
            text = f"полис {ANNA}"
            query = "SELECT id, patient_index FROM pair WHERE kind = 'result' AND patient_index != ?"
            pair, patient = tx.execute(query, (links.patient_index(cipher, ANNA),)).fetchone()
            patient_keys = cipher.patient_key_file
            cipher.patient_key_file = None
            body = cipher.encrypt("pair.g", pair, patient, text.encode())
            cipher.patient_key_file = patient_keys
            tx.execute("UPDATE pair SET g_body = ? WHERE id = ?", (body, pair))

        await env.database.write(plant)
    assert traces_after_erasure(tmp_path, [anna]) == {"before": {ANNA}, "after": {ANNA}}


@pytest.mark.parametrize(
    ("changes", "remaining", "listed"),
    [
        ({}, 0, 0),
        ({"last_name": "Замужняя"}, 0, 0),
        ({"first_name": "Близнец"}, 1, 1),
        ({"last_name": "Замужняя", "birth_date": "2001-01-01"}, 1, 1),
        ({"last_name": "Замужняя", "snils": SNILS[BORIS]}, 1, 0),
    ],
)
async def test_erasure_covers_other_policies_without_a_link(
    tmp_path: Path, changes: dict[str, str], remaining: int, listed: int
) -> None:
    async with memory_env(tmp_path) as env:
        env.emias.put("policy", policy(Side.EMIAS, ANNA))
        env.emias.put("policy", policy(Side.EMIAS, ANNA, policy_number=RENUMBERED, **changes))
        await env.synchronize()
        erased = await erase(env, tmp_path / "act.txt")
        assert sum((await env.states("policy")).values()) == remaining
        ids = await env.database.read(lambda tx: [id_ for (id_,) in tx.execute("SELECT id FROM pair")])
        assert erased["remaining_cards"] == ids[:listed]


async def test_erasure_names_a_held_policy_that_it_leaves(tmp_path: Path, capsys) -> None:
    async with memory_env(tmp_path) as env:
        env.emias.put("policy", policy(Side.EMIAS, ANNA))
        env.emias.put("policy", policy(Side.EMIAS, ANNA, policy_number=BORIS))
        env.emias.put("policy", policy(Side.EMIAS, BORIS))
        await env.synchronize()
        erased = ErasedPerson(**await erase(env, tmp_path / "act.txt"))
    (card,) = erased.remaining_cards
    show(erased)
    assert f" {card}." in capsys.readouterr().out


async def test_certificate_is_written_for_a_link_with_a_confirmed_policy(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await populate_patients(env)

        def confirm(tx) -> None:
            cipher = env.context.cipher
            (link,) = links.of_patients(tx, cipher, [links.patient_index(cipher, ANNA)])
            link.confirmed[link.policy_pair] = link.holder
            links.save(tx, cipher, [link])

        await env.database.write(confirm)
        await erase(env, tmp_path / "act.txt")
    assert NAMES[ANNA] in (tmp_path / "act.txt").read_text(encoding="utf-8")
