"""Tests for a field that both sides have changed although one side is authoritative."""

import msgspec
import pytest

from medmost.domain.merge import merge
from medmost.domain.record import Side
from support.merge_cases import Bench, Spec


@pytest.mark.parametrize(
    ("name", "conflicts", "targets"), [("policy", ["f"], []), ("thing", [], [Side.GOSUSLUGI])]
)
def test_source_overwrites_a_reviewed_field_except_in_a_policy(name, conflicts, targets):
    bench = Bench()
    kind = bench.kind((Spec("f", owner="person"),), "emias", clinical=False)
    bench.pair.gosuslugi.current = {"f": "Анна"}
    bench.pair.emias.current = {"f": "Вера"}
    merged = merge(bench.pair, msgspec.structs.replace(kind, name=name))
    assert (list(merged.conflicts), list(merged.writes)) == (conflicts, targets)
