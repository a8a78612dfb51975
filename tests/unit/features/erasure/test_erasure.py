"""Tests that an erased patient's data cannot be decrypted with any remaining key, even in backups."""

from __future__ import annotations

import base64
import shutil
from hashlib import sha256
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from medmost.crypto.cipher import Cipher
from medmost.crypto.patient_key_file import PatientKeyFile
from medmost.crypto.patient_keys import PatientKeys, key_path_of
from medmost.dispatch import operate
from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH, Pair, Side
from medmost.features.keys import rotation
from medmost.features.keys.rotation import RotationAuthor
from medmost.features.runs.audit.compare import audit
from medmost.features.state.restore import restore_state
from medmost.mapping.formats import LENSES
from medmost.store import erasure
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.controls import bulk_proposals
from medmost.store.controls.bulk_proposals import Bulk
from medmost.store.database import Database
from medmost.store.history import journal
from medmost.store.records import links
from medmost.store.records.pairs import PairRow
from medmost.store.schema.tables import metadata
from support.console.conflicts import listed_conflicts
from support.decrypted_state import left_of_erased, opened_bodies
from support.memory.app import MASTER, Town, mappings, town

ANNA, BORIS, RENUMBERED = "7756410834123459", "7752410895000045", "7754240826000015"
OPERATOR = "ГБУЗ «Поликлиника 1», Москва, Лесная 5"
NAMES = {ANNA: "Журавушкина", BORIS: "Чайкин"}
SNILS = {ANNA: "11223344595", BORIS: "08765430300"}


# The key hierarchy.
@given(st.lists(st.binary(min_size=16, max_size=16), min_size=2, max_size=6, unique=True))
def test_a_key_goes_alone(names: list[bytes]) -> None:
    whole = PatientKeys.fresh()
    gone, *others = people = [sha256(name).digest()[:16] for name in names]
    left = whole.without([key_path_of(gone, 0)])
    assert left.key(gone, 0) is None
    assert [left.key(one, 0) for one in others] == [whole.key(one, 0) for one in others]
    assert (left.current_generation(gone), left.key(gone, 1)) == (1, whole.key(gone, 1))
    assert whole.key(gone, 0) not in left.branches.values()
    assert left.without([key_path_of(gone, 0)]) is left
    assert len({whole.key(one, life) for one in people for life in (0, 1)}) == 2 * len(people)


def test_the_file_keeps_nothing_of_a_destroyed_key(tmp_path: Path) -> None:
    file = PatientKeyFile.create(tmp_path / "people")
    (tmp_path / "linked").hardlink_to(tmp_path / "people")  # a link to the previous contents of the file
    anna, boris = b"anna" * 4, b"boris" * 4
    file.destroy([key_path_of(anna, 0)])
    again = PatientKeyFile.read(tmp_path / "people")
    assert again is not None
    assert (again.keys.key(anna, 0), again.keys.key(boris, 0)) == (None, file.keys.key(boris, 0))
    assert set((tmp_path / "linked").read_bytes()) == {0}
    assert (tmp_path / "people").stat().st_mode & 0o777 == 0o600
    for damaged in (b"else", b"\x82\xa4name\xa2\xff\xfe"):
        (tmp_path / "people").write_bytes(damaged)
        with pytest.raises(Fatal, match="damaged"):
            PatientKeyFile.read(tmp_path / "people")


# Erasure from a complete database.
def policy(side: Side, number: str, **changes: Any) -> dict[str, Any]:
    own = {"policy_number": number, "last_name": NAMES[number], "snils": SNILS[number]}
    fields = {rule.name: rule.example for rule in mappings()["policy"].rule.fields} | own | changes
    return mappings()["policy"].write(side, fields, None)


def result(number: str) -> dict[str, Any]:
    fields = {rule.name: rule.example for rule in mappings()["result"].rule.fields}
    fields |= {
        "policy_number": number,
        "document_id": f"d-{number}",
        "conclusion": f"Диагноз {NAMES[number]}",
    }
    return mappings()["result"].write(Side.EMIAS, fields, None)


