"""Tests that the compiled and the handwritten policy mappings return the same fields and problems."""

from __future__ import annotations

import os

import pytest
from benchmarks import handwritten_mapping
from benchmarks.records import documents

from medmost.domain.record import BOTH, Side
from medmost.mapping import load_mappings

COUNT = int(os.environ.get("MEDMOST_RECORDS", "6000"))
POLICY = load_mappings()["policy"]
HANDWRITTEN = {Side.GOSUSLUGI: handwritten_mapping.gosuslugi, Side.EMIAS: handwritten_mapping.emias}


@pytest.mark.parametrize("side", BOTH)
def test_compiled_mapping_equals_the_handwritten(side: Side) -> None:
    broken = 0
    for doc in documents(POLICY, side, COUNT, seed=3):
        mapped = POLICY.read(side, doc)
        expected = HANDWRITTEN[side](doc)
        assert (mapped.fields, set(mapped.errors)) == (expected.fields, set(expected.problems))
        broken += bool(mapped.errors)
    assert COUNT * 0.007 < broken < COUNT * 0.03
