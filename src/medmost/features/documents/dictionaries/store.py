"""The official dictionaries that were loaded, one version of each."""

from __future__ import annotations

import zlib

import msgspec

from medmost.store.rows import put
from medmost.store.transaction import Transaction


class LoadedDictionary(msgspec.Struct, frozen=True):
    """`sample`: a few rows for the stand. `size`: how many rows there are."""

    oid: str
    version: str
    name: str
    sample: bool
    size: int
    loaded_at: float
    loaded_by: str


Rows = tuple[list[str], list[list[str]]]
"""Columns, and the rows in their order."""


def loaded(tx: Transaction) -> dict[str, LoadedDictionary]:
    """Returns what is known of each dictionary, without its rows."""
    query = "SELECT oid, version, name, sample, size, loaded_at, loaded_by FROM dictionary ORDER BY oid"
    return {
        oid: LoadedDictionary(oid, version, name, bool(sample), size, at, by)
        for oid, version, name, sample, size, at, by in tx.execute(query)
    }


def rows_of(tx: Transaction, oid: str) -> Rows:
    """Returns columns and rows; nothing of both for a dictionary that is not there."""
    row = tx.execute("SELECT body FROM dictionary WHERE oid = ?", (oid,)).fetchone()
    return ([], []) if row is None else msgspec.msgpack.decode(zlib.decompress(row[0]), type=Rows)


def save(tx: Transaction, dictionary: LoadedDictionary, rows: Rows) -> None:
    """Puts a dictionary in place of the version that was there."""
    row = msgspec.structs.asdict(dictionary) | {"sample": int(dictionary.sample)}
    put(tx, "dictionary", "oid", **row, body=zlib.compress(msgspec.msgpack.encode(rows)))
