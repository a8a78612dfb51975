"""Check that every patch still applies and that the whole-engine simulation detects a sample of them.

`make simulate ARGS=--planted` runs all patches.
"""

from __future__ import annotations

import os

import pytest

from simulation.patch_runner import detect
from simulation.patches import MISTAKES, Mistake

QUICK = (
    "an update omits the expected version",
    "a response updates the baseline of all fields",
    "the journal contains policy numbers",
    "the log contains record contents",
    "an erased patient's key is retained",
)
"""The mistakes that are detected within one or two seeds."""
SAMPLE = tuple(mistake for mistake in MISTAKES if mistake.name in QUICK)


@pytest.mark.parametrize("mistake", SAMPLE, ids=[mistake.name for mistake in SAMPLE])
def test_patch_is_detected(mistake: Mistake) -> None:
    first = int(os.environ.get("MEDMOST_SIMULATION_SEED") or 0)
    assert detect(mistake, first, 12).seed is not None
