"""The disk check covers every volume that medmost depends on."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.server.monitoring_jobs import free_disk_bytes

FULL = "/proc"
"""A file system that reports no free space."""


@pytest.mark.parametrize(
    ("database", "disk_paths", "has_space"),
    [
        (None, (), True),
        (None, (".",), True),
        (None, (FULL,), False),
        (None, ("gone",), False),
        (FULL, (), False),
    ],
)
def test_fullest_disk_counts(
    tmp_path: Path, database: str | None, disk_paths: tuple[str, ...], has_space: bool
) -> None:
    state = SimpleNamespace(on_server=database is None, path=database)
    config: Any = SimpleNamespace(
        folder=tmp_path, state=state, notices=SimpleNamespace(disk_paths=disk_paths)
    )
    assert (free_disk_bytes(config) > 0) == has_space
