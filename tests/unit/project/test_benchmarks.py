"""Every benchmark runs in a tiny size and tells what it measured; how fast anything is, no test asserts."""

from __future__ import annotations

import os
import secrets
import subprocess
import sys
from pathlib import Path

import orjson
import pytest

from support.paths import ROOT

MEMBERS = {"name", "value", "unit", "ceiling", "peer", "ratio"}
KINDS = "organization policy schedule slot visit result vaccination request".split()
ROWS = {f"mapping.read.{kind}" for kind in KINDS} | {
    "merge.level", "merge.changed", "cipher.seal", "cipher.open", "absorb.fresh", "absorb.changed",
    "absorb.unchanged",
    "mapping.policy.gosuslugi", "mapping.policy.emias", "mapping.policy.glom", "mapping.page",
    "mapping.policy.core", "mapping.write.new", "mapping.write.field", "pull", "audit", "deliver",
    "start.help",
    "start.status", "world.stream", "world.memory", "compare", "compare.memory",
    "booking.times", "booking.doctors", "rotate.clock", "rotate.processor", "visible",
    "reread", "document.gost",
}  # fmt: skip


@pytest.mark.slow
@pytest.mark.full
def test_each_benchmark_yields_whole_rows(tmp_path: Path) -> None:
    file = tmp_path / "rows.json"
    command = [sys.executable, "-m", "benchmarks", "--quick", "--json", str(file)]
    environ = {**os.environ, "COLUMNS": "120"}
    done = subprocess.run(
        command, cwd=ROOT, env=environ, capture_output=True, text=True, timeout=120, check=False
    )
    assert done.returncode == 0, done.stderr
    rows = orjson.loads(file.read_bytes())
    assert [row["name"] for row in rows if set(row) != MEMBERS] == []
    assert {row["name"] for row in rows} == ROWS
    for row in rows:
        assert row["value"] > 0
        assert row["unit"] in ("records/s", "bodies/s", "PUT/s", "objects/s", "turns/s", "s", "MB")
        assert (row["ceiling"] is None and row["peer"] is None) == (row["ratio"] is None)
        assert row["name"] in done.stdout


def bench(monkeypatch: pytest.MonkeyPatch, *arguments: str) -> None:
    """Runs the program here: a process of its own would load for seconds. Its logging and garbage collector
    are left as they are.
    """
    from benchmarks import __main__ as program  # slow to load, and every process collects this file

    monkeypatch.setattr(sys, "argv", ["benchmarks", *arguments])
    monkeypatch.setattr(program, "configure", lambda **_: None)
    monkeypatch.setattr(program, "tune_gc", lambda: None)
    program.main()


def test_one_row_alone_can_be_asked_for(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "rows.json"
    bench(monkeypatch, "--quick", "--only", "cipher.open", "--json", str(file))
    assert [row["name"] for row in orjson.loads(file.read_bytes())] == ["cipher.open"]


def test_an_unknown_benchmark_is_wrong_use(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as ended:
        bench(monkeypatch, "--only", "nothing")
    assert ended.value.code == 2
    assert "mapping" in capsys.readouterr().err


def test_an_audit_names_every_planted_difference_and_no_other() -> None:
    """The same as at five million pairs, with differences nobody has seen before."""
    seed = str(secrets.randbelow(10**9))
    command = [
        sys.executable,
        "-m",
        "benchmarks.auditing",
        "--pairs",
        "20000",
        "--seed",
        seed,
        "--memory",
        "128",
    ]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, (seed, done.stdout, done.stderr)
    told = orjson.loads(done.stdout)
    assert told["planted"] == told["reported"]
    assert min(told["planted"].values()) > 0
