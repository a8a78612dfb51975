"""Storage for the history of policy numbers (`domain.patients.attribution`).

Most policies never change their number or holder, and have no rows.
"""

from collections.abc import Iterable, Sequence
from typing import Any

import msgspec
from cryptography.hazmat.primitives.ciphers.aead import AESSIV

from medmost.crypto.cipher import Cipher
from medmost.crypto.kdf import derive
from medmost.domain.patients.attribution import Assignment
from medmost.domain.patients.identity import Person, name_and_birth
from medmost.domain.record import Side
from medmost.store.rows import insert_returning_id
from medmost.store.transaction import Transaction, lock_exclusive, query_in

TABLE = "number_assignment"
_SELECT = "SELECT id, pair, side, patient_index, start_ms, end_ms, person FROM number_assignment"
Period = tuple[Side, int, int]


def of_numbers(tx: Transaction, cipher: Cipher, numbers: Iterable[bytes]) -> list[Assignment]:
    return _read(cipher, query_in(tx, f"{_SELECT} WHERE patient_index IN (?…)", (), sorted(set(numbers))))


def of_policies(tx: Transaction, cipher: Cipher, pairs: Iterable[int]) -> list[Assignment]:
    return _read(cipher, query_in(tx, f"{_SELECT} WHERE pair IN (?…)", (), sorted(set(pairs))))


def _read(cipher: Cipher, rows: Iterable[Sequence[Any]]) -> list[Assignment]:
    return [
        Assignment(
            id=id_,
            pair=pair,
            side=Side(side),
            number=number,
            start=start,
            end=end,
            person=body and msgspec.msgpack.decode(cipher.decrypt(TABLE, id_, number, body), type=Person),
        )
        for id_, pair, side, number, start, end, body in sorted(map(tuple, rows))
    ]


def save(tx: Transaction, cipher: Cipher, item: Assignment) -> None:
    """Insert or update an assignment. The exclusive lock makes every later claim see it."""
    lock_exclusive(tx)
    item.id = item.id or insert_returning_id(
        tx,
        TABLE,
        pair=item.pair,
        side=item.side.value,
        patient_index=item.number,
        start_ms=item.start,
        end_ms=item.end,
    )
    body = index = None
    if item.person is not None:
        item.person = msgspec.structs.replace(item.person, policy_number=None, former=frozenset())
        body = cipher.encrypt(TABLE, item.id, item.number, msgspec.msgpack.encode(item.person))
        index = person_index(cipher, item.person)
    tx.execute(
        "UPDATE number_assignment SET end_ms = ?, person = ?, holder_index = ? WHERE id = ?",
        (item.end, body, index, item.id),
    )


def delete(tx: Transaction, item: Assignment) -> None:
    lock_exclusive(tx)
    tx.execute("DELETE FROM number_assignment WHERE id = ?", (item.id,))


def person_index(cipher: Cipher, person: Person) -> bytes | None:
    """Return the blind index of the birth date with the SNILS or, if there is no SNILS, with the name."""
    if person.snils is not None and person.birth_date is not None:
        return cipher.blind("snils", f"{person.snils} {person.birth_date}")
    key = name_and_birth(person)
    return None if key is None else cipher.blind("person", key)


# ---------------------------------------------------------------- erased patients
def anonymize(tx: Transaction, person_indexes: Iterable[bytes]) -> None:
    """Erase people from other patients' numbers. The periods stay, or their records would change owners."""
    query = "UPDATE number_assignment SET person = NULL, holder_index = NULL WHERE holder_index IN (?…)"
    query_in(tx, query, (), sorted(person_indexes))


def retain_periods(tx: Transaction, cipher: Cipher, number: bytes, periods: Iterable[Period]) -> None:
    """Store when an erased number was another person's. Only that number can decrypt the periods."""
    owner, key = _owner_and_key(cipher, number)
    rows = [(owner, key.encrypt(msgspec.msgpack.encode(period), None)) for period in periods]
    tx.executemany("INSERT INTO erased_record (owner, body) VALUES (?,?) ON CONFLICT DO NOTHING", rows)


def take_periods(tx: Transaction, cipher: Cipher, number: bytes) -> list[Period]:
    """Delete and return the periods that `retain_periods` has stored."""
    owner, key = _owner_and_key(cipher, number)
    rows = tx.execute("DELETE FROM erased_record WHERE owner = ? RETURNING body", (owner,))
    return sorted(msgspec.msgpack.decode(key.decrypt(body, None), type=Period) for (body,) in rows)


def _owner_and_key(cipher: Cipher, number: bytes) -> tuple[bytes, AESSIV]:
    secret = cipher.stable_index(number)
    return derive(secret, "erased periods owner")[:16], AESSIV(derive(secret, "erased periods key"))
