"""Hooks and fixtures shared by all tests."""

import asyncio
import atexit
import gc
import os
import shutil
import tempfile
from collections import Counter
from collections.abc import Generator, Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from hatch_build import compile_catalogs

from medmost.i18n.system_titles import set_system_titles
from services import brokers
from support import suites
from support.databases import FreshDatabase, databases
from support.unexpected import log_failure, raise_unexpected_errors

TMPFS, MIN_FREE_BYTES = "/dev/shm", 4 << 30  # noqa: S108  # only private directories are created in it
"""An in-memory file system, and the free bytes required to use it. A full run uses about a tenth of that."""


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Exclude objects created during test collection from garbage collection. They live until exit.

    The tests then run with the same collection thresholds as the service.
    """
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        atexit.register(gc.unfreeze)  # otherwise, DuckDB reports its objects as leaked
        gc.set_threshold(100_000, 10, 20)
        gc.enable()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--suite",
        choices=("quick", "rest", "all"),
        help="quick: the tests of `make test` (ignored if paths are given); rest: the others; all: both",
    )


def _suite(config: pytest.Config) -> str | None:
    suite = config.getoption("suite")
    return None if suite == "quick" and config.getoption("file_or_dir") else suite


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    if _suite(config) == "quick" and collection_path.match("test_*.py"):
        return not suites.may_have_quick_tests(collection_path) or None
    return None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Select the suite, and run files with long tests first.

    A long file that started last would occupy one worker while the others are idle.
    """
    suites.mark_release_variants(items)
    suite = _suite(config)
    if suite in {"quick", "rest"}:
        selected = {item for item in items if suites.is_quick(item) == (suite == "quick")}
        config.hook.pytest_deselected(items=[item for item in items if item not in selected])
        items[:] = [item for item in items if item in selected]
    elif suite is None and not os.environ.get("MEDMOST_FULL"):
        for item in items:
            if item.get_closest_marker("full"):
                item.add_marker(pytest.mark.skip(reason="long test: `make test-full` runs it"))
    suites.sort_longest_first(items)


def pytest_configure(config: pytest.Config) -> None:
    """Choose the language, the temporary directory and the directory for shared test servers.

    The servers are shared by the entire run. The main process chooses their directory and stops them.
    """
    compile_catalogs()  # a catalog may have changed since the installation
    _use_default_language()
    if "TMPDIR" not in os.environ:
        _use_tmpfs()
    brokers.choose_state_directory()
    raise_unexpected_errors()
    # Otherwise, a synchronous test that runs first can create a default loop, which is never closed.
    asyncio.set_event_loop(None)


def _use_default_language() -> None:
    """Make commands print Russian, whatever the language of the developer's environment."""
    os.environ.pop("MEDMOST_LANG", None)
    if inherited := os.environ.pop("LC_ALL", None):  # it would override LC_MESSAGES
        os.environ["LANG"] = inherited
    os.environ["LC_MESSAGES"] = "C"


def _use_tmpfs() -> None:
    """Store temporary files in memory if there is enough space.

    Databases, simulators and servers sync every commit to disk, but tests do not need that durability.
    """
    with suppress(OSError):
        if os.access(TMPFS, os.W_OK) and shutil.disk_usage(TMPFS).free > MIN_FREE_BYTES:
            os.environ["TMPDIR"] = TMPFS
            tempfile.tempdir = None  # clear the cached directory


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Print the properties that tests recorded, because worker processes cannot print them.

    Integers are summed by name. Other values are printed unchanged.
    """
    totals: Counter[str] = Counter()
    for report in [entry for entry in terminalreporter.stats.get("", []) if entry.when == "teardown"]:
        for name, value in report.user_properties:
            if isinstance(value, int):
                totals[name] += value
            else:
                terminalreporter.write_line(f"{name}: {value}")
    for name, number in sorted(totals.items()):
        terminalreporter.write_line(f"{name}: {number:,}")
    if _suite(terminalreporter.config) == "quick":
        terminalreporter.write_line(suites.FULL_SUITE_NOTE)


def pytest_sessionfinish(session: pytest.Session) -> None:
    if not hasattr(session.config, "workerinput"):
        brokers.end()


@pytest.fixture(scope="module", autouse=True)
def _default_texts() -> None:
    """Undo the system titles and the language that an earlier file has set for the whole process."""
    set_system_titles({})
    _use_default_language()


@pytest.fixture
def contained_errors(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let medmost log and contain unexpected exceptions, as it does in production."""
    monkeypatch.setattr("medmost.failures.report", log_failure)


@pytest.fixture(scope="session")
def postgresql_url() -> str:
    return brokers.broker("postgresql")


@pytest.fixture(scope="session")
def fresh_postgresql(postgresql_url: str) -> Iterator[FreshDatabase]:
    """Return a function that creates a new state database on the PostgreSQL server."""
    yield from databases(postgresql_url)