def app_of(here: Town, folder: Path) -> Any:
    """Return the parts of an `App` that the erasure operation uses."""
    config = SimpleNamespace(
        environment=SimpleNamespace(name="test"),
        legal=SimpleNamespace(operator=OPERATOR),
        folder=folder,
    )
    return SimpleNamespace(context=here.context, database=here.database, config=config)


async def change_keys(here: Town) -> float:
    """Rotate all data keys and return the time of the rotation."""
    cipher, by = here.context.cipher, RotationAuthor("officer", "main", here.context.clock.now())
    await here.database.write(
        lambda tx: rotation.start_rotation(tx, cipher, mappings(), [cipher.outside], by)
    )
    kid = await here.database.read(lambda _: cipher.kid)
    await rotation.convert_all_indexes(here.database, cipher, lambda _: None, rests=lambda: False)
    await rotation.reencrypt_all(here.database, cipher, lambda *_: None, rests=lambda: False)
    assert await here.database.write(lambda tx: rotation.end(tx, cipher, kid, [cipher.outside], by))
    return by.at


def renumber(here: Town) -> str:
    """Change the number of Anna's policy in EMIAS and return the policy's ref."""
    (ref,) = [one for one in here.emias.refs("policy") if NAMES[ANNA] in str(here.emias.doc("policy", one))]
    here.emias.edit("policy", ref, **policy(Side.EMIAS, ANNA, policy_number=RENUMBERED))
    return ref


async def settle_down(here: Town) -> None:
    """Link both patients and create a policy, a result and a conflict for each."""
    for number in (ANNA, BORIS):
        refs = {side: here.systems[side].put("policy", policy(side, number)) for side in BOTH}
        await here.settles()
        await here.links(number)
        here.emias.put("result", result(number))
        await here.settles()
        for side in BOTH:
            here.systems[side].edit(
                "policy", refs[side], **policy(side, number, patronymic=f"{NAMES[number]}-{side}")
            )
    await here.settles()

    def propose(tx: Any) -> None:
        """Propose a bulk action whose reason contains one patient's name."""
        ids = [row[0] for row in tx.execute("SELECT id FROM pair WHERE kind = 'result'")]
        how = {"reason": f"Так просит {NAMES[ANNA]}"}
        one = Bulk(
            act="pairs.release", number=2, proposed_by="o", proposed_at=1.0, items=ids, how=how, sums={}
        )
        bulk_proposals.propose(tx, here.context.cipher, one)

    await here.database.write(propose)


async def erase(here: Town, act: Path) -> dict[str, Any]:
    asked = {"policy": ANNA, "file": str(act), "reason": "Отзыв согласия", "actor": "officer"}
    code, told = await operate(app_of(here, act.parent), "person.erase", asked)
    assert code == 0
    return dict(told)


def shown(path: Path, people: Path, master: bytes = MASTER) -> set[str]:
    """Return the patient names that these keys can decrypt in a copy of the database."""
    text = path.read_bytes() + opened_bodies(path, people, master)
    spelt = {
        number: (name.encode(), ascii(name)[1:-1].encode(), number.encode()) for number, name in NAMES.items()
    }
    return {NAMES[number] for number, words in spelt.items() if any(word in text for word in words)}


def restore(folder: Path, copy: str) -> None:
    state = SimpleNamespace(on_server=False, path=folder / "state.db", key=MASTER, people="medmost.people")
    ends = SimpleNamespace(gosuslugi=SimpleNamespace(system=""), emias=SimpleNamespace(system=""))
    config: Any = SimpleNamespace(state=state, folder=folder, systems=ends, references={})
    restore_state(config, folder / copy)


KEPT = {"journal_pair", "booking", "comparison"}
"""Tables that retain the history of an erased patient's records, but none of their contents."""


