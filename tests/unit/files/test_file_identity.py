"""A file's ID survives changes of its owner and mode, and a copy has another ID."""

import os
import shutil
import time
from pathlib import Path

import pytest

from medmost.files import identity
from medmost.store.recovery_files import RecoveryFiles


@pytest.mark.parametrize("has_creation_time", [True, False])
def test_only_a_copy_is_another_site(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_creation_time: bool
) -> None:
    def site(directory: str) -> str:
        return RecoveryFiles(tmp_path / directory / "state").site

    if not has_creation_time:
        monkeypatch.setattr(identity, "_creation_time_ns", lambda _: None)
    (tmp_path / "live").mkdir()
    original = site("live")
    file = tmp_path / "live/state.site"
    created_ns = file.stat().st_ctime_ns
    while file.stat().st_ctime_ns == created_ns:  # file times advance in ticks
        time.sleep(0.005)
        os.chown(file, os.getuid(), os.getgid())
        file.chmod(0o640)
    shutil.copytree(tmp_path / "live", tmp_path / "copy")
    assert site("live") == original != site("copy")
