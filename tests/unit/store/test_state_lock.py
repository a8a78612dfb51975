"""Who finds a state locked is told why."""

from __future__ import annotations

from pathlib import Path

import pytest

from medmost.domain.errors import Fatal
from medmost.store.backends.sqlite_lock import UPDATES, StateLock, updating


def refusal(state: Path) -> str:
    with pytest.raises(Fatal, match="MM-STATE-BUSY") as refused:
        StateLock(state).take()
    return refused.value.en


def test_update_of_a_large_state_is_named_to_others(tmp_path: Path) -> None:
    state = tmp_path / "state.db"
    lock = StateLock(state)
    lock.take()
    with updating(state):
        assert "updating this state" in refusal(state)
    assert "stop it or talk to it" in refusal(state)
    lock.release()
    StateLock(state).take()


def test_word_of_a_killed_update_does_not_stay(tmp_path: Path) -> None:
    state = tmp_path / "state.db"
    (tmp_path / "state.db.lock").write_bytes(UPDATES)
    lock = StateLock(state)
    lock.take()
    assert "stop it or talk to it" in refusal(state)
    lock.release()
