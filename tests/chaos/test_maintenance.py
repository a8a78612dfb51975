"""A short version of `make chaos ARGS=--maintenance`."""

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from chaos.maintenance import run_drill

PREVIOUS_BIN = os.environ.get("MEDMOST_FORMER")
pytestmark = [
    pytest.mark.slow,
    pytest.mark.full,
    pytest.mark.timeout(1500),
    pytest.mark.skipif(not PREVIOUS_BIN, reason="needs the previous release, which `make test-full` builds"),
]


@pytest.mark.release
async def test_maintenance_needs_no_operator(
    tmp_path: Path, record_property: Callable[[str, object], None]
) -> None:
    """The drill compares both systems with the traffic after each step."""
    record_property("drill", await run_drill(tmp_path, f"{PREVIOUS_BIN}/python", short=True))
