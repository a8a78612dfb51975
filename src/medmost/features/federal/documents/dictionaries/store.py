"""Database access for official dictionaries. One version of each dictionary is stored."""

import zlib

import msgspec

from medmost.features.federal.documents.dictionaries.names import name_of
from medmost.store.rows import put
from medmost.store.transaction import Transaction


class LoadedDictionary(msgspec.Struct, frozen=True):
    """The metadata of a stored dictionary. `sample` marks simulator data, and `size` is the row count."""

    oid: str
    version: str
    name: str
    sample: bool
    size: int
    loaded_at: float
    loaded_by: str


Rows = tuple[list[str], list[list[str]]]
"""The column names, and the rows with their values in the same order."""


def loaded(tx: Transaction) -> dict[str, LoadedDictionary]:
    """Return the metadata of every stored dictionary by OID, without the rows.

    If the stored name of a table is only its OID, the built-in name replaces it.
    """
    query = "SELECT oid, version, name, sample, size, loaded_at, loaded_by FROM dictionary ORDER BY oid"
    return {
        oid: LoadedDictionary(oid, version, name_of(oid, name), bool(sample), size, loaded_at, loaded_by)
        for oid, version, name, sample, size, loaded_at, loaded_by in tx.execute(query)
    }


def rows_of(tx: Transaction, oid: str) -> Rows:
    """Return the columns and rows of a dictionary. Both are empty if it is not loaded."""
    row = tx.execute("SELECT body FROM dictionary WHERE oid = ?", (oid,)).fetchone()
    return ([], []) if row is None else msgspec.msgpack.decode(zlib.decompress(row[0]), type=Rows)


def save(tx: Transaction, dictionary: LoadedDictionary, rows: Rows) -> None:
    """Store a dictionary, replacing the previous version."""
    row = msgspec.structs.asdict(dictionary) | {"sample": int(dictionary.sample)}
    put(tx, "dictionary", "oid", **row, body=zlib.compress(msgspec.msgpack.encode(rows)))
