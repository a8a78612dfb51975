"""`make same-behavior` passes a refactoring, and reports each sort of planted change."""

import os
import shutil
import subprocess
import sys

import pytest
from tools.behavior.comparison import Comparison

from support.paths import ROOT

pytestmark = pytest.mark.slow

COPIED = (
    "src/medmost",
    "tests/simulation",
    "tests/support",
    "hatch_build.py",
    "pyproject.toml",
    ".gitignore",
)
PLANTED = {
    "request body": (
        "systems/http/client.py",
        "return orjson.dumps(value)",
        "return orjson.dumps(value, option=orjson.OPT_SORT_KEYS)",
        "POST http://",
    ),
    "stored flag": (
        "sync/outbound/requests.py",
        "state.create_sent = True",
        "state.create_sent = False",
        '+"create_sent":false',
    ),
    "delay": ("bootstrap.py", "LEASE_IN_DEADLINES = 3.25", "LEASE_IN_DEADLINES = 3.5", "delivery"),
}
RANDOM_TEST = """
import os, secrets, sqlite3, uuid

def test_random():
    database = sqlite3.connect(":memory:")
    database.execute("CREATE TABLE drawn (value)")
    for value in (os.urandom(8), secrets.token_hex(8), secrets.randbelow(10**8), uuid.uuid4()):
        database.execute("INSERT INTO drawn VALUES (?)", (repr(value),))
"""


@pytest.fixture(scope="module")
def repository(tmp_path_factory):
    directory = tmp_path_factory.mktemp("repository")
    for name in COPIED:
        copy = shutil.copytree if (ROOT / name).is_dir() else shutil.copy
        copy(ROOT / name, directory / name)
    (directory / "tests/test_exit.py").write_text("import os\n\ndef test_exit():\n    os._exit(1)\n")
    (directory / "tests/test_pass.py").write_text("def test_pass():\n    pass\n")
    (directory / "tests/test_random.py").write_text(RANDOM_TEST)
    author = ("-c", "user.name=Test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false")
    for arguments in (("init", "-q"), ("add", "."), (*author, "commit", "-qm", "Base")):
        subprocess.run(["git", *arguments], cwd=directory, check=True)
    return directory


def same_behavior(repository, *arguments):
    command = [sys.executable, "-m", "tools.behavior", "--seeds", "1", "--actions", "5", *arguments]
    environ = os.environ | {"PYTHONPATH": str(ROOT)}
    return subprocess.run(command, cwd=repository, env=environ, capture_output=True, text=True, check=False)


def compare_with_edit(repository, name, old, new):
    file = repository / "src/medmost" / name
    original = file.read_text(encoding="utf-8")
    assert old in original
    file.write_text(original.replace(old, new), encoding="utf-8")
    try:
        return same_behavior(repository)
    finally:
        file.write_text(original, encoding="utf-8")


@pytest.mark.slow
def test_refactoring_passes_and_its_unexecuted_lines_are_listed(repository):
    name, old, *_ = PLANTED["request body"]
    new = "body = orjson.dumps(value)\n    if not body:\n        raise ValueError\n    return body"
    result = compare_with_edit(repository, name, old, new)
    assert result.returncode == 0, result.stdout + result.stderr
    source = (repository / "src/medmost" / name).read_text(encoding="utf-8")
    line = source[: source.index(old)].count("\n") + 3
    assert f"not executed: src/medmost/{name}:{line}\n" in result.stdout
    assert "1 of 4 changed lines were not executed" in result.stdout


@pytest.mark.slow
@pytest.mark.parametrize("change", PLANTED)
@pytest.mark.release
def test_planted_change_is_reported(repository, change):
    name, old, new, shown = PLANTED[change]
    result = compare_with_edit(repository, name, old, new)
    assert result.returncode == 1, result.stdout + result.stderr
    assert "1 differ" in result.stdout
    assert shown in result.stdout


@pytest.mark.slow
@pytest.mark.parametrize(
    "arguments", [("--base", "unknown"), ("--seeds", "0"), ("--seeds", "0", "tests/unknown")]
)
def test_impossible_comparison_is_an_error(repository, arguments):
    result = same_behavior(repository, *arguments)
    assert result.returncode == 2
    assert "Traceback" not in result.stderr


@pytest.mark.slow
@pytest.mark.parametrize(("test", "code"), [("tests/test_pass.py", 0), ("tests/test_exit.py", 2)])
def test_only_a_complete_run_of_tests_is_compared(repository, test, code):
    result = same_behavior(repository, "--seeds", "0", test)
    assert result.returncode == code, result.stdout + result.stderr
    assert ("ended before its last test" in result.stderr) == bool(code)


@pytest.mark.slow
def test_random_values_repeat_in_both_trees(repository):
    result = same_behavior(repository, "--seeds", "0", "tests/test_random.py")
    assert result.returncode == 0, result.stdout + result.stderr
    assert "1 scenarios are the same (7 events)" in result.stdout


@pytest.mark.parametrize(
    ("runs", "outcome"),
    [
        (("a", "a", "a", "a"), "same"),
        (("a", "b", "a", "a"), "same"),
        (("a", "b", "a", "b"), "different"),
        (("a", "b", "c", "d"), "varying"),
        (("a", "b|call failed", "c", "d|call failed"), "different"),
    ],
)
def test_difference_counts_if_it_is_repeatable_or_fails_a_test(runs, outcome):
    result = Comparison.of(*({"test": events.split("|")} for events in runs))
    assert getattr(result, outcome) == ["test"]


def test_scenario_that_only_the_base_has_is_missing():
    assert Comparison.of({"test": []}, {}, {"test": []}, {}).missing == ["test"]
