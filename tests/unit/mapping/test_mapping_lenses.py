"""Tests of the lens laws for every field of every shipped kind, with thousands of generated values.

GetPut: writing back a value that was read changes nothing, however it is spelled. PutGet: a written value
reads back. The compiled reader must also agree with the field's format on every value.
"""

import os
from random import Random
from typing import Any

import pytest
from msgspec.structs import replace

from medmost.domain.kinds import Style
from medmost.domain.record import BOTH, Doc, Side
from medmost.domain.values import paths
from medmost.mapping import load_mappings
from medmost.mapping.compiler import KindMapping, lens_of
from medmost.mapping.formats import Lens
from medmost.mapping.language import FieldRule, RowField
from medmost.mapping.value_errors import BadValue, missing
from support.unmarked import read_unmarked
from support.value_domains import CLASSES, MISSING, classes_of, draws

pytestmark = pytest.mark.slow

DRAWS = int(os.environ.get("MEDMOST_DRAWS", "2000"))
# The zone is confirmed, because the hold of another offset is no property of a field's format.
MAPPINGS = {
    kind: mapping.with_rule(replace(mapping.rule, time_zone="Europe/Moscow"))
    for kind, mapping in load_mappings().items()
}


def leaves(mapping: KindMapping) -> list[tuple[FieldRule, RowField]]:
    """Return (field, leaf) for every scalar field. The leaf is a row member or the field itself."""
    return [(field, leaf) for field in mapping.rule.fields for leaf in (field.rows or (field,))]


ALL_LEAVES = [
    (kind, side, field, leaf)
    for kind, mapping in MAPPINGS.items()
    for side in BOTH
    for field, leaf in leaves(mapping)
    if field.location(side) is not None and leaf.location(side) is not None
]
IDS = [
    f"{kind}-{side}-{field.name}" + f".{leaf.name}" * (leaf is not field)
    for kind, side, field, leaf in ALL_LEAVES
]


def steps_to(field: FieldRule, leaf: RowField, side: Side) -> list[Any]:
    """Return the path of the field for `put`, using the first row of a list."""
    outer = paths.parse(field.location(side).at) if leaf is not field else ()
    steps: list[Any] = [*(step.key for step in outer), *([0] if outer else [])]
    for step in paths.parse(leaf.location(side).at):
        steps += [step.key, (step.name, step.value)] if step.name else [step.key]
    return steps


def put(node: Any, steps: list[Any], wire: Any) -> Any:
    """Return a copy with `wire` at the path `steps`, which has keys, indexes and row selectors."""
    step = steps[0]
    remaining_steps = steps[1:]
    if isinstance(node, list):
        number = step if step == 0 else next(n for n, row in enumerate(node) if row[step[0]] == step[1])
        return [put(row, remaining_steps, wire) if n == number else row for n, row in enumerate(node)]
    copied = dict(node)
    if remaining_steps:
        copied[step] = put(node[step], remaining_steps, wire)
    elif wire is MISSING:
        copied.pop(step, None)
    else:
        copied[step] = wire
    return copied


def leaf_value(fields: dict[str, Any], field: FieldRule, leaf: RowField) -> Any:
    return fields[field.name] if leaf is field else fields[field.name][0][leaf.name]


def by_format(lens: Lens, wire: Any) -> tuple[Any, bool]:
    """Return the canonical value according to the format, and whether the input is valid."""
    try:
        return lens.read(None if wire is MISSING else wire), True
    except BadValue:
        return None, False


