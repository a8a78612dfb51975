"""The state's tables: the migrations make what they say."""

from __future__ import annotations

import sqlite3
from contextlib import closing
from pathlib import Path

import sqlalchemy as sa
from alembic.autogenerate import compare_metadata
from alembic.runtime.migration import MigrationContext

from medmost.store.records import counts, deliveries
from medmost.store.schema import upgrade
from medmost.store.schema.tables import metadata


def test_the_migrations_make_what_the_tables_say(tmp_path: Path) -> None:
    upgrade.upgrade(tmp_path / "state.db")
    engine = sa.create_engine(f"sqlite:///{tmp_path / 'state.db'}", poolclass=sa.NullPool)
    with engine.connect() as connection:
        # `tally` is kept by triggers in a file and is a view on a server: no table of ours
        told = {
            "compare_type": True,
            "include_name": lambda name, kind, _parents: (kind, name) != ("table", "tally"),
        }
        context = MigrationContext.configure(connection, opts=told)
        assert compare_metadata(context, metadata) == []
        found = sa.inspect(connection)
        for table in metadata.sorted_tables:
            made = {column["name"]: column for column in found.get_columns(table.name)}
            assert set(made) == set(table.columns.keys())
            assert found.get_pk_constraint(table.name)["constrained_columns"] == [
                c.name for c in table.primary_key
            ]
            for column in table.columns:
                assert made[column.name]["nullable"] is column.nullable or column.primary_key
            indexes = {one["name"]: one for one in found.get_indexes(table.name)}
            assert set(indexes) == {index.name for index in table.indexes}
            for index in table.indexes:
                made_index = indexes[str(index.name)]
                assert (made_index["column_names"], bool(made_index["unique"])) == (
                    [column.name for column in index.columns], bool(index.unique),
                )  # fmt: skip
                where = index.dialect_options["sqlite"]["where"]
                made_where = made_index.get("dialect_options", {}).get("sqlite_where")
                assert (None if where is None else str(where)) == (
                    None if made_where is None else str(made_where)
                )
    engine.dispose()


def test_an_update_has_policies_compared_that_are_there_already(tmp_path: Path) -> None:
    """A new state has none; one of release 0.1.0 (revision 0016) may."""

    def search(path: Path) -> list[tuple[str]]:
        with closing(sqlite3.connect(path)) as state:
            return state.execute("SELECT value FROM setting WHERE name = 'new_policies.search'").fetchall()

    upgrade.upgrade(tmp_path / "new.db")
    assert search(tmp_path / "new.db") == []
    former = tmp_path / "former.db"
    upgrade._migrate(former, None, target="0016")
    with closing(sqlite3.connect(former)) as state, state:
        insert(state, "pair", kind="policy")
    upgrade.upgrade(former, keep_copy=False)
    assert search(former) == [("linked 0",)]


def test_a_state_of_the_release_keeps_its_counts(tmp_path: Path) -> None:
    upgrade._migrate(tmp_path / "state.db", None, target="0016")
    with closing(sqlite3.connect(tmp_path / "state.db")) as state, state:
        insert(state, "pair", kind="policy", state="level")
        insert(state, "conflict", kind="policy", state="open")
        for side, standing in (("emias", "due"), ("gosuslugi", "dead")):
            insert(state, "delivery", kind="policy", side=side, state=standing)
    upgrade.upgrade(tmp_path / "state.db", keep_copy=False)
    with closing(sqlite3.connect(tmp_path / "state.db")) as state:
        assert counts.by_kind(state, "pair") == {"policy": {"level": 1}}
        assert counts.by_kind(state, "conflict") == {"policy": {"open": 1}}
        assert {name: number for name, number in deliveries.pending(state).items() if number} == {
            "due": 1, "dead": 1,
        }  # fmt: skip


def insert(database: sqlite3.Connection, table: str, **values: str) -> None:
    """Writes a row that has 1 in every other column that must not be empty."""
    columns = [row for row in database.execute(f"PRAGMA table_info({table})") if row[3] and row[4] is None]
    row = dict.fromkeys((column[1] for column in columns), 1) | values
    names, marks = ", ".join(row), ", ".join("?" * len(row))
    database.execute(f"INSERT INTO {table} ({names}) VALUES ({marks})", list(row.values()))  # noqa: S608  # its own columns
