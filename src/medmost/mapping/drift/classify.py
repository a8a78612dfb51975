"""Classification of schema changes by type and by risk (rule: held-field).

The functions do no I/O. A field is *expected* if most of the records learned so far contain it. A missing
field is considered renamed if a previously unseen path contains a value that is valid in the field's format.
"""

from collections.abc import Iterable
from difflib import SequenceMatcher
from typing import Any, Literal

import msgspec

from medmost.domain.record import Doc, Side
from medmost.mapping import ranges
from medmost.mapping.compiler import lens_of
from medmost.mapping.drift.profile import NULL, LearnedSchema
from medmost.mapping.formats import LENSES, Lens
from medmost.mapping.language import FieldRule, KindRule, RowField
from medmost.mapping.preview import wire_at
from medmost.mapping.value_errors import BadValue

What = Literal["new", "null", "empty", "retyped", "renamed", "lost", "format", "code"]
Risk = Literal["safe", "risky", "breaking"]
LEARNED = 50
"""The number of records to learn from before any change is reported."""
EXPECTED = 0.5
"""A field is expected if more than this fraction of the records contain it."""
MIN_RUN = 3
"""The minimum run of distinct records before a field is considered lost or unreadable."""
MIN_SIMILARITY = 0.55
"""The minimum similarity at which two names are considered a rename."""
_LOOSE = frozenset({"text", "name", "code"})
"""Formats that accept any text. For these, only name similarity can identify a renamed field."""

AMOUNTS = frozenset({"text", "whole", "number"})
"""The types that are valid for a numeric field that also accepts text."""


class SchemaChange(msgspec.Struct, frozen=True, kw_only=True):
    """A detected schema change.

    `field` is empty for an unmapped path. `to` is the new path, and `formats` lists the formats that can
    parse the new value.
    """

    what: What
    risk: Risk
    field: str
    at: str
    to: str = ""
    formats: tuple[str, ...] = ()

    @property
    def code(self) -> str:
        return f"MM-DRIFT-{self.what.upper()}"


def classify_record(
    rule: KindRule,
    side: Side,
    schema: LearnedSchema,
    *,
    own: frozenset[str],
    doc: Doc,
    present: dict[str, str],
    taken: frozenset[str] = frozenset(),
) -> list[SchemaChange]:
    """Return the findings for a record with a new signature. `present` maps its paths to their types.

    The result is empty until enough records are learned. `taken` lists the new paths that are already
    attributed to a known field.
    """
    if schema.records < LEARNED:
        return []
    unknown = [at for at in unknown_paths(rule, side, schema, own, present) if at not in taken]
    findings = _renamed(
        rule, side, schema, doc=doc, present=present, unknown=[at for at in unknown if "[]" not in at]
    )
    mapped = {at: field for field in rule.fields for at in source_paths(field, side)}
    named = {finding.to for finding in findings} | set(mapped)
    findings += [
        SchemaChange(what="new", risk="safe", field="", at=at)
        for at in unknown
        if at not in named and "[]" not in at
    ]
    return findings


def unknown_paths(
    rule: KindRule, side: Side, schema: LearnedSchema, own: frozenset[str], present: Iterable[str]
) -> list[str]:
    """Return the paths that are not in the learned schema, the mapping or the system's metadata."""
    mapped = names_read(rule, side)
    return [
        at for at in present if at not in schema.leaves and at not in mapped and at.split(".")[0] not in own
    ]


def names_read(rule: KindRule, side: Side) -> frozenset[str]:
    """Return every path that the mapping reads. Row members have the form ``list[].key``."""
    paths: set[str] = set()
    for field in rule.fields:
        for at in source_paths(field, side):
            inner = [row.location(side) for row in field.rows]
            paths |= {
                at,
                *(f"{at}[].{key}" for location in inner if location for key in (location.at, *location.also)),
            }
    return frozenset(paths)


