"""Tests for progress on stderr: bars in a terminal, periodic lines otherwise."""

from __future__ import annotations

import io
import re
import time

import pytest
from rich.console import Console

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
