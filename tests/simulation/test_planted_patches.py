"""Check that every patch still applies and that the whole-engine simulation detects a sample of them.

`make simulate ARGS=--planted` runs all patches.
"""

from __future__ import annotations

import os
from collections import Counter

import pytest

from simulation.patch_runner import SOURCE, detect
from simulation.patches import AREAS, MISTAKES, Mistake

QUICK = (
    "an update omits the expected version",
    "a response updates the baseline of all fields",
    "the journal contains policy numbers",
    "the log contains record contents",
    "an erased patient's key is retained",
)
"""The mistakes that are detected within one or two seeds."""
SAMPLE = tuple(mistake for mistake in MISTAKES if mistake.name in QUICK)


def test_every_area_has_mistakes() -> None:
    counts = Counter(mistake.area for mistake in MISTAKES)
    assert len(MISTAKES) >= 40
    assert all(counts[area] >= 8 for area in AREAS)


@pytest.mark.parametrize("mistake", MISTAKES, ids=[mistake.name for mistake in MISTAKES])
def test_patch_still_applies(mistake: Mistake) -> None:
    assert (SOURCE / mistake.file).read_text().count(mistake.original) == 1


@pytest.mark.parametrize("mistake", SAMPLE, ids=[mistake.name for mistake in SAMPLE])
def test_patch_is_detected(mistake: Mistake) -> None:
    first = int(os.environ.get("MEDMOST_SIMULATION_SEED") or 0)
    assert detect(mistake, first, 12).seed is not None