@pytest.mark.parametrize(("kind", "side", "field", "leaf"), ALL_LEAVES, ids=IDS)
def test_lens_laws_hold_for_field(kind: str, side: Side, field: FieldRule, leaf: RowField) -> None:
    mapping = MAPPINGS[kind]
    lens = lens_of(leaf, side)
    location = leaf.location(side)
    assert lens is not None
    sample = mapping.rule.sample.wire_value(side)
    wire_codes = [wire for rule in leaf.codes.values() for wire in rule.wire(side)]
    form = location.form or ""
    missing_classes = classes_of(form)
    law = Law(mapping, side, field, leaf, lens)
    steps = steps_to(field, leaf, side)
    values = draws(location.form, wire_codes, DRAWS, f"{kind} {side} {leaf.name}")
    for wire in {repr(value): value for value in values}.values():  # small domains repeat their values
        missing_classes -= {name for name in missing_classes if CLASSES[name][0](wire)}
        law.holds(put(sample, steps, wire), sample, wire)
    assert not missing_classes, "these value classes were never generated"


class Law:
    """The lens laws for one field on one side."""

    def __init__(
        self, mapping: KindMapping, side: Side, field: FieldRule, leaf: RowField, lens: Lens
    ) -> None:
        self.mapping = mapping
        self.side = side
        self.field = field
        self.leaf = leaf
        self.lens = lens
        self.grows = field.style is Style.GROW
        self.writes = field.location(side).writes and lens.writes
        self.base = mapping.read(side, mapping.rule.sample.wire_value(side)).fields

    def holds(self, doc: Doc, sample: Doc, wire: Any) -> None:
        canonical, is_valid = by_format(self.lens, wire)
        if canonical is not None and self.lens.writes:
            assert self.lens.read(self.lens.write(canonical)) == canonical
        if self.grows:
            return
        reading = read_unmarked(self.mapping, self.side, doc)
        reported = {problem.reason for problem in reading.errors}
        assert leaf_value(reading.fields, self.field, self.leaf) == canonical
        # Such a member must be present but may be empty.
        may_be_empty = self.leaf.empty is not None and wire is not MISSING
        required = self.leaf.required and canonical is None and not may_be_empty
        assert bool(reported) == (not is_valid or required)
        assert reported <= {"missing", "type", "format", "range", "unknown_code"}
        if reported or not self.writes:
            return
        name = self.field.name
        assert self.mapping.write(self.side, {name: reading.fields[name]}, doc) == doc
        written = self.mapping.write(self.side, {name: reading.fields[name]}, sample)
        assert read_unmarked(self.mapping, self.side, written).fields == {
            **self.base,
            name: reading.fields[name],
        }


@pytest.mark.parametrize("side", BOTH)
@pytest.mark.parametrize("kind", MAPPINGS)
def test_invalid_field_does_not_affect_others(kind: str, side: Side) -> None:
    """The fast path for valid records and the field-by-field fallback must return the same values."""
    mapping = MAPPINGS[kind]
    rng = Random(f"{kind} {side}")
    sample = mapping.rule.sample.wire_value(side)
    base = mapping.read(side, sample).fields
    fields = [
        field
        for field in mapping.rule.fields
        if (location := field.location(side)) is not None and not field.rows and "[" not in location.at
    ]
    values = {
        field.name: list(
            draws(
                field.location(side).form,
                [wire for rule in field.codes.values() for wire in rule.wire(side)],
                40,
                f"{kind} {side} {field.name}",
            )
        )
        for field in fields
    }
    for _ in range(DRAWS // 4):
        doc = sample
        expected = dict(base)
        problems = []
        selected = rng.sample(fields, min(3, len(fields)))
        for field in sorted(selected, key=fields.index):
            wire = rng.choice(values[field.name])
            single_reading = read_unmarked(mapping, side, put(sample, steps_to(field, field, side), wire))
            expected[field.name] = single_reading.fields[field.name]
            problems += single_reading.errors
            doc = put(doc, steps_to(field, field, side), wire)
        reading = read_unmarked(mapping, side, doc)
        names_nothing = kind == "vaccination" and expected["infection"] is expected["vaccine"] is None
        if names_nothing and all(problem.field != "infection" for problem in problems):
            problems.append(missing("infection"))
        assert (reading.fields, set(reading.errors)) == (expected, set(problems)), doc
        assert list(reading.fields) == list(base)