def pairs_of(tx: Any, cipher: Cipher, number: str) -> list[int]:
    query = "SELECT id FROM pair WHERE patient_index = ?"
    return [id_ for (id_,) in tx.execute(query, (links.patient_index(cipher, number),))]


def tables_with(tx: Any, pairs: list[int]) -> set[str]:
    """Return the tables that have a row for any of these pairs, including tables added in the future."""
    assert pairs
    named = [table.name for table in metadata.sorted_tables if "pair" in table.columns]
    return {
        name
        for name in named
        for pair in pairs
        if tx.execute(f"SELECT 1 FROM {name} WHERE pair = ?", (pair,)).fetchone()  # noqa: S608  # schema names
    }


async def test_an_erased_person_is_found_nowhere(tmp_path: Path) -> None:
    copy, act = tmp_path / "copy.db", tmp_path / "act.txt"
    async with town(tmp_path, people=True) as here:
        await settle_down(here)
        assert len(await here.database.read(lambda tx: listed_conflicts(tx, here.context.cipher))) == 2
        await here.database.backup(copy)
        shutil.copy(tmp_path / "medmost.people", tmp_path / "former.people")
        pairs = await here.database.read(lambda tx: pairs_of(tx, here.context.cipher, ANNA))
        here.context.behind.keep(PairRow(Pair(id=id_, kind="policy"), behind="E") for id_ in pairs)
        told = await erase(here, act)
        assert told["destroy_copies_before"] is None
        assert here.context.behind.take(pairs) == {}
        assert LENSES["name"].quick.__self__ == {}, "names are remembered that were read"
        assert await here.database.read(lambda tx: tables_with(tx, pairs)) <= KEPT
        assert await here.database.read(lambda tx: journal.verify(tx, here.context.cipher)) == []
        assert len(await here.database.read(lambda tx: listed_conflicts(tx, here.context.cipher))) == 1
        (here.systems[Side.EMIAS]).edit("result", here.emias.refs("result")[1], conclusion="новое")
        await here.settles()  # Boris's records are still synchronized
        assert "новое" in str([here.gosuslugi.doc("result", ref) for ref in here.gosuslugi.refs("result")])
    people = tmp_path / "medmost.people"
    # The search works with the previous keys.
    assert shown(copy, tmp_path / "former.people") == set(NAMES.values())
    assert shown(copy, people) == {NAMES[BORIS]}
    assert shown(tmp_path / "state.db", people) == {NAMES[BORIS]}
    text = act.read_text()
    assert all(
        word in text
        for word in (NAMES[ANNA], ANNA, "Отзыв согласия", OPERATOR, "person.erase", told["id"], "officer")
    )
    assert NAMES[BORIS] not in text
    assert act.stat().st_mode & 0o777 == 0o600


async def test_copies_from_before_bring_nobody_back(tmp_path: Path) -> None:
    """Restoring a backup of the database or of the key file does not restore an erased patient."""
    async with town(tmp_path, people=True) as here:
        await settle_down(here)
        await here.database.backup(tmp_path / "copy.db")
        shutil.copy(tmp_path / "medmost.people", tmp_path / "former.people")
        await erase(here, tmp_path / "act.txt")
        systems = here.systems
    shutil.copy(tmp_path / "former.people", tmp_path / "medmost.people")
    async with town(tmp_path, people=True, systems=systems) as here:
        await here.database.read(lambda tx: tx.execute("SELECT 1").fetchone())
    assert shown(tmp_path / "copy.db", tmp_path / "medmost.people") == {NAMES[BORIS]}
    restore(tmp_path, "copy.db")
    async with town(tmp_path, people=True, systems=systems) as here:
        (link,) = await here.database.read(lambda tx: links.list_all(tx, here.context.cipher))
        assert link.policy_number == BORIS
    assert shown(tmp_path / "state.db", tmp_path / "medmost.people") == {NAMES[BORIS]}
    async with town(tmp_path, people=True, systems=systems) as here:
        await here.settles()
        assert (await here.states("policy"), await here.states("result")) == ({"conflict": 1}, {"level": 1})
        renumber(here)
        await here.settles()
        assert await here.states("policy") == {"conflict": 1}


