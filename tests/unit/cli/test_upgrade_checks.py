"""The checks before an upgrade leave the database alone, and an unsupported SQLite is rejected."""

import sqlite3
from pathlib import Path

import pytest
from typer.testing import CliRunner

from medmost.cli.main import app
from medmost.domain.errors import Fatal
from medmost.store.backends.sqlite import SqliteDatabase
from medmost_stand.auth.credentials import generate_credentials
from medmost_stand.write_config import Addresses, locked, write_config
from support.older_states import older_state

pytestmark = pytest.mark.slow

PREFLIGHT = (["config", "show"], ["mapping", "check"])


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a configuration directory with the database of an earlier release."""
    with locked(tmp_path):
        write_config(tmp_path, generate_credentials(), Addresses(*["http://127.0.0.1:1"] * 3))
    older_state(tmp_path / "state.db")
    monkeypatch.setenv("MEDMOST_CONFIG", str(tmp_path))
    monkeypatch.setenv("MEDMOST_LANG", "en")
    return tmp_path


def preflight() -> list[tuple[int, str]]:
    results = [CliRunner().invoke(app, command) for command in PREFLIGHT]
    return [(result.exit_code, result.output) for result in results]


def report_sqlite(monkeypatch: pytest.MonkeyPatch, version: str) -> None:
    monkeypatch.setattr(sqlite3, "sqlite_version", version)
    monkeypatch.setattr(sqlite3, "sqlite_version_info", tuple(map(int, version.split("."))))


def test_checks_change_no_file(folder: Path) -> None:
    def contents() -> dict[Path, bytes]:
        return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}

    before = contents()
    assert [code for code, _ in preflight()] == [0, 0]
    assert contents() == before


@pytest.mark.parametrize(
    ("name", "text", "code"),
    [
        ("medmost.toml", "[poll]\nmin = -1\n", "MM-CFG"),
        ("medmost.toml", "[horizon]\nunknown = 400\n", "MM-CFG"),
        ("kinds/visit.yaml", "extends: visit\nkey: [unknown]\n", "MM-MAP"),
        ("documents/999/document.xml", "<document/>", "MM-DOC-TEMPLATE"),
    ],
)
def test_checks_find_a_file_that_prevents_startup(folder: Path, name: str, text: str, code: str) -> None:
    (folder / name).parent.mkdir(parents=True, exist_ok=True)
    with (folder / name).open("a", encoding="utf-8") as file:
        file.write(text)
    (output,) = [output for exit_code, output in preflight() if exit_code == 2]
    assert code in output


@pytest.mark.usefixtures("folder")
@pytest.mark.parametrize("command", ["config show", "check", "sync"])
def test_old_sqlite_is_named(monkeypatch: pytest.MonkeyPatch, command: str) -> None:
    report_sqlite(monkeypatch, "3.34.1")
    result = CliRunner().invoke(app, command.split())
    assert result.exit_code == 2
    assert "SQLite 3.34.1, but 3.35.5 or newer" in " ".join(result.output.split())


async def test_oldest_supported_sqlite_opens(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    report_sqlite(monkeypatch, "3.35.4")
    with pytest.raises(Fatal, match="MM-STATE-VERSION"):
        await SqliteDatabase(tmp_path / "state.db").open()
    assert not (tmp_path / "state.db").exists()
    report_sqlite(monkeypatch, "3.35.5")
    await (await SqliteDatabase(tmp_path / "state.db").open()).close()
