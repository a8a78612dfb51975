"""Acts on many records at once: proposed by one person, looked at and carried out by another."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any, Final

import msgspec
import orjson

from medmost.crypto import multi_patient
from medmost.crypto.cipher import Cipher
from medmost.crypto.multi_patient import SharedText
from medmost.store.rows import insert_numbered
from medmost.store.transaction import Transaction, ask_of

PROPOSED, DONE, WITHDRAWN = "proposed", "done", "withdrawn"
WORDS: Final = ("value", "reason")
"""Members of `how` that people type: they may name a patient."""


class Bulk(msgspec.Struct, kw_only=True):
    """`items`: what exactly (ids of the act's own kind); `how`:
    the answer and its reason, as the single act takes it.

    `words`: the part of `how` that people type, as it is kept. It is lost when one of the patients is erased.

    `sums`: how many of them by kind and field. `result`:
    how many were done, and which were not and why (a code).
    """

    id: int = 0
    act: str
    state: str = PROPOSED
    number: int
    proposed_by: str
    proposed_at: float
    decided_by: str | None = None
    decided_at: float | None = None
    items: list[Any]
    how: dict[str, Any]
    sums: dict[str, int]
    result: dict[str, Any] | None = None
    words: SharedText | None = None


_COLUMNS = "id, act, state, number, proposed_by, proposed_at, decided_by, decided_at, body"


def propose(tx: Transaction, cipher: Cipher, one: Bulk) -> int:
    _seal_words(tx, cipher, one)
    return insert_numbered(
        tx, "bulk", act=one.act, state=one.state, number=one.number, proposed_by=one.proposed_by,
        proposed_at=one.proposed_at, body=_sealed(cipher, one),
    )  # fmt: skip


def decide(tx: Transaction, cipher: Cipher, one: Bulk) -> bool:
    """Writes down who ended a proposal and what came of it. False: somebody else has ended it already."""
    done = tx.execute(
        "UPDATE bulk SET state = ?, decided_by = ?, decided_at = ?, "
        "body = ? WHERE id = ? AND state = 'proposed'",
        (one.state, one.decided_by, one.decided_at, _sealed(cipher, one), one.id),
    )
    return done.rowcount == 1


def tell(tx: Transaction, cipher: Cipher, one: Bulk) -> None:
    """What came of it, once it is known."""
    tx.execute("UPDATE bulk SET body = ? WHERE id = ?", (_sealed(cipher, one), one.id))


def by_id(tx: Transaction, cipher: Cipher, id_: int) -> Bulk | None:
    row = tx.execute(f"SELECT {_COLUMNS} FROM bulk WHERE id = ?", (id_,)).fetchone()  # noqa: S608  # constants
    return _opened(cipher, row) if row else None


def newest(tx: Transaction, cipher: Cipher, limit: int = 50) -> list[Bulk]:
    """The latest first."""
    query = f"SELECT {_COLUMNS} FROM bulk ORDER BY id DESC LIMIT ?"  # noqa: S608  # constants
    return [_opened(cipher, row) for row in tx.execute(query, (limit,)).fetchall()]


def waiting(tx: Transaction) -> list[tuple[str, float]]:
    """Who proposed what waits for a second person, and when."""
    return tx.execute(
        "SELECT proposed_by, proposed_at FROM bulk WHERE state = 'proposed' ORDER BY id"
    ).fetchall()


def put_words_under_patients(tx: Transaction, cipher: Cipher) -> None:
    """Brings over proposals from before patients had keys."""
    for row in tx.execute(f"SELECT {_COLUMNS} FROM bulk ORDER BY id").fetchall():  # noqa: S608  # constants
        one = _opened(cipher, row)
        if one.words is None or (one.how.keys() & set(WORDS) and not one.words.ways):
            _seal_words(tx, cipher, one)
            tell(tx, cipher, one)


def forget_words(tx: Transaction, cipher: Cipher, people: Collection[bytes]) -> None:
    """Takes what was typed out of every proposal that concerns one of these patients."""
    for row in tx.execute(f"SELECT {_COLUMNS} FROM bulk ORDER BY id").fetchall():  # noqa: S608  # constants
        one = _opened(cipher, row)
        if not set(people).isdisjoint(_patients(tx, one)):
            one.words = multi_patient.seal(cipher, (), {})
            tell(tx, cipher, one)


def _seal_words(tx: Transaction, cipher: Cipher, one: Bulk) -> None:
    words: dict[str, Any] = {name: one.how[name] for name in WORDS if name in one.how}
    one.words = multi_patient.seal(cipher, _patients(tx, one) if words else (), words)


def _patients(tx: Transaction, one: Bulk) -> Iterable[bytes]:
    """Returns whom the proposal concerns."""
    table = "conflict" if one.act == "conflicts.resolve" else "pair"
    # a delivery's begins with its pair's
    ids = sorted({int(str(id_).partition(".")[0]) for id_ in one.items})
    query = f"SELECT DISTINCT patient_index FROM {table} WHERE patient_index IS NOT NULL AND id IN (?…)"  # noqa: S608  # constants
    return (row[0] for row in ask_of(tx, query, (), ids))


def _sealed(cipher: Cipher, one: Bulk) -> bytes:
    how = {name: value for name, value in one.how.items() if name not in WORDS}
    return cipher.seal(
        "bulk", one.act, None, msgspec.json.encode([one.items, how, one.sums, one.result, one.words])
    )


def _opened(cipher: Cipher, row: tuple[Any, ...]) -> Bulk:
    items, how, sums, result, *more = orjson.loads(cipher.open("bulk", row[1], None, row[8]))
    words = SharedText(*more[0]) if more and more[0] else None
    if words is not None:
        how |= multi_patient.read(cipher, words)
    id_, act, state, number, by, at, decided_by, decided_at = row[:8]
    return Bulk(
        id=id_, act=act, state=state, number=number, proposed_by=by, proposed_at=at, decided_by=decided_by,
        decided_at=decided_at, items=items, how=how, sums=sums, result=result, words=words,
    )  # fmt: skip