async def test_a_person_may_come_back(tmp_path: Path) -> None:
    async with town(tmp_path, people=True) as here:
        await settle_down(here)
        await here.database.backup(tmp_path / "copy.db")
        await erase(here, tmp_path / "act.txt")
        with pytest.raises(Fatal) as refused:
            await erase(here, tmp_path / "act.txt")
        assert refused.value.code == "MM-ERASE-NOBODY"
        await here.links(ANNA)
        await here.settles()  # the systems have not changed since the erasure
        assert (await here.states("result"))["level"] == 2
    assert shown(tmp_path / "state.db", tmp_path / "medmost.people") == set(NAMES.values())
    assert shown(tmp_path / "copy.db", tmp_path / "medmost.people") == {NAMES[BORIS]}


@pytest.mark.parametrize("listed", [True, False], ids=["erased by this release", "by an earlier release"])
async def test_relinking_reads_only_the_records_of_that_patient(tmp_path: Path, listed: bool) -> None:
    async with town(tmp_path, people=True) as here:
        await settle_down(here)
        await erase(here, tmp_path / "act.txt")
        skipped = here.emias.put("result", result(ANNA) | {"documentId": "another"})
        await here.settles()
        stored = await here.database.read(lambda tx: tx.execute("SELECT * FROM erased_record").fetchall())
        assert stored
        assert not any(skipped.encode() in body for _, body in stored)
        if not listed:
            await here.database.write(lambda tx: tx.execute("DELETE FROM erased_record"))
        await here.links(ANNA)
        polled = await here.engine.poll_once()
        assert (sum(cycle.read for cycle in polled.values()) == 0) is listed
        await here.settles()
        assert await here.states("result") == {"level": 3}
        assert len(here.gosuslugi.refs("result")) == 3
        assert await here.database.read(lambda tx: tx.execute("SELECT * FROM pending_read").fetchall()) == []


@pytest.mark.parametrize("place", ["a file with patients' keys", "a file", "a server"])
async def test_medmost_does_not_collect_an_erased_person_again(
    tmp_path: Path, place: str, request: pytest.FixtureRequest
) -> None:
    """Updates, new records and a new policy number are all ignored, and an audit reports no findings."""
    people, url = "keys" in place, request.getfixturevalue("fresh_postgresql")() if "server" in place else ""

    async def database() -> Database | None:
        return await PostgresqlDatabase(url).open() if url else None

    async with town(tmp_path, people=people, database=await database()) as here:
        await settle_down(here)
        await erase(here, tmp_path / "act.txt")
        before = await here.states("policy"), await here.states("result")
        for side in BOTH:
            for kind in ("policy", "result"):
                for ref in here.systems[side].refs(kind):
                    here.systems[side].edit(kind, ref)
        here.emias.put("result", result(ANNA) | {"documentId": "another"})
        await here.settles()
        assert (await here.states("policy"), await here.states("result")) == before
        ref = renumber(here)
        await here.settles()
        here.emias.put("result", result(ANNA) | {"documentId": "third", "policyNumber": RENUMBERED})
        await here.settles()
        assert (await here.states("policy"), await here.states("result")) == before
        kinds = ["policy", "result"]
        report = await audit(here.context, here.database, here.systems, kinds, lambda *_: None, pauses=(0,))
        assert report.findings == []
        systems = here.systems
    async with town(tmp_path, people=people, systems=systems, database=await database()) as here:
        await change_keys(here)  # the erasure also survives a key rotation and a restart
        here.emias.edit("policy", ref)
        await here.settles()
        assert await here.states("policy") == before[0]
        await here.links(RENUMBERED)
        await here.settles()
        assert await here.states("policy") == before[0] | {"level": 1}
        assert await here.states("result") == {"level": 2}


