"""Conflicts: open ones for a person, decided ones for the record."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, Final

import msgspec
import orjson

from medmost.crypto.cipher import Cipher
from medmost.store.filters import EVERYTHING, Narrowing
from medmost.store.records import counts
from medmost.store.rows import insert
from medmost.store.transaction import Asked, Transaction, ask_of


class Conflict(msgspec.Struct, kw_only=True):
    id: int
    pair: int
    kind: str
    field: str
    state: str
    gosuslugi: Any = None
    emias: Any = None
    g_version: int
    e_version: int
    opened_at: float
    decided_by: str | None = None
    decided_at: float | None = None
    patient: bytes | None = None
    verdict: dict[str, Any] = {}
    """A person's answer: how (gosuslugi, emias, value, leave), reason, the value that was typed."""


class Found(msgspec.Struct):
    """A conflict the merge found in a pair, to be opened or kept open."""

    pair: int
    kind: str
    field: str
    gosuslugi: Any
    emias: Any
    g_version: int
    e_version: int
    state: str = "open"
    decided_by: str | None = None
    patient: bytes | None = None


def ask_open(tx: Transaction, pairs: Iterable[int]) -> Asked[dict[int, dict[str, tuple[int, int]]]]:
    """pair -> field -> versions of its open conflicts."""
    query = "SELECT pair, field, g_version, e_version FROM conflict WHERE state = 'open' AND pair IN (?…)"
    rows = ask_of(tx, query, (), sorted(set(pairs)))

    def read() -> dict[int, dict[str, tuple[int, int]]]:
        found: dict[int, dict[str, tuple[int, int]]] = {}
        for pair, field, g, e in rows:
            found.setdefault(pair, {})[field] = (g, e)
        return found

    return read


def record(tx: Transaction, cipher: Cipher, conflicts: Iterable[Found], at: float) -> None:
    """Opens conflicts, or writes decided ones down. One open conflict per pair and field.

    Other values are another question with an id of its own: an answer to the former one must not reach it.
    """
    for one in conflicts:
        if one.state == "open" and _asked_already(tx, cipher, one):
            continue
        if one.state == "open":
            void(tx, [(one.pair, one.field)], at)
        text = orjson.dumps([one.gosuslugi, one.emias])
        body = cipher.seal("conflict", f"{one.pair}.{one.field}", one.patient, text)
        decided = at if one.state != "open" else None
        insert(
            tx, "conflict", pair=one.pair, kind=one.kind, field=one.field, state=one.state, body=body,
            g_version=one.g_version, e_version=one.e_version, opened_at=at, decided_at=decided,
            decided_by=one.decided_by, patient_index=one.patient,
        )  # fmt: skip


def _asked_already(tx: Transaction, cipher: Cipher, found: Found) -> bool:
    """The same question still stands: only the versions that it was seen at move on."""
    standing = open_one(tx, cipher, found.pair, found.field)
    if standing is None or [standing.gosuslugi, standing.emias] != [found.gosuslugi, found.emias]:
        return False
    query = "UPDATE conflict SET g_version = ?, e_version = ? WHERE id = ?"
    tx.execute(query, (found.g_version, found.e_version, standing.id))
    return True


def void(tx: Transaction, keys: Iterable[tuple[int, str]], at: float) -> None:
    """Open conflicts that the records themselves have ended."""
    tx.executemany(
        "UPDATE conflict SET state = 'void', decided_at = ? WHERE pair = ? AND field = ? AND state = 'open'",
        [(at, pair, field) for pair, field in keys],
    )


def resolve(
    tx: Transaction, cipher: Cipher, one: Conflict, by: str, at: float, verdict: dict[str, Any]
) -> None:
    """Writes down a person's answer, with how and why, if the conflict still stands as `one` says.

    The reason may name people, so it is sealed with the values.
    """
    text = orjson.dumps([one.gosuslugi, one.emias, verdict])
    tx.execute(
        "UPDATE conflict SET state = 'resolved', decided_at = ?, decided_by = ?, body = ? "
        "WHERE id = ? AND state = ?",
        (at, by, cipher.seal("conflict", f"{one.pair}.{one.field}", one.patient, text), one.id, one.state),
    )


def reopen(tx: Transaction, cipher: Cipher, one: Conflict) -> None:
    """Asks the question again that a person has answered, under its own id."""
    text = orjson.dumps([one.gosuslugi, one.emias])
    tx.execute(
        "UPDATE conflict SET state = 'open', decided_at = NULL, decided_by = NULL, body = ? WHERE id = ?",
        (cipher.seal("conflict", f"{one.pair}.{one.field}", one.patient, text), one.id),
    )


_COLUMNS = (
    "id, pair, kind, field, state, body, g_version, e_version, opened_at, decided_by, "
    "decided_at, patient_index"
)


