"""A page of changes on its way into PostgreSQL by hand: what `postgresql.absorb` is measured against."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from typing import Any

import msgspec
import psycopg

from medmost.domain.record import Fields, Observation, SideState
from medmost.store.schema.tables import array_types, metadata
from medmost.sync.pairs.context import Context


class BarePage:
    """The least that a page of changes costs somebody who keeps the same rows as we do, in one transaction.

    In it: our mapping reads each document. The rows are locked and read by id, with what is owed for them.
    Both bodies of each are decrypted and decoded, values that changed are put in and compared with the other
    side and with what was settled; the body that changed is encoded, encrypted and written again, the other
    stays. The row with its version and standing, what is owed for it, one journal entry and its line by pair
    are written, a statement a table, and committed. The tables are copies of ours with every index; mapping,
    cipher and encoding are our own code.

    Not in it: finding the pair by ref and key, every rule of the merge but that, consent, blind indexes, the
    books, the watch over shapes, the journal's chain.
    """

    def __init__(self, url: str, context: Context) -> None:
        self._connection, self._context = psycopg.connect(url, autocommit=True), context
        self._turn = 0

    def fill(self) -> None:
        for table in TOUCHED:
            self._connection.execute(f"CREATE TABLE bare_{table} (LIKE {table} INCLUDING ALL)")
            self._connection.execute(f"INSERT INTO bare_{table} SELECT * FROM {table}")
        self._connection.execute("ANALYZE")

    def page(self, seen: Mapping[int, Observation], *, rows_alone: bool = False) -> float:
        """Seconds for one page, by pair.

        `rows_alone`: nothing is mapped or opened, the rows go back as they came.
        """
        self._turn += 1
        ids, entry = list(seen), "x" * 40 * len(seen)
        started = time.perf_counter()
        read = self._context.mappings["policy"].read
        fields = (
            {} if rows_alone else {id_: read(one.side, one.doc or {}).fields for id_, one in seen.items()}
        )
        with self._connection.transaction():
            query = "SELECT * FROM bare_pair WHERE id = ANY(%s) ORDER BY id FOR UPDATE"
            rows = self._connection.execute(query, (list(ids),), binary=True).fetchall()
            self._connection.execute(
                "SELECT * FROM bare_delivery WHERE pair = ANY(%s)", (list(ids),)
            ).fetchall()
            fresh = rows if rows_alone else [self._changed(row, fields[row[PLACES["id"]]]) for row in rows]
            columns = [list(column) for column in zip(*fresh, strict=True)]
            self._connection.execute(_upsert("pair"), columns, binary=True)
            number = len(rows)
            owed = [
                columns[0], ["gosuslugi"] * number, ["policy"] * number, [1] * number, ["due"] * number,
                [0] * number,
                [None] * number, [0.0] * number, [0] * number, [0.0] * number, [""] * number, [""] * number,
                [None] * number,
            ]  # fmt: skip
            self._connection.execute(_upsert("delivery"), owed, binary=True)
            written = ("bare", self._turn, 0.0, entry, b"x" * 32)
            self._connection.execute("INSERT INTO bare_journal VALUES (%s,%s,%s,%s,%s)", written)
            named = [columns[0], ["bare"] * number, [self._turn] * number]
            self._connection.execute(_upsert("journal_pair"), named, binary=True)
        return time.perf_counter() - started

    def _changed(self, row: Sequence[Any], shown: Fields) -> list[Any]:
        """A row with both its bodies opened and compared;
        the one that changed is sealed again, the other left out.
        """
        fresh, cipher, now = list(row), self._context.cipher, time.time()
        id_, patient = row[PLACES["id"]], row[PLACES["patient_index"]]
        g, e = (
            _decode(cipher.open(f"pair.{side}", id_, patient, row[PLACES[f"{side}_body"]])) for side in "ge"
        )
        e.now = {**(e.now or {}), **{name: one for name, one in shown.items() if one != e.now[name]}}
        owed = {
            name: one for name, one in e.now.items() if one != g.now.get(name) and one != e.settled.get(name)
        }
        news = {
            "state": "behind" if owed else "level", "behind": "G" if owed else "",
            "row_version": int(now * 1e6),
            "g_body": None, "e_body": cipher.seal("pair.e", id_, patient, _encode(e)),
            "e_version": self._turn,
            "e_seen_at": now,
        }  # fmt: skip
        for name, value in news.items():
            fresh[PLACES[name]] = value
        return fresh

    def close(self) -> None:
        self._connection.close()


_decode, _encode = msgspec.msgpack.Decoder(SideState).decode, msgspec.msgpack.Encoder().encode
PLACES = {column.name: place for place, column in enumerate(metadata.tables["pair"].columns)}
TOUCHED = ("pair", "delivery", "journal", "journal_pair")


def _upsert(table: str) -> str:
    made = metadata.tables[table]
    names, keys = [column.name for column in made.columns], [column.name for column in made.primary_key]
    arrays = ", ".join(f"%b::{kind}[]" for kind in array_types(table, names))
    kept = {
        name: f"COALESCE(excluded.{name}, bare_{table}.{name})" for name in names if name.endswith("_body")
    }
    rest = ", ".join(f"{name} = {kept.get(name, f'excluded.{name}')}" for name in names if name not in keys)
    what = f"UPDATE SET {rest}" if rest else "NOTHING"
    return (
        f"INSERT INTO bare_{table} ({', '.join(names)}) SELECT * FROM unnest({arrays}) "
        f"ON CONFLICT ({', '.join(keys)}) DO {what}"
    )
