"""The service waits for a command's lock, and the error for any other lock explains the cause."""

import asyncio
from pathlib import Path

import pytest

from medmost.domain.errors import Fatal
from medmost.store.backends import sqlite_lock
from medmost.store.backends.sqlite_lock import UPDATES, StateLock, updating


def lock_error(state: Path) -> str:
    with pytest.raises(Fatal, match="MM-STATE-BUSY") as raised:
        StateLock(state).acquire()
    return raised.value.en


def test_error_reports_upgrade_in_progress(tmp_path: Path) -> None:
    state = tmp_path / "state.db"
    lock = StateLock(state)
    lock.acquire()
    with updating(state):
        assert "upgrading the database" in lock_error(state)
    assert "stop it or send the command to it" in lock_error(state)
    lock.release()
    StateLock(state).acquire()


def test_marker_of_killed_upgrade_is_cleared(tmp_path: Path) -> None:
    state = tmp_path / "state.db"
    (tmp_path / "state.db.lock").write_bytes(UPDATES)
    lock = StateLock(state)
    lock.acquire()
    assert "stop it or send the command to it" in lock_error(state)
    lock.release()


async def test_service_waits_for_a_command(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sqlite_lock, "MAX_UNMARKED_ATTEMPTS", 1)
    state = tmp_path / "state.db"
    command = StateLock(state)
    service = StateLock(state)
    command.acquire(for_command=True)
    waiting = asyncio.create_task(service.take_after_commands())
    with updating(state):
        await asyncio.sleep(0.05)
    await asyncio.sleep(0.05)
    assert not waiting.done()
    command.release()
    await waiting
    with pytest.raises(Fatal, match="MM-STATE-BUSY"):  # a second service does not wait for the first
        await StateLock(state).take_after_commands()
    service.release()
