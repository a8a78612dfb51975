"""Database schema upgrades: revision checks, migrations and the backup before an upgrade."""

import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest
from alembic.config import Config
from alembic.script import ScriptDirectory

from medmost.domain.errors import Fatal
from medmost.store.controls import result_review
from medmost.store.schema import upgrade
from support.older_states import older_state


def test_newest_revision_is_migration_head() -> None:
    config = Config()
    config.set_main_option("script_location", str(upgrade.MIGRATIONS))
    assert ScriptDirectory.from_config(config).get_current_head() == upgrade.newest()


def test_new_database_gets_all_tables(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    assert upgrade.revision(path) is None
    upgrade.upgrade(path)
    assert upgrade.revision(path) == upgrade.newest()
    with closing(sqlite3.connect(path)) as database:
        assert database.execute("SELECT COUNT(*) FROM pair").fetchone() == (0,)


@pytest.mark.parametrize("name", ["2026?", "50%", "a%20b", "№ 1 #2"])
def test_directory_name_may_contain_special_characters(tmp_path: Path, name: str) -> None:
    """If the path were parsed as a URL, part of it would be dropped and the wrong file created."""
    directory = tmp_path / name
    directory.mkdir()
    upgrade.upgrade(directory / "state.db")
    assert upgrade.revision(directory / "state.db") == upgrade.newest()
    assert list(tmp_path.iterdir()) == [directory]


def test_newer_database_is_rejected_unchanged(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    upgrade.upgrade(path)
    with closing(sqlite3.connect(path)) as database, database:
        database.execute("UPDATE alembic_version SET version_num = '9999'")
    with pytest.raises(Fatal, match="9999") as raised:
        upgrade.upgrade(path)
    assert raised.value.code == "MM-STATE-NEWER"
    assert upgrade.revision(path) == "9999"


def test_upgrade_backs_up_database(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    older_state(path)
    upgrade.upgrade(path)
    upgrade.upgrade(path)
    (copy,) = tmp_path.glob("state.db.*")
    assert copy.name.startswith("state.db.before-update-")
    assert copy.stat().st_mode & 0o777 == 0o600
    assert (upgrade.revision(copy), upgrade.revision(path)) == ("0016", upgrade.newest())
    with closing(sqlite3.connect(copy)) as database:
        assert database.execute("SELECT value FROM setting WHERE name = 'mode'").fetchone() == ("before",)


def test_upgrade_from_the_latest_release_changes_the_format_and_keeps_the_data(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    older_state(path, "0064")
    upgrade.upgrade(path, keep_copy=False)
    assert upgrade.revision(path) > max(upgrade.RELEASES)
    with closing(sqlite3.connect(path)) as database:
        assert database.execute("SELECT value FROM setting WHERE name = 'mode'").fetchone() == ("before",)


def test_upgrade_counts_the_existing_documents(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    older_state(path, "0061")
    with closing(sqlite3.connect(path)) as database, database:
        required = [row[1] for row in database.execute("PRAGMA table_info(document)") if row[3]]
        insert = f"INSERT INTO document ({', '.join(required)}) VALUES (:{', :'.join(required)})"  # noqa: S608  # column names
        for number, state in enumerate(["registered", "registered", "unsigned"], 1):
            database.execute(insert, dict.fromkeys(required, number) | {"kind": "result", "state": state})
    upgrade.upgrade(path, keep_copy=False)
    with closing(sqlite3.connect(path)) as database:
        counts = dict(database.execute("SELECT state, number FROM tally WHERE what = 'document'"))
    assert counts == {"registered": 2, "unsigned": 1}


@pytest.mark.parametrize(("kind", "is_reviewed"), [("result", True), ("visit", False)])
def test_upgrade_starts_the_review_of_stored_results(tmp_path: Path, kind: str, is_reviewed: bool) -> None:
    path = tmp_path / "state.db"
    older_state(path, "0062")
    with closing(sqlite3.connect(path)) as database, database:
        required = [row[1] for row in database.execute("PRAGMA table_info(pair)") if row[3]]
        insert = f"INSERT INTO pair ({', '.join(required)}) VALUES (:{', :'.join(required)})"  # noqa: S608  # column names
        database.execute(insert, dict.fromkeys(required, 1) | {"kind": kind})
        database.execute("INSERT INTO membership VALUES ('Observation-o', 'r')")
    upgrade.upgrade(path, keep_copy=False)
    with closing(sqlite3.connect(path)) as database:
        assert result_review.position(database) == (result_review.Position() if is_reviewed else None)
        assert database.execute("SELECT * FROM membership").fetchall() == [("Observation-o", "r", None)]


def test_upgrade_resumes_the_failed_deliveries_of_displayed_copies(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    older_state(path, "0062")
    with closing(sqlite3.connect(path)) as database, database:
        database.executemany(
            "INSERT INTO delivery (pair, state, replaces_copy, side, kind, rank, token, not_before, "
            "attempts, first_at, reason, correlation) "
            "VALUES (?,?,?, 'gosuslugi', 'result', 1, 0, 0, 9, 5, '', '')",
            [(1, "dead", 1), (2, "dead", 0), (3, "waiting", 1)],
        )
    upgrade.upgrade(path, keep_copy=False)
    with closing(sqlite3.connect(path)) as database:
        rows = database.execute("SELECT state, keeps_failing, first_at FROM delivery ORDER BY pair")
        assert rows.fetchall() == [("due", 1, 5), ("dead", 0, 5), ("waiting", 0, 5)]


def test_upgrade_is_aborted_if_backup_fails(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    older_state(path)
    (tmp_path / "state.db.unfinished-copy").mkdir()  # make the path unwritable
    with pytest.raises(Fatal, match="MM-STATE-BACKUP"):
        upgrade.upgrade(path)
    assert upgrade.revision(path) == "0016"


def test_current_database_opens_without_importing_alembic(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    upgrade.upgrade(path)
    script = (
        "import sys; from pathlib import Path; from medmost.store.schema import upgrade; "
        "upgrade.upgrade(Path(sys.argv[1])); "
    )
    script += "sys.exit('alembic' in sys.modules or 'sqlalchemy' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", script, str(path)], check=False, timeout=30).returncode == 0


@pytest.mark.parametrize(
    ("revision", "release"), [("0016", "0.1.0"), ("0034", "0.2.0"), ("0064", "0.12.0"), (None, None)]
)
def test_upgrade_records_the_previous_release(tmp_path: Path, revision, release) -> None:
    path = tmp_path / "state.db"
    if revision:
        older_state(path, revision)
    upgrade.upgrade(path, keep_copy=False)
    with closing(sqlite3.connect(path)) as connection:
        stored = dict(connection.execute("SELECT name, value FROM setting"))
    assert stored.get(upgrade.UPGRADED_FROM) == release
