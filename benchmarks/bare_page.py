"""A minimal implementation of ingest on PostgreSQL, which is the ceiling for `postgresql.absorb`."""

import time
from collections.abc import Mapping, Sequence
from typing import Any

import psycopg

from medmost.domain.record import Fields, Observation
from medmost.store.records.compression import expand
from medmost.store.records.pairs import pack_side, unpack_side
from medmost.store.schema.tables import array_types, metadata
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.unit_of_work import dictionaries_of


class BarePage:
    """The minimum work to store a page of changes in medmost's schema, in one transaction.

    Each document is mapped. The pairs are locked and read by ID, along with their deliveries. Both bodies of
    each pair are decrypted and decoded, and the changed values are applied and compared with the other side
    and the baseline. Only the changed body is encoded, encrypted and written. The pairs with their versions
    and states, their deliveries, one journal entry and its index by pair are written with one statement per
    table. The tables are copies of medmost's, including all indexes. Mapping, encoding, compression and
    encryption use medmost's code.

    The following work is omitted: finding the pair by reference and key, all other merge rules, consent
    checks, blind indexes, counters, schema drift detection and the journal's hash chain.
    """

    def __init__(self, url: str, context: Context) -> None:
        self._connection = psycopg.connect(url, autocommit=True)
        self._context = context
        self._dictionary = dictionaries_of(context.mappings["policy"])[1]
        self._round = 0

    def fill(self) -> None:
        for table in TABLES:
            self._connection.execute(f"CREATE TABLE bare_{table} (LIKE {table} INCLUDING ALL)")
            self._connection.execute(f"INSERT INTO bare_{table} SELECT * FROM {table}")
        self._connection.execute("ANALYZE")

    def page(self, observations: Mapping[int, Observation], *, rows_alone: bool = False) -> float:
        """Store a page of observations, keyed by pair ID, and return the elapsed seconds.

        If `rows_alone` is true, nothing is mapped or decrypted, and the rows are written back unchanged.
        """
        self._round += 1
        ids = list(observations)
        entry = "x" * 40 * len(observations)
        started = time.perf_counter()
        read = self._context.mappings["policy"].read
        fields = (
            {}
            if rows_alone
            else {
                id_: read(observation.side, observation.doc or {}).fields
                for id_, observation in observations.items()
            }
        )
        with self._connection.transaction():
            query = (
                f"SELECT {', '.join(COLUMN_INDEX)} FROM bare_pair WHERE id = ANY(%s) ORDER BY id FOR UPDATE"
            )
            rows = self._connection.execute(query, (list(ids),), binary=True).fetchall()
            self._connection.execute(
                "SELECT * FROM bare_delivery WHERE pair = ANY(%s)", (list(ids),)
            ).fetchall()
            updated_rows = (
                rows
                if rows_alone
                else [self._updated_row(row, fields[row[COLUMN_INDEX["id"]]]) for row in rows]
            )
            columns = [list(column) for column in zip(*updated_rows, strict=True)]
            self._connection.execute(_upsert_sql("pair"), columns, binary=True)
            count = len(rows)
            deliveries = [columns[0], *([value] * count for value in DELIVERY_VALUES)]
            self._connection.execute(_upsert_sql("delivery"), deliveries, binary=True)
            journal_row = ("bare", self._round, 0.0, entry, b"x" * 32)
            self._connection.execute("INSERT INTO bare_journal VALUES (%s,%s,%s,%s,%s)", journal_row)
            journal_index = [columns[0], ["bare"] * count, [self._round] * count]
            self._connection.execute(_upsert_sql("journal_pair"), journal_index, binary=True)
        return time.perf_counter() - started

    def _updated_row(self, row: Sequence[Any], remote_fields: Fields) -> list[Any]:
        """Decrypt and compare both bodies of a row, and return the updated row.

        The changed body is encrypted again. The other body is None, so the upsert retains its stored value.
        """
        updated = list(row)
        cipher = self._context.cipher
        now = time.time()
        id_ = row[COLUMN_INDEX["id"]]
        patient = row[COLUMN_INDEX["patient_index"]]
        g, e = (
            unpack_side(expand(self._connection, cipher, cipher.decrypt(f"pair.{side}", id_, patient, body)))
            for side, body in zip(
                "ge", (row[COLUMN_INDEX["g_body"]], row[COLUMN_INDEX["e_body"]]), strict=True
            )
        )
        e.current = {
            **(e.current or {}),
            **{name: value for name, value in remote_fields.items() if value != e.current[name]},
        }
        pending = {
            name: value
            for name, value in e.current.items()
            if value != g.current.get(name) and value != e.baseline.get(name)
        }
        changes = {
            "state": "behind" if pending else "level",
            "behind": "G" if pending else "",
            "row_version": int(now * 1e6),
            "g_body": None,
            "e_body": cipher.encrypt("pair.e", id_, patient, self._dictionary.compress(pack_side(e))),
            "e_version": self._round,
            "e_seen_at": now,
        }
        for name, value in changes.items():
            updated[COLUMN_INDEX[name]] = value
        return updated

    def close(self) -> None:
        self._connection.close()


COLUMN_INDEX = {column.name: index for index, column in enumerate(metadata.tables["pair"].columns)}
TABLES = ("pair", "delivery", "journal", "journal_pair")
_DUE_DELIVERY = {"side": "gosuslugi", "kind": "policy", "rank": 1, "state": "due"}
DELIVERY_VALUES = [
    _DUE_DELIVERY.get(column.name, None if column.nullable else column.type.python_type())
    for column in metadata.tables["delivery"].columns[1:]
]
"""A new delivery's values after its pair ID. They follow the schema, and are empty unless they are named."""


def _upsert_sql(table: str) -> str:
    definition = metadata.tables[table]
    names = [column.name for column in definition.columns]
    keys = [column.name for column in definition.primary_key]
    arrays = ", ".join(f"%b::{array_type}[]" for array_type in array_types(table, names))
    body_expressions = {
        name: f"COALESCE(excluded.{name}, bare_{table}.{name})" for name in names if name.endswith("_body")
    }
    assignments = ", ".join(
        f"{name} = {body_expressions.get(name, f'excluded.{name}')}" for name in names if name not in keys
    )
    action = f"UPDATE SET {assignments}" if assignments else "NOTHING"
    return (
        f"INSERT INTO bare_{table} ({', '.join(names)}) SELECT * FROM unnest({arrays}) "
        f"ON CONFLICT ({', '.join(keys)}) DO {action}"
    )
