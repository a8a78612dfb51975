"""Destroys what the state knows of a person: rows, and the key that opens their copies in backups."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

import structlog

from medmost.crypto.cipher import Cipher
from medmost.crypto.patient_key_file import PeopleFile, wrong_file
from medmost.crypto.patient_keys import way_of
from medmost.domain.identity import person_of
from medmost.domain.record import BOTH, Fields
from medmost.store import key_ring, settings
from medmost.store.controls import bulk_proposals
from medmost.store.records import pairs
from medmost.store.transaction import Transaction, alone, ask_of

SINCE = "people.since"
"""The setting that says since when every body of a patient lies under the patient's own key."""
PEOPLE = "people"
"""The setting that names the file of the patients' keys."""
log = structlog.get_logger()
_OF_PAIR = (
    "DELETE FROM conflict WHERE pair = ?",
    "DELETE FROM document WHERE pair = ?",
    "DELETE FROM former_key WHERE pair = ?",
    "DELETE FROM former_patient WHERE pair = ?",
    "DELETE FROM known_snils WHERE pair = ?",
    "UPDATE comparison SET body = NULL, patient_index = NULL WHERE pair = ?",
)
_OF_PATIENT = (
    "DELETE FROM policy_check WHERE link IN (SELECT id FROM link WHERE policy_index = ?)",
    "DELETE FROM link WHERE policy_index = ?",
    "DELETE FROM former_patient WHERE patient_index = ?",
    "UPDATE comparison SET body = NULL, patient_index = NULL WHERE patient_index = ?",
)


def pairs_of(tx: Transaction, people: Iterable[bytes]) -> dict[int, str]:
    """Returns the pairs of these patients with their kinds."""
    query = "SELECT id, kind FROM pair WHERE patient_index IN (?…) ORDER BY id"
    return dict(ask_of(tx, query, (), sorted(people)))


def delete_rows(tx: Transaction, people: Iterable[bytes]) -> None:
    """Deletes all rows about these patients. Nothing of them is opened, so their keys may be gone already."""
    alone(tx)
    ids = sorted(pairs_of(tx, people))
    for statement in _OF_PAIR:
        tx.executemany(statement, [(id_,) for id_ in ids])
    tx.executemany("DELETE FROM person_policy WHERE pair = ? OR other = ?", [(id_, id_) for id_ in ids])
    for statement in _OF_PATIENT:
        tx.executemany(statement, [(patient,) for patient in sorted(people)])
    pairs.delete(tx, ids)


def erase(tx: Transaction, cipher: Cipher, people: Iterable[bytes], name: str, at: float, by: str) -> None:
    """Deletes the rows of a person and gives up the keys of all their numbers.

    The keys go from the file with the next unit of work of each process (`store.key_ring.follow`).
    """
    people = frozenset(people)
    keep_out(tx, cipher, [*people, *_holders(tx, cipher, people)])
    bulk_proposals.forget_words(tx, cipher, people)
    delete_rows(tx, people)
    ways = []
    if cipher.people is not None:
        steady = [cipher.steady(patient) for patient in people]
        ways = [way_of(person, cipher.people.keys.present_life(person)) for person in steady]
    tx.execute(
        "INSERT INTO erasure (id, at, erased_by, ways) VALUES (?,?,?,?)", (name, at, by, " ".join(ways))
    )


def keep_out(tx: Transaction, cipher: Cipher, indexes: Iterable[bytes]) -> None:
    """Marks numbers of a person who was erased: what shows them is taken in no more (rule: erased-stays-out).

    A mark is all that is kept, and nobody can turn it back without the key of the state.
    """
    marks = sorted({cipher.erased_mark(index) for index in indexes})
    tx.executemany(
        "INSERT INTO erased_mark (mark) VALUES (?) ON CONFLICT DO NOTHING", [(one,) for one in marks]
    )
    key_ring.count_change(tx)


def holder_index(cipher: Cipher, policy: Fields) -> bytes | None:
    """Returns what a person is recognised by under a new number; None where the policy does not say."""
    person = person_of(policy)
    if person.snils is None or person.birth_date is None:
        return None
    return cipher.blind("snils", f"{person.snils} {person.birth_date}")


def _holders(tx: Transaction, cipher: Cipher, people: Iterable[bytes]) -> set[bytes]:
    policies = [id_ for id_, kind in pairs_of(tx, people).items() if kind == "policy"]
    shown = [
        fields
        for row in pairs.by_ids(tx, cipher, policies).values()
        for side in BOTH
        if (fields := row.pair.side(side).now) is not None
    ]
    return {index for fields in shown if (index := holder_index(cipher, fields)) is not None}


def delete_erased(tx: Transaction, cipher: Cipher) -> int:
    """Deletes what a copy of a state still has of people who were erased since. Returns how many they are."""
    if cipher.people is None or cipher.people.keys.is_whole:
        return 0
    query = (
        "SELECT patient_index, COALESCE(substr(g_body, 1, 6), substr(e_body, 1, 6)) FROM pair "
        "WHERE patient_index IS NOT NULL AND (g_body IS NOT NULL OR e_body IS NOT NULL) "
        "UNION ALL SELECT policy_index, substr(body, 1, 6) FROM link WHERE body IS NOT NULL"
    )
    erased = {patient for patient, head in tx.execute(query) if cipher.is_erased(head, patient)}
    bulk_proposals.forget_words(tx, cipher, erased)
    delete_rows(tx, erased)
    return len(erased)


def since(tx: Transaction) -> float | None:
    """Returns since when no copy of the state shows a patient without the patient's key.

    0 where none ever did, None where they all do.
    """
    value = settings.setting(tx, SINCE)
    return None if value is None else float(value)


def recognise_people(tx: Transaction, cipher: Cipher, path: Path, *, make: bool, fresh: bool) -> None:
    """Looks whether the patients' keys are those of this state.

    `make`: begins with them where there are none yet. `fresh`: nothing in the state lies under other keys.

    Raises:
        Fatal MM-KEY-PEOPLE: the file is gone, or another state's.
    """
    known = settings.setting(tx, PEOPLE)
    if cipher.people is None and known is not None:
        raise wrong_file(f"файла {path} нет", f"there is no file {path}")
    if cipher.people is None:
        if not make:
            return
        try:
            cipher.people = PeopleFile.create(path)
        except OSError:
            log.warning(
                "no file of patients' keys can be made: a person cannot be erased from copies of the state"
            )
            return
    if known is None:
        settings.set_setting(tx, PEOPLE, cipher.people.keys.name)
        if fresh:
            settings.set_setting(tx, SINCE, "0.0")
    elif known != cipher.people.keys.name:
        raise wrong_file(f"{path} от другой базы", f"{path} is of another state")
