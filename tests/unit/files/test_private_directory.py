"""Tests that temporary directories with patient data are deleted when their process no longer needs them."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from medmost.files.tempdir import DIRECTORY_PREFIX, PrivateDirectory, delete_abandoned_directories

HOLDER_SCRIPT = """
import sys, time
from medmost.files.tempdir import PrivateDirectory
directory = PrivateDirectory()
print(directory.name, flush=True)
time.sleep(600)
"""


def test_directory_left_by_a_killed_process_is_deleted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    environ = {**os.environ, "TMPDIR": str(tmp_path)}
    with subprocess.Popen(
        [sys.executable, "-c", HOLDER_SCRIPT], stdout=subprocess.PIPE, env=environ
    ) as process:
        assert process.stdout is not None
        directory = Path(process.stdout.readline().decode().strip())
        assert directory.parent == tmp_path
        (directory / "state.db").write_text("a copy")
        os.utime(directory, (0, 0))
        new = tmp_path / f"{DIRECTORY_PREFIX}new"  # its creator has not locked it yet
        new.mkdir()
        delete_abandoned_directories()
        assert directory.exists(), "its process is still running"
        process.kill()
        process.wait()
        with PrivateDirectory() as private_dir:
            assert Path(private_dir).stat().st_mode & 0o777 == 0o700
            assert {entry.name for entry in tmp_path.iterdir()} == {new.name, Path(private_dir).name}
    assert list(tmp_path.iterdir()) == [new]
