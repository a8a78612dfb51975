"""Its presence lets every test import the fakes that lie in this folder (`systems_in_memory`)."""

from __future__ import annotations

import gc
import os
import shutil
import tempfile
from collections import Counter
from collections.abc import Generator, Iterator
from contextlib import suppress

import pytest

from services import brokers
from support.databases import FreshDatabase, databases

MEMORY, ENOUGH = "/dev/shm", 4 << 30  # noqa: S108  # private folders are made inside it
"""A file system in memory, and how many free bytes a whole run wants there; it uses a tenth of them."""


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """What is read here stays to the end: the garbage collector walks none of it, now or later."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Files with slow tests begin first: one that began last would keep one process busy
    while the other rests.
    """
    if not os.environ.get("MEDMOST_FULL"):
        for item in items:
            if item.get_closest_marker("full"):
                item.add_marker(pytest.mark.skip(reason="long: MEDMOST_FULL=1 plays it"))
    slow = {item.path for item in items if item.get_closest_marker("slow")}
    items.sort(key=lambda item: item.path not in slow)


def pytest_configure(config: pytest.Config) -> None:
    """Servers that a test asks for serve the whole run:
    the first process names their folder, and ends them.
    """
    if "TMPDIR" not in os.environ:
        _write_to_memory()
    brokers.announce()


def _write_to_memory() -> None:
    """Where there is room: states, stands and servers sync every commit, and no power fails here."""
    with suppress(OSError):
        if os.access(MEMORY, os.W_OK) and shutil.disk_usage(MEMORY).free > ENOUGH:
            os.environ["TMPDIR"] = MEMORY
            tempfile.tempdir = None  # it is found anew


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """What tests have told of: numbers summed by their name, words as they are;
    their own processes print nothing.
    """
    told: Counter[str] = Counter()
    for report in [one for one in terminalreporter.stats.get("", []) if one.when == "teardown"]:
        for name, value in report.user_properties:
            if isinstance(value, int):
                told[name] += value
            else:
                terminalreporter.write_line(f"{name}: {value}")
    for name, number in sorted(told.items()):
        terminalreporter.write_line(f"{name}: {number:,}")


def pytest_sessionfinish(session: pytest.Session) -> None:
    if not hasattr(session.config, "workerinput"):
        brokers.end()


@pytest.fixture(scope="session")
def postgresql_url() -> str:
    return brokers.broker("postgresql")


@pytest.fixture(scope="session")
def fresh_postgresql(postgresql_url: str) -> Iterator[FreshDatabase]:
    """Makes a fresh state database on it with each call."""
    yield from databases(postgresql_url)
