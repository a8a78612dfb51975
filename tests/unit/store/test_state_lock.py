"""The error for a locked database explains why it is locked."""

from __future__ import annotations

from pathlib import Path

import pytest

from medmost.domain.errors import Fatal
from medmost.store.backends.sqlite_lock import UPDATES, StateLock, updating


def lock_error(state: Path) -> str:
    with pytest.raises(Fatal, match="MM-STATE-BUSY") as raised:
        StateLock(state).take()
    return raised.value.en


def test_error_reports_upgrade_in_progress(tmp_path: Path) -> None:
    state = tmp_path / "state.db"
    lock = StateLock(state)
    lock.take()
    with updating(state):
        assert "updating this state" in lock_error(state)
    assert "stop it or talk to it" in lock_error(state)
    lock.release()
    StateLock(state).take()


def test_marker_of_killed_upgrade_is_cleared(tmp_path: Path) -> None:
    state = tmp_path / "state.db"
    (tmp_path / "state.db.lock").write_bytes(UPDATES)
    lock = StateLock(state)
    lock.take()
    assert "stop it or talk to it" in lock_error(state)
    lock.release()
