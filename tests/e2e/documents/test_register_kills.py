"""medmost is killed while РЭМД does everything wrong: each analysis is registered in its latest version."""

from __future__ import annotations

from pathlib import Path

import pytest

from support.e2e.register_kills import play


@pytest.mark.slow
async def test_killed_medmost_registers_the_latest_analyses(tmp_path: Path) -> None:
    """A small sample; `make register` plays more."""
    assert await play(tmp_path, patients=2, kills=2, share=0.4, seed=3) == []