def classify_types(
    rule: KindRule, side: Side, schema: LearnedSchema, doc: Doc, present: dict[str, str]
) -> list[SchemaChange]:
    """Return the findings for values in one record whose type is new for their path."""
    if schema.records < LEARNED:
        return []
    leaves = schema.leaves
    unexpected = [
        at
        for at, type_ in present.items()
        if at in leaves and leaves[at].types and type_ not in leaves[at].types
    ]
    if not unexpected:
        return []
    findings = []
    mapped = {at: field for field in rule.fields for at in source_paths(field, side)}
    for at in unexpected:
        field = mapped.get(at)
        if field is not None and present[at] == NULL:
            findings.append(SchemaChange(what="null", risk="risky", field=field.name, at=at))
        elif field is not None and field.words and present[at] in AMOUNTS:
            continue
        elif field is not None:
            findings.append(_retyped(field, side, at, wire_at(doc, at)))
    return findings


def sections_of(rule: KindRule, side: Side) -> tuple[str, ...]:
    """Return the top-level keys that contain nested fields."""
    paths: dict[str, None] = {}
    for field in rule.fields:
        for at in source_paths(field, side):
            key, _, below = at.partition(".")
            if below or field.rows:
                paths[key] = None
    return tuple(paths)


def _renamed(
    rule: KindRule,
    side: Side,
    schema: LearnedSchema,
    *,
    doc: Doc,
    present: dict[str, str],
    unknown: list[str],
) -> list[SchemaChange]:
    """Find missing fields whose value may have moved to a new path.

    The absence of a rarely used field is not evidence, so both its format and its name must match.
    """
    findings: list[SchemaChange] = []
    missing = [
        field
        for field in rule.fields
        if not field.rows
        and (at := source_paths(field, side))
        and schema.share(at)
        and not set(at) & set(present)
    ]
    for to in unknown:
        rated = [
            (score, field)
            for field in missing
            if (score := relocation_score(field, side, to, wire_at(doc, to))) > 0
            and (score >= 1.0 + MIN_SIMILARITY or schema.share(source_paths(field, side)) > EXPECTED)
        ]
        if rated:
            field = max(rated, key=lambda pair: pair[0])[1]
            missing.remove(field)
            findings.append(
                SchemaChange(
                    what="renamed", risk="breaking", field=field.name, at=source_paths(field, side)[0], to=to
                )
            )
    return findings


def relocation_score(field: RowField, side: Side, to: str, wire: Any) -> float:
    """Score a path as the field's new location. The score is 0 if the value is invalid for the field."""
    lens = lens_of(field, side)
    if lens is None or not reads(lens, wire):
        return 0.0
    names = [at.rpartition(".")[2].lower() for at in source_paths(field, side)]
    ratios = (SequenceMatcher(None, name, to.rpartition(".")[2].lower()).ratio() for name in names)
    similarity = max(ratios, default=0.0)  # a path with a selector has no name to compare
    if not field.codes and (lens.canon in _LOOSE or field.words):
        return similarity if similarity >= MIN_SIMILARITY else 0.0
    return 1.0 + similarity


def reads(lens: Lens, wire: Any) -> bool:
    """Return whether the format parses `wire` to a non-empty value."""
    try:
        return lens.read(wire) is not None
    except BadValue:
        return False


def _retyped(field: FieldRule, side: Side, at: str, wire: Any) -> SchemaChange:
    lens = lens_of(field, side)
    if lens is not None and reads(lens, wire):
        return SchemaChange(what="retyped", risk="risky", field=field.name, at=at)
    return SchemaChange(
        what="retyped", risk="breaking", field=field.name, at=at, formats=formats_for(field, side, wire)
    )


def formats_for(field: RowField, side: Side, wire: Any) -> tuple[str, ...]:
    """Return the formats of the field's canonical type that can parse `wire`."""
    lens = lens_of(field, side)
    if lens is None or field.codes:
        return ()
    fitting = (name for name, other in LENSES.items() if other.canon == lens.canon and reads(other, wire))
    return tuple(name for name in fitting if name not in ranges.FORMATS.values())


def source_paths(field: RowField, side: Side) -> tuple[str, ...]:
    """Return the paths from which a field is read, except those with row selectors."""
    location = field.location(side)
    if location is None:
        return ()
    return tuple(at for at in (location.at, *location.also) if "[" not in at)
