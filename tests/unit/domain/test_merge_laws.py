"""Properties of the merge that hold for any state of the two sides."""

import copy
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from medmost.domain.kinds import Field, Kind, Owner, Style
from medmost.domain.merge import MergeResult, merge, update_baselines
from medmost.domain.pair import Pair
from medmost.domain.record import BOTH, Side, SideState

pytestmark = pytest.mark.slow

VALUES = st.sampled_from(["a", "b", "c", None])
STATES = st.sampled_from(["booked", "arrived", "fulfilled", "cancelled", None])
ORDER = {"booked": ("arrived", "fulfilled", "cancelled"), "arrived": ("fulfilled",)}
SWAPPED = {Owner.GOSUSLUGI: Owner.EMIAS, Owner.EMIAS: Owner.GOSUSLUGI, Owner.PERSON: Owner.PERSON}
OWNERS = st.sampled_from(list(SWAPPED))


@st.composite
def cases(draw: st.DrawFn) -> tuple[Pair, Kind]:
    fields = [Field(name=name, owner=draw(OWNERS)) for name in ("f", "g", "h")]
    fields.append(Field(name="state", style=Style.FORWARD, order=ORDER))
    source = draw(st.sampled_from([None, None, *BOTH]))
    creates = BOTH if source is None else (source.other,)
    kind = Kind(
        name="thing",
        collection="things",
        title_ru="",
        title_en="",
        fields=tuple(fields),
        key=("f",),
        source=source,
        creates=creates,
        clinical=draw(st.booleans()),
    )
    return Pair(id=1, kind="thing", gosuslugi=draw(sides()), emias=draw(sides())), kind


@st.composite
def sides(draw: st.DrawFn) -> SideState:
    presence = draw(st.sampled_from(["here", "here", "here", "never", "gone"]))
    values = {"f": VALUES, "g": VALUES, "h": VALUES, "state": STATES}
    baseline = None if draw(st.booleans()) else draw(st.fixed_dictionaries({}, optional=values))
    state = SideState(presence=presence, baseline=None if presence == "never" else baseline)
    if presence == "here":
        state.ref = "r"
        state.version = 1
        state.current = draw(st.fixed_dictionaries(values))
        state.doc = {}
    return state


def swapped(pair: Pair, kind: Kind) -> tuple[Pair, Kind]:
    fields = tuple(msgspec.structs.replace(field, owner=SWAPPED[field.owner]) for field in kind.fields)
    source = kind.source.other if kind.source else None
    creates = tuple(side.other for side in kind.creates)
    other = copy.deepcopy(pair)
    other.gosuslugi, other.emias = other.emias, other.gosuslugi
    return other, msgspec.structs.replace(kind, fields=fields, source=source, creates=creates)


def plans(merged: MergeResult, *, other_way: bool = False) -> dict[str, Any]:
    def name(side: Side) -> Side:
        return side.other if other_way else side

    return {
        "writes": {name(side): (plan.op, plan.fields) for side, plan in merged.writes.items()},
        "conflicts": {
            field: values[::-1] if other_way else values for field, values in merged.conflicts.items()
        },
        "decided": {
            (decision.field, name(decision.winner), decision.losing_value) for decision in merged.decided
        },
        "level": set(merged.in_sync),
        "foreign": merged.foreign,
        "over": merged.finished,
    }


@given(cases())
def test_merge_does_not_mutate_its_input(case: tuple[Pair, Kind]) -> None:
    pair, kind = case
    before = copy.deepcopy(pair)
    merge(pair, kind)
    assert pair == before


@given(cases())
def test_updating_baselines_does_not_change_plan(case: tuple[Pair, Kind]) -> None:
    pair, kind = case
    first = merge(pair, kind)
    update_baselines(pair, first)
    assert plans(merge(pair, kind)) == plans(first)


@given(cases())
def test_merge_is_symmetric(case: tuple[Pair, Kind]) -> None:
    pair, kind = case
    assert plans(merge(*swapped(pair, kind)), other_way=True) == plans(merge(pair, kind))


@given(cases())
def test_written_values_come_from_other_side(case: tuple[Pair, Kind]) -> None:
    pair, kind = case
    for side, plan in merge(pair, kind).writes.items():
        for name, value in plan.fields.items():
            assert value == (pair.side(side.other).current or {}).get(name)


@given(cases())
def test_nothing_is_written_if_sides_are_equal(case: tuple[Pair, Kind]) -> None:
    pair, kind = case
    pair.emias = copy.deepcopy(pair.gosuslugi)
    if pair.gosuslugi.presence == "here":
        merged = merge(pair, kind)
        assert not merged.writes
        assert not merged.conflicts


@given(cases())
def test_only_changed_fields_are_written(case: tuple[Pair, Kind]) -> None:
    pair, kind = case
    for state in (pair.gosuslugi, pair.emias):
        state.baseline = dict(state.current) if state.current else state.baseline
    if pair.gosuslugi.presence == pair.emias.presence == "here":
        assert not merge(pair, kind).writes


@given(cases())
def test_field_is_written_to_one_side_only(case: tuple[Pair, Kind]) -> None:
    pair, kind = case
    merged = merge(pair, kind)
    written = [name for plan in merged.writes.values() for name in plan.fields]
    assert len(written) == len(set(written))
    assert not set(written) & (set(merged.conflicts) | set(merged.in_sync))


@given(cases())
def test_merge_converges_after_applying_writes(case: tuple[Pair, Kind]) -> None:
    pair, kind = case
    merged = merge(pair, kind)
    for side, plan in merged.writes.items():
        state = pair.side(side)
        other = pair.side(side.other)
        if plan.op == "delete":
            state.presence = "gone"
            state.current = None
            continue
        state.presence, state.current = "here", {**(state.current or {}), **plan.fields}
        for name in plan.fields:
            state.baseline = {**(state.baseline or {}), name: plan.fields[name]}
            other.baseline = {**(other.baseline or {}), name: (other.current or {}).get(name)}
    if merged.writes:
        assert not merge(pair, kind).writes
