"""The migrations produce the declared tables and preserve existing data."""

import sqlite3
from contextlib import closing
from pathlib import Path

import sqlalchemy as sa
from alembic.autogenerate import compare_metadata
from alembic.runtime.migration import MigrationContext

from medmost.store.records import counts
from medmost.store.records.consents import link_counts
from medmost.store.records.outbox import deliveries
from medmost.store.schema import upgrade
from medmost.store.schema.tables import metadata


def test_migrations_match_table_definitions(tmp_path: Path) -> None:
    upgrade.upgrade(tmp_path / "state.db")
    engine = sa.create_engine(f"sqlite:///{tmp_path / 'state.db'}", poolclass=sa.NullPool)
    with engine.connect() as connection:
        # `tally` is maintained by triggers in SQLite and is a view in PostgreSQL, so it is not declared.
        options = {
            "compare_type": True,
            "include_name": lambda name, kind, _parents: (kind, name) != ("table", "tally"),
        }
        context = MigrationContext.configure(connection, opts=options)
        assert compare_metadata(context, metadata) == []
        inspector = sa.inspect(connection)
        for table in metadata.sorted_tables:
            existing = {column["name"]: column for column in inspector.get_columns(table.name)}
            assert set(existing) == set(table.columns.keys())
            assert inspector.get_pk_constraint(table.name)["constrained_columns"] == [
                c.name for c in table.primary_key
            ]
            for column in table.columns:
                assert existing[column.name]["nullable"] is column.nullable or column.primary_key
            indexes = {item["name"]: item for item in inspector.get_indexes(table.name)}
            assert set(indexes) == {index.name for index in table.indexes}
            for index in table.indexes:
                actual_index = indexes[str(index.name)]
                assert (actual_index["column_names"], bool(actual_index["unique"])) == (
                    [column.name for column in index.columns],
                    bool(index.unique),
                )
                condition = index.dialect_options["sqlite"]["where"]
                actual_where = actual_index.get("dialect_options", {}).get("sqlite_where")
                assert (None if condition is None else str(condition)) == (
                    None if actual_where is None else str(actual_where)
                )
    engine.dispose()


def test_upgrade_schedules_comparison_of_existing_policies(tmp_path: Path) -> None:
    """A new database has no policies, but one from release 0.1.0 (revision 0016) may have some."""

    def search(path: Path) -> list[tuple[str]]:
        with closing(sqlite3.connect(path)) as state:
            return state.execute("SELECT value FROM setting WHERE name = 'new_policies.search'").fetchall()

    upgrade.upgrade(tmp_path / "new.db")
    assert search(tmp_path / "new.db") == []
    old_path = tmp_path / "former.db"
    upgrade._migrate(old_path, None, target="0016")
    with closing(sqlite3.connect(old_path)) as state, state:
        insert(state, "pair", kind="policy")
    upgrade.upgrade(old_path, keep_copy=False)
    assert search(old_path) == [("linked 0",)]


def test_upgrade_from_release_preserves_counts(tmp_path: Path) -> None:
    upgrade._migrate(tmp_path / "state.db", None, target="0016")
    with closing(sqlite3.connect(tmp_path / "state.db")) as state, state:
        insert(state, "pair", kind="policy", state="level")
        insert(state, "conflict", kind="policy", state="open")
        for side, status in (("emias", "due"), ("gosuslugi", "dead")):
            insert(state, "delivery", kind="policy", side=side, state=status)
    upgrade.upgrade(tmp_path / "state.db", keep_copy=False)
    with closing(sqlite3.connect(tmp_path / "state.db")) as state:
        assert counts.by_kind(state, "pair") == {"policy": {"level": 1}}
        assert counts.by_kind(state, "conflict") == {"policy": {"open": 1}}
        assert {name: number for name, number in deliveries.pending(state).items() if number} == {
            "due": 1,
            "dead": 1,
        }


def test_upgrade_leaves_existing_links_to_be_counted(tmp_path: Path) -> None:
    upgrade._migrate(tmp_path / "state.db", None, target="0063")
    with closing(sqlite3.connect(tmp_path / "state.db")) as state, state:
        insert(state, "link", state="active")
    upgrade.upgrade(tmp_path / "state.db", keep_copy=False)
    with closing(sqlite3.connect(tmp_path / "state.db")) as state:
        assert link_counts.linked_citizens(state) is None
        while link_counts.count_next_batch(state):
            continue
        assert link_counts.linked_citizens(state) == 1


def insert(database: sqlite3.Connection, table: str, **values: str) -> None:
    """Insert a row with the value 1 in every other required column."""
    columns = [row for row in database.execute(f"PRAGMA table_info({table})") if row[3] and row[4] is None]
    row = dict.fromkeys((column[1] for column in columns), 1) | values
    names = ", ".join(row)
    placeholders = ", ".join("?" * len(row))
    database.execute(f"INSERT INTO {table} ({names}) VALUES ({placeholders})", list(row.values()))  # noqa: S608  # trusted names