def _opened(row: tuple[Any, ...], cipher: Cipher) -> Conflict:
    id_, pair, kind, field, state, body, g_version, e_version, opened_at, by, at, patient = row
    g, e, *verdict = orjson.loads(cipher.open("conflict", f"{pair}.{field}", patient, body))
    return Conflict(
        id=id_, pair=pair, kind=kind, field=field, state=state, gosuslugi=g, emias=e,
        g_version=g_version, e_version=e_version, opened_at=opened_at, decided_by=by,
        decided_at=at, patient=patient, verdict=verdict[0] if verdict else {},
    )  # fmt: skip


class Choice(msgspec.Struct, frozen=True, kw_only=True):
    """Which conflicts a list shows, and in which order.

    `kinds`: only of these; nothing: of all. `field`: about this one; `order`: one of `ORDERS`.
    """

    state: str
    kinds: Sequence[str] = ()
    field: str = ""
    order: str = "oldest"
    narrowing: Narrowing = EVERYTHING

    def where(self) -> tuple[str, list[Any]]:
        text, values = self.narrowing.where("pair", "opened_at")
        of_kinds = f"AND kind IN ({','.join('?' * len(self.kinds))}) " if self.kinds else ""
        about = "AND field = ? " if self.field else ""
        named = [*self.kinds, *([self.field] if self.field else [])]
        return f"state = ? {of_kinds}{about}{text}", [self.state, *named, *values]


ORDERS: Final = {
    "oldest": ("id > ?", "id"),
    "newest": ("id < ?", "id DESC"),
    "field": (
        "(kind, field, id) > (SELECT kind, field, id FROM conflict WHERE id = ?)",
        "kind, field, id",
    ),
}
"""Order -> what lies behind a conflict's id, and how rows are sorted."""


def page(tx: Transaction, cipher: Cipher, choice: Choice, after: int | None, limit: int) -> list[Conflict]:
    """Returns the chosen conflicts behind id `after`. Chosen by the index alone: bodies are long."""
    where, values = choice.where()
    behind, order = ORDERS[choice.order]
    if after is not None:
        where, values = f"{where}AND {behind} ", [*values, *[after] * behind.count("?")]
    chosen = f"SELECT id FROM conflict WHERE {where}ORDER BY {order} LIMIT ?"  # noqa: S608  # marks and constants
    query = f"SELECT {_COLUMNS} FROM conflict WHERE id IN ({chosen}) ORDER BY {order}"  # noqa: S608  # the same
    return [_opened(row, cipher) for row in tx.execute(query, (*values, limit))]


def count_chosen(tx: Transaction, choice: Choice) -> int:
    """Returns how many there are. Only a choice by field, clinic, person or age has to be counted."""
    if not choice.field and choice.narrowing.is_everything:
        return count(tx, choice.state, choice.kinds)
    where, values = choice.where()
    return int(tx.execute(f"SELECT COUNT(*) FROM conflict WHERE {where}", values).fetchone()[0])  # noqa: S608  # the same


def fields_of(tx: Transaction, state: str, kinds: Sequence[str]) -> list[tuple[str, str]]:
    """Returns kind and field of what these conflicts are about, each couple once."""
    marks = ",".join("?" * len(kinds))
    query = f"SELECT DISTINCT kind, field FROM conflict WHERE state = ? AND kind IN ({marks})"  # noqa: S608  # marks
    return [(kind, field) for kind, field in tx.execute(query, (state, *kinds))]


def chosen_ids(tx: Transaction, choice: Choice, limit: int) -> dict[int, str]:
    """Returns the chosen conflicts, oldest first, each with kind and field."""
    where, values = choice.where()
    query = f"SELECT id, kind, field FROM conflict WHERE {where}ORDER BY id LIMIT ?"  # noqa: S608  # marks and constants
    return {id_: f"{kind}.{about}" for id_, kind, about in tx.execute(query, (*values, limit))}


def count(tx: Transaction, state: str, kinds: Sequence[str]) -> int:
    return counts.count(tx, "conflict", [state], kinds)


def by_id(tx: Transaction, cipher: Cipher, id_: int) -> Conflict | None:
    row = tx.execute(f"SELECT {_COLUMNS} FROM conflict WHERE id = ?", (id_,)).fetchone()  # noqa: S608  # constants
    return _opened(row, cipher) if row else None


def by_ids(tx: Transaction, cipher: Cipher, ids: Sequence[int]) -> list[Conflict]:
    rows = ask_of(tx, f"SELECT {_COLUMNS} FROM conflict WHERE id IN (?…)", (), ids)  # noqa: S608  # constants
    return [_opened(row, cipher) for row in rows]


def open_one(tx: Transaction, cipher: Cipher, pair: int, field: str) -> Conflict | None:
    """The question that stands about a field, if there is one."""
    query = f"SELECT {_COLUMNS} FROM conflict WHERE pair = ? AND field = ? AND state = 'open'"  # noqa: S608  # constants
    row = tx.execute(query, (pair, field)).fetchone()
    return _opened(row, cipher) if row else None


def decided_count(tx: Transaction) -> int:
    return counts.count(tx, "conflict", ["decided"])
