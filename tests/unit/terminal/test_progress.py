"""Tests for progress on stderr: bars in a terminal, periodic lines otherwise."""

import io
import re
import sqlite3
import time
from contextlib import closing
from pathlib import Path

import pytest
from rich.console import Console

from medmost.store.backends import sqlite_backup
from medmost.terminal import progress
from medmost.terminal.progress import show_progress


def use_stderr(monkeypatch: pytest.MonkeyPatch, *, terminal: bool) -> io.StringIO:
    stream = io.StringIO()
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setattr(
        progress, "err", Console(file=stream, force_terminal=terminal, markup=False, width=100)
    )
    return stream


def wait_for(stream: io.StringIO, text: str) -> None:
    deadline = time.monotonic() + 30
    while text not in stream.getvalue():
        assert time.monotonic() < deadline, stream.getvalue()
        time.sleep(0.01)


def test_pipe_gets_periodic_lines(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    stream = use_stderr(monkeypatch, terminal=False)
    monkeypatch.setattr(progress, "FIRST_LINE_SECONDS", 0.01)
    monkeypatch.setattr(progress, "LINE_INTERVAL_SECONDS", 0.01)
    with show_progress("sync") as report:
        wait_for(stream, "Синхронизация…\n")
        report("backup", 30, 120)
        wait_for(stream, "Резервное копирование: 30 из 120 (25 %)\n")
    assert re.fullmatch(r"(\[\d\d:\d\d\] [^\x1b\n]+\n)+", stream.getvalue())
    assert capsys.readouterr().out == ""


def test_short_work_prints_nothing_into_a_pipe(monkeypatch: pytest.MonkeyPatch) -> None:
    stream = use_stderr(monkeypatch, terminal=False)
    monkeypatch.setattr(progress, "FIRST_LINE_SECONDS", 3600)
    with show_progress("sync") as report:
        report("backup", 1, 2)
    assert stream.getvalue() == ""


def test_terminal_gets_bars(monkeypatch: pytest.MonkeyPatch) -> None:
    stream = use_stderr(monkeypatch, terminal=True)
    with show_progress("check") as report:
        report("check", 1, 4)
        wait_for(stream, "1 из 4 (25 %)")
    assert "━" in stream.getvalue()


def test_backup_reports_pages_and_copies_one_snapshot(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sqlite_backup, "_PAGES_PER_STEP", 2)
    copied = []
    with closing(sqlite3.connect(tmp_path / "state.db", isolation_level=None)) as writer:
        writer.executescript("PRAGMA journal_mode = wal; CREATE TABLE t AS SELECT zeroblob(40000) AS body")

        def write_meanwhile(step: str, done: int, _total: int | None) -> None:
            if step == "backup":
                assert done not in copied, "the backup has restarted"
                copied.append(done)
                writer.execute("INSERT INTO t VALUES (1)")

        sqlite_backup.back_up(tmp_path / "state.db", tmp_path / "copy.db", write_meanwhile)
    assert len(copied) > 3
    with closing(sqlite3.connect(tmp_path / "copy.db")) as copy:
        assert copy.execute("SELECT COUNT(*) FROM t").fetchone() == (1,)