async def test_copies_from_before_the_patients_keys_are_named(tmp_path: Path) -> None:
    """An older database gets patient keys, and a key rotation re-encrypts all bodies with them."""
    async with town(tmp_path) as here:
        await settle_down(here)
        await here.database.backup(tmp_path / "old.db")
        systems = here.systems
    async with town(tmp_path, people=True, systems=systems) as here:
        assert await here.database.read(erasure.since) is None
        changed_at = await change_keys(here)
        await here.database.backup(tmp_path / "copy.db")
        told = await erase(here, tmp_path / "act.txt")
        assert told["destroy_copies_before"] is not None
        assert await here.database.read(erasure.since) == changed_at
    assert shown(tmp_path / "copy.db", tmp_path / "medmost.people") == {NAMES[BORIS]}
    restore(tmp_path, "old.db")
    assert shown(tmp_path / "state.db", tmp_path / "medmost.people") == {NAMES[BORIS]}
    async with town(tmp_path, people=True, systems=systems) as here:
        assert await here.database.read(erasure.since) is None
    (tmp_path / "medmost.people").unlink()
    with pytest.raises(Fatal) as refused:
        async with town(tmp_path, people=True, systems=systems):
            pass
    assert refused.value.code == "MM-KEY-PEOPLE"


async def test_the_search_at_the_end_of_each_flow_finds_a_body_without_its_patients_key(
    tmp_path: Path,
) -> None:
    """The check decrypts each copy of the database with every remaining key and reports the erased data."""
    anna = {"policy_number": ANNA, "snils": SNILS[ANNA]}
    (tmp_path / "medmost.key").write_text(base64.b64encode(MASTER).decode())
    async with town(tmp_path, people=True) as here:
        await settle_down(here)
        assert left_of_erased(tmp_path, [anna]) == {}

        def plant(tx: Any) -> None:
            cipher, text = here.context.cipher, f"полис {ANNA}"
            query = "SELECT id, patient_index FROM pair WHERE kind = 'result' AND patient_index != ?"
            pair, patient = tx.execute(query, (links.patient_index(cipher, ANNA),)).fetchone()
            people, cipher.people = cipher.people, None
            body = cipher.seal("pair.g", pair, patient, text.encode())
            cipher.people = people
            tx.execute("UPDATE pair SET g_body = ? WHERE id = ?", (body, pair))

        await here.database.write(plant)
    assert left_of_erased(tmp_path, [anna]) == {"before": {ANNA}, "after": {ANNA}}


@pytest.mark.parametrize(("first_name", "remaining"), [(None, 0), ("Близнец", 1)])
async def test_erasure_covers_other_policies_without_a_link(
    tmp_path: Path, first_name, remaining: int
) -> None:
    async with town(tmp_path) as here:
        changes = {"first_name": first_name} if first_name else {}
        here.emias.put("policy", policy(Side.EMIAS, ANNA))
        here.emias.put("policy", policy(Side.EMIAS, ANNA, policy_number=RENUMBERED, **changes))
        await here.settles()
        await erase(here, tmp_path / "act.txt")
        assert sum((await here.states("policy")).values()) == remaining


async def test_certificate_is_written_for_a_link_with_a_confirmed_policy(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await settle_down(here)

        def confirm(tx) -> None:
            cipher = here.context.cipher
            (link,) = links.of_patients(tx, cipher, [links.patient_index(cipher, ANNA)])
            link.confirmed[link.policy_pair] = link.holder
            links.save(tx, cipher, [link])

        await here.database.write(confirm)
        await erase(here, tmp_path / "act.txt")
    assert NAMES[ANNA] in (tmp_path / "act.txt").read_text(encoding="utf-8")
