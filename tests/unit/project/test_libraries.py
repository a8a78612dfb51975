"""Tests that vulnerable or outdated dependencies are updated within the documented deadlines."""

import re
import subprocess
from datetime import UTC, date, datetime, timedelta

import pytest
from tools import libraries
from tools.libraries import Open, Promise

from support.paths import ROOT

pytestmark = pytest.mark.slow

TODAY = date(2030, 5, 31)


def open_vulnerability(severity: str, days_ago: int) -> Open:
    return Open("flask", "GHSA-1", severity, TODAY - timedelta(days=days_ago), "not called")  # type: ignore[arg-type]


@pytest.mark.parametrize(("lang", "heading"), [("ru", "Библиотеки"), ("en", "Libraries")])
def test_documented_deadlines_match_the_enforced_ones(lang: str, heading: str) -> None:
    page = (ROOT / "docs" / lang / "security.md").read_text(encoding="utf-8")
    section = page.partition(f"## {heading}\n")[2].partition("\n## ")[0]
    days = libraries.promise_of(ROOT).days
    rows = [int(number) for number in re.findall(r"(?m)^\| \w+ \| (\d+) \|$", section)]
    assert rows == [days["critical"], days["high"], days["medium"], days["low"]]
    assert f"{days['behind']} " in section.partition("| 180 |")[2]


@pytest.mark.parametrize("severity", ["critical", "high", "medium", "low"])
def test_vulnerability_may_stay_open_only_until_its_deadline(severity: str) -> None:
    policy = libraries.promise_of(ROOT)
    for days, on_time in ((policy.days[severity], True), (policy.days[severity] + 1, False)):
        with_vulnerability = Promise(policy.days, [open_vulnerability(severity, days)])
        assert (libraries.late(with_vulnerability, [("flask", "GHSA-1")], TODAY) == []) is on_time


def test_unrecorded_vulnerability_blocks_a_release() -> None:
    policy = Promise(libraries.promise_of(ROOT).days, [open_vulnerability("low", 0)])
    (line,) = libraries.late(policy, [("flask", "GHSA-1"), ("flask", "GHSA-2")], TODAY)
    assert line.startswith("flask GHSA-2: ")


def test_outdated_library_is_reported() -> None:
    newest = libraries.locked_in("alpha==1.10.0 \\\n    --hash=x\nbeta==2.0 ; python_version < '4'\n")
    assert newest == {"alpha": "1.10.0", "beta": "2.0"}
    locked = {"alpha": "1.9.3", "beta": "2.0.1", "gamma": "0.1"}
    assert [line.partition(":")[0] for line in libraries.behind(locked, newest)] == ["alpha 1.9.3"]


def test_no_open_vulnerability_is_overdue() -> None:
    """Fail as soon as a deadline passes, even if the advisory database is unreachable."""
    assert libraries.late(libraries.promise_of(ROOT), [], datetime.now(UTC).date()) == []


def test_latest_versions_are_looked_up_for_the_simulator_but_not_for_medmost(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def resolve(command: list[str], **options: str) -> subprocess.CompletedProcess[str]:
        names = [re.split(r"[^\w-]", line)[0] for line in options["input"].splitlines()]
        return subprocess.CompletedProcess(command, 0, "".join(f"{name}==1\n" for name in names))

    monkeypatch.setattr(subprocess, "run", resolve)
    names = libraries.newest_on(ROOT, TODAY).keys()
    assert {"aiohttp", "mimesis"} <= names
    assert "medmost" not in names
