"""Versions of mappings: the approved one of each kind, the one that waits, and former ones."""

from __future__ import annotations

from typing import Literal

import msgspec

from medmost.store import settings
from medmost.store.rows import put, rows_of
from medmost.store.transaction import Asked, Transaction

State = Literal["approved", "waiting", "former"]


class Version(msgspec.Struct, frozen=True):
    """`rule` is what the version means (mapping.version.meaning); no part of it is about a record."""

    kind: str
    hash: str
    rule: bytes
    state: State
    seen_at: float
    decided_by: str


def known(tx: Transaction, state: State) -> dict[str, Version]:
    """The version of each kind that is in this state."""
    return {one.kind: one for one in rows_of(tx, Version, "mapping_version", "WHERE state = ?", (state,))}


def of_hash(tx: Transaction, kind: str, hash_: str) -> Version | None:
    """A version by its name, whatever became of it."""
    found = rows_of(tx, Version, "mapping_version", "WHERE kind = ? AND hash = ?", (kind, hash_))
    return next(iter(found), None)


def former_seen_at(tx: Transaction, kind: str, present: str) -> float:
    """Returns when the version before the present one was taken down (UTC seconds); 0 without one."""
    query = "SELECT MAX(seen_at) FROM mapping_version WHERE kind = ? AND hash != ?"
    return float(tx.execute(query, (kind, present)).fetchone()[0] or 0.0)


def keep(tx: Transaction, version: Version) -> None:
    """Takes a version down; the one that was in its state before becomes a former one."""
    tx.execute(
        "UPDATE mapping_version SET state = 'former' WHERE kind = ? AND state = ? AND hash != ?",
        (version.kind, version.state, version.hash),
    )
    put(tx, "mapping_version", "kind, hash", **msgspec.structs.asdict(version))


def retire(tx: Transaction, kind: str, state: State) -> None:
    tx.execute("UPDATE mapping_version SET state = 'former' WHERE kind = ? AND state = ?", (kind, state))


# ---------------------------------------------------------------- how far the stored records were read again
def read_by(tx: Transaction, kind: str, *, locks: bool = False) -> tuple[str, int | None]:
    """The version that a kind's stored records are being read by, and the last pair done; None: all.

    `locks`: until the end of this transaction nobody else reads on.
    """
    query = f"SELECT value FROM setting WHERE name = ? {'/*+ FOR UPDATE */' if locks else ''}"  # noqa: S608  # constants
    row = tx.execute(query, (f"mapping_read.{kind}",)).fetchone()
    return ("", None) if row is None else msgspec.json.decode(row[0], type=tuple[str, int | None])


def ask_kinds_read(tx: Transaction) -> Asked[frozenset[str]]:
    """The kinds of which stored records are still to be read by the present version."""
    rows = tx.execute("SELECT name FROM setting WHERE name LIKE 'mapping_read.%' AND value NOT LIKE '%null]'")
    return lambda: frozenset(row[0].partition(".")[2] for row in rows)


def set_read_by(tx: Transaction, kind: str, hash_: str, upto: int | None) -> None:
    settings.set_setting(tx, f"mapping_read.{kind}", msgspec.json.encode([hash_, upto]).decode())
