"""The state's schema: what a file has, what this program wants, and what happens in between."""

from __future__ import annotations

import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest
from alembic import command
from alembic.config import Config
from alembic.script import ScriptDirectory
from sqlalchemy import create_engine

from medmost.domain.errors import Fatal
from medmost.store.schema import upgrade


def test_newest_file_is_the_head_of_the_migrations() -> None:
    config = Config()
    config.set_main_option("script_location", str(upgrade.MIGRATIONS))
    assert ScriptDirectory.from_config(config).get_current_head() == upgrade.newest()


def test_an_empty_place_gets_every_table(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    assert upgrade.revision(path) is None
    upgrade.upgrade(path)
    assert upgrade.revision(path) == upgrade.newest()
    with closing(sqlite3.connect(path)) as base:
        assert base.execute("SELECT COUNT(*) FROM pair").fetchone() == (0,)


@pytest.mark.parametrize("name", ["2026?", "50%", "a%20b", "№ 1 #2"])
def test_a_folder_may_have_any_name(tmp_path: Path, name: str) -> None:
    """As a text in an address, part of such a name is left out, and another file is made."""
    folder = tmp_path / name
    folder.mkdir()
    upgrade.upgrade(folder / "state.db")
    assert upgrade.revision(folder / "state.db") == upgrade.newest()
    assert list(tmp_path.iterdir()) == [folder]


def test_a_newer_state_is_refused_untouched(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    upgrade.upgrade(path)
    with closing(sqlite3.connect(path)) as base, base:
        base.execute("UPDATE alembic_version SET version_num = '9999'")
    with pytest.raises(Fatal, match="9999") as refused:
        upgrade.upgrade(path)
    assert refused.value.code == "MM-STATE-NEWER"
    assert upgrade.revision(path) == "9999"


def older_state(path: Path, revision: str = "0016") -> None:
    """A state as a program before left it, with one setting in it."""
    config = Config()
    config.set_main_option("script_location", str(upgrade.MIGRATIONS))
    with create_engine(f"sqlite:///{path}").connect() as connection:
        config.attributes["connection"] = connection
        command.upgrade(config, revision)
        connection.exec_driver_sql("INSERT INTO setting (name, value) VALUES ('mode', 'before')")
        connection.commit()


def test_an_update_leaves_a_copy_of_the_state(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    older_state(path)
    upgrade.upgrade(path)
    upgrade.upgrade(path)
    (copy,) = tmp_path.glob("state.db.*")
    assert copy.name.startswith("state.db.before-update-")
    assert copy.stat().st_mode & 0o777 == 0o600
    assert (upgrade.revision(copy), upgrade.revision(path)) == ("0016", upgrade.newest())
    with closing(sqlite3.connect(copy)) as base:
        assert base.execute("SELECT value FROM setting WHERE name = 'mode'").fetchone() == ("before",)


def test_no_copy_means_no_update(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    older_state(path)
    (tmp_path / "state.db.unfinished-copy").mkdir()  # nothing can be written there
    with pytest.raises(Fatal, match="MM-STATE-BACKUP"):
        upgrade.upgrade(path)
    assert upgrade.revision(path) == "0016"


def test_a_present_state_opens_without_alembic(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    upgrade.upgrade(path)
    told = (
        "import sys; from pathlib import Path; from medmost.store.schema import upgrade; "
        "upgrade.upgrade(Path(sys.argv[1])); "
    )
    told += "sys.exit('alembic' in sys.modules or 'sqlalchemy' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", told, str(path)], check=False, timeout=30).returncode == 0
