"""Tests that file errors include the owner and a fix, and that the service can use files created by root."""

import os
import shutil
import sqlite3
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from medmost.config import load_config
from medmost.config.defaults import write_defaults
from medmost.domain.errors import Fatal
from medmost.files.access import inherit_owner, invalid_character_hint, make_directory, reason, to_file_error
from medmost.store.backends.sqlite_lock import StateLock

NOBODY_UID = 65534
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can switch users")


@pytest.fixture
def shared_directory() -> Iterator[Path]:
    """Yield a directory that every user can access."""
    directory = Path(tempfile.mkdtemp())
    directory.chmod(0o755)
    yield directory
    shutil.rmtree(directory)


@pytest.fixture
def ordinary_user() -> Iterator[None]:
    """Run the test as an unprivileged user, even if pytest runs as root."""
    root = os.geteuid() == 0
    if root:
        os.seteuid(NOBODY_UID)
    yield
    if root:
        os.seteuid(0)


def write_error(path: Path) -> Fatal:
    """Return the error for a file that cannot be written."""
    try:
        path.write_text("x")
    except OSError as error:
        converted = to_file_error(error)
        assert converted is not None
        return converted
    raise AssertionError("it was written")


def test_missing_directory_is_reported(tmp_path: Path) -> None:
    missing = tmp_path / "none" / "file"
    assert write_error(missing).en == f"{missing}: directory {missing.parent} does not exist"


def test_missing_file_is_reported(tmp_path: Path) -> None:
    with pytest.raises(FileNotFoundError) as caught:
        (tmp_path / "file").read_text()
    assert reason(tmp_path / "file", caught.value)[1] == f"file {tmp_path / 'file'} does not exist"


def test_missing_file_in_another_users_directory_is_reported_as_missing(
    shared_directory: Path, ordinary_user: None
) -> None:
    with pytest.raises(FileNotFoundError) as caught:
        Path("/usr/none").read_text()
    assert reason(Path("/usr/none"), caught.value) == ("файла /usr/none нет", "file /usr/none does not exist")


def test_file_instead_of_a_directory_is_reported(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    assert write_error(tmp_path / "file" / "below").en == f"{tmp_path / 'file'} is a file, not a directory"
    assert "is a directory, not a file" in write_error(tmp_path).en
    unnamed = sqlite3.OperationalError("unable to open database file")
    assert (
        reason(tmp_path / "file" / "copy.db", unnamed)[1] == f"{tmp_path / 'file'} is a file, not a directory"
    )
    assert reason(tmp_path, unnamed)[1] == f"{tmp_path} is a directory, not a file"


def test_error_without_a_file_is_not_converted() -> None:
    assert to_file_error(ConnectionRefusedError(111, "refused")) is None


def test_permission_error_suggests_chmod(shared_directory: Path, ordinary_user: None) -> None:
    with tempfile.TemporaryDirectory() as temp_dir:
        file = Path(temp_dir) / "file"
        file.touch(mode=0o400)
        assert f"chmod u+rwX {file}" in write_error(file).ru


@as_root
def test_ownership_error_names_the_owner_and_suggests_chown(
    shared_directory: Path, request: pytest.FixtureRequest
) -> None:
    state = shared_directory / "state.db"
    state.with_name("state.db.lock").touch(mode=0o600)
    request.getfixturevalue("ordinary_user")
    with pytest.raises(Fatal, match="MM-STATE-WRITE") as caught:
        StateLock(state).acquire()
    assert "root" in caught.value.ru
    assert f"chown nobody {state}.lock" in caught.value.ru
    assert "chown" not in reason(shared_directory / "copy.db", sqlite3.OperationalError("unable to open"))[0]


@as_root
def test_files_created_by_root_belong_to_the_service_user(shared_directory: Path) -> None:
    os.chown(shared_directory, NOBODY_UID, NOBODY_UID)
    write_defaults(shared_directory)
    make_directory(shared_directory / "backups" / "old", 0o700)
    lock = StateLock(shared_directory / "state.db")
    lock.acquire()
    lock.release()
    (shared_directory / "other").touch()
    inherit_owner(shared_directory / "other")
    assert {path.stat().st_uid for path in shared_directory.rglob("*")} == {NOBODY_UID}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('name = \u00a0"a"', "no-break space"),
        ("a: 1\n\tb: 2", "tab"),
        ("name = “a”", "typographic quotes"),
        ('name = "a"\tb', ""),
    ],
)
def test_invisible_character_is_reported(text: str, message: str) -> None:
    assert message in invalid_character_hint(text, tabs=True)[1]
    assert bool(invalid_character_hint(text, tabs=True)[1]) is bool(message)


def test_no_break_space_in_configuration_is_reported(tmp_path: Path) -> None:
    write_defaults(tmp_path / "new")
    settings = tmp_path / "new" / "medmost.toml"
    settings.write_text(settings.read_text().replace(" = ", " =\u00a0", 1))
    with pytest.raises(Fatal, match="no-break space"):
        load_config(tmp_path / "new", {})
