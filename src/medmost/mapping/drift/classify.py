"""What a changed shape means for a mapping: new, lost, renamed, retyped; safe, risky or breaking
(rule: held-field).

Pure. A field is *expected* where most records learned so far have it; whether one that is missing was renamed
is told by a place nobody has seen before, that holds what the field's own format reads.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from difflib import SequenceMatcher
from typing import Any, Literal

import msgspec

from medmost.domain.record import Doc, Side
from medmost.mapping.compiler import lens_of
from medmost.mapping.drift.profile import NULL, Profile, Shape
from medmost.mapping.formats import LENSES, Lens
from medmost.mapping.language import FieldRule, KindRule, RowField
from medmost.mapping.preview import wire_at
from medmost.mapping.value_errors import BadValue

What = Literal["new", "null", "retyped", "renamed", "lost", "format", "code"]
Risk = Literal["safe", "risky", "breaking"]
LEARNED = 50
"""Records before anything is called a change."""
EXPECTED = 0.5
"""A field is missed where more than this share of the records had it."""
CERTAIN, DOUBT = 0.98, 1e-3
"""No share counts as more certain than the first; rarer than the second is no chance any more."""
RARE = 0.1
"""Another name of a field that fewer records used does not stand for the usual one."""
LEAST_RUN = 3
"""Different records in a row, at least, before a field counts as lost, or as unreadable."""
ALWAYS, LONG_RUN, HARD_DOUBT = 0.995, 8, 1e-6
"""A field with a smaller share than the first is left out at times: it takes a longer, rarer run."""
ALIKE = 0.55
"""Names count as one name that was changed from this likeness on."""
_LOOSE = frozenset({"text", "name", "code"})
"""Formats that read any text: only the likeness of the names tells whether it is the same field."""


AMOUNTS = frozenset({"text", "whole", "number"})
"""Types that a field may have in turn whose numbers may be words."""


class Finding(msgspec.Struct, frozen=True, kw_only=True):
    """`field` is empty for a place that no rule names.

    `to`: the new place; `formats`: those that read it now.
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


def look(
    rule: KindRule,
    side: Side,
    shape: Shape,
    own: frozenset[str],
    doc: Doc,
    shown: dict[str, str],
    taken: frozenset[str] = frozenset(),
) -> list[Finding]:
    """What one record of a signature never met says, `shown` being its places.

    Nothing before enough is learned. `taken`: new places that hold the value of a known field.
    """
    if shape.records < LEARNED:
        return []
    unknown = [at for at in unknown_places(rule, side, shape, own, shown) if at not in taken]
    found = _renamed(rule, side, shape, doc, shown, [at for at in unknown if "[]" not in at])
    mapped = {at: field for field in rule.fields for at in places_of(field, side)}
    named = {one.to for one in found} | set(mapped)
    found += [
        Finding(what="new", risk="safe", field="", at=at)
        for at in unknown
        if at not in named and "[]" not in at
    ]
    return found


def unknown_places(
    rule: KindRule, side: Side, shape: Shape, own: frozenset[str], shown: Iterable[str]
) -> list[str]:
    """Places that no record learned so far had, and neither the mapping nor the system itself names."""
    mapped = names_read(rule, side)
    return [at for at in shown if at not in shape.leaves and at not in mapped and at.split(".")[0] not in own]


def names_read(rule: KindRule, side: Side) -> frozenset[str]:
    """Every place that the mapping reads, members of rows as ``list[].key``."""
    found: set[str] = set()
    for field in rule.fields:
        for at in places_of(field, side):
            inner = [row.place(side) for row in field.rows]
            found |= {at, *(f"{at}[].{key}" for place in inner if place for key in (place.at, *place.also))}
    return frozenset(found)


def look_at_types(rule: KindRule, side: Side, shape: Shape, doc: Doc, shown: dict[str, str]) -> list[Finding]:
    """Values of a type that their place never had, in one record."""
    if shape.records < LEARNED:
        return []
    leaves = shape.leaves
    strange = [
        at
        for at, type_ in shown.items()
        if at in leaves and leaves[at].types and type_ not in leaves[at].types
    ]
    if not strange:
        return []
    found = []
    mapped = {at: field for field in rule.fields for at in places_of(field, side)}
    for at in strange:
        field = mapped.get(at)
        if field is not None and shown[at] == NULL:
            found.append(Finding(what="null", risk="risky", field=field.name, at=at))
        elif field is not None and field.words and shown[at] in AMOUNTS:
            continue
        elif field is not None:
            found.append(_retyped(field, side, at, wire_at(doc, at)))
    return found


def sections_of(rule: KindRule, side: Side) -> tuple[str, ...]:
    """Keys of a record below which there are fields."""
    found: dict[str, None] = {}
    for field in rule.fields:
        for at in places_of(field, side):
            key, _, below = at.partition(".")
            if below or field.rows:
                found[key] = None
    return tuple(found)


def _renamed(
    rule: KindRule, side: Side, shape: Shape, doc: Doc, shown: dict[str, str], unknown: list[str]
) -> list[Finding]:
    """Finds absent fields whose value may stand at a new place.

    Of a field that few records have, its absence says nothing:
    both its format and its name have to fit there.
    """
    found: list[Finding] = []
    missing = [
        field
        for field in rule.fields
        if not field.rows and (at := places_of(field, side)) and shape.share(at) and not set(at) & set(shown)
    ]
    for to in unknown:
        rated = [
            (mark, field)
            for field in missing
            if (mark := likeness(field, side, to, wire_at(doc, to))) > 0
            and (mark >= 1.0 + ALIKE or shape.share(places_of(field, side)) > EXPECTED)
        ]
        if rated:
            field = max(rated, key=lambda one: one[0])[1]
            missing.remove(field)
            found.append(
                Finding(
                    what="renamed", risk="breaking", field=field.name, at=places_of(field, side)[0], to=to
                )
            )
    return found


def likeness(field: RowField, side: Side, to: str, wire: Any) -> float:
    """How likely a place is the field's new one: 0 where its format does not read what is there."""
    lens = lens_of(field, side)
    if lens is None or not reads(lens, wire):
        return 0.0
    names = [at.rpartition(".")[2].lower() for at in places_of(field, side)]
    alike = max(SequenceMatcher(None, name, to.rpartition(".")[2].lower()).ratio() for name in names)
    if not field.codes and (lens.canon in _LOOSE or field.words):
        return alike if alike >= ALIKE else 0.0
    return 1.0 + alike


def reads(lens: Lens, wire: Any) -> bool:
    """Whether a format finds a value there."""
    try:
        return lens.read(wire) is not None
    except BadValue:
        return False


def _retyped(field: FieldRule, side: Side, at: str, wire: Any) -> Finding:
    lens = lens_of(field, side)
    if lens is not None and reads(lens, wire):
        return Finding(what="retyped", risk="risky", field=field.name, at=at)
    return Finding(
        what="retyped", risk="breaking", field=field.name, at=at, formats=formats_for(field, side, wire)
    )


def formats_for(field: FieldRule, side: Side, wire: Any) -> tuple[str, ...]:
    """Formats of the field's own sort that read what is shown now."""
    lens = lens_of(field, side)
    if lens is None or field.codes:
        return ()
    return tuple(name for name, other in LENSES.items() if other.canon == lens.canon and reads(other, wire))


def lacking(rule: KindRule, side: Side, profile: Profile, told: Hashable) -> frozenset[str]:
    """Fields that most records have and those of this signature do not; none before enough is learned."""
    if told not in profile.lacking:
        shape, shown = profile.shape, set(profile.known[told])
        profile.lacking[told] = frozenset(
            field.name
            for field in (rule.fields if shape.records >= LEARNED else ())
            if not field.rows and (at := places_of(field, side)) and _misses(shape, at, shown)
        )
    return profile.lacking[told]


def _misses(shape: Shape, at: tuple[str, ...], shown: set[str]) -> bool:
    """An expected field is not there, or only under a name of it that this system hardly ever used."""
    if at[0] in shown or shape.share(at) <= EXPECTED:
        return False
    return all(other not in shown or shape.share((other,)) < RARE for other in at[1:])


def is_lost(share: float, run: int, *, always: bool = False) -> bool:
    """Is `run` different records without a field, one after the other, no chance any more?

    `always`: no record was without it before this run.
    """
    # people who enter one record after the other leave the same fields out
    often = share < ALWAYS and not always
    if share <= EXPECTED or run < (LONG_RUN if often else LEAST_RUN):
        return False
    chance: float = (1 - min(share, CERTAIN)) ** run
    return chance < (HARD_DOUBT if often else DOUBT)


def places_of(field: RowField, side: Side) -> tuple[str, ...]:
    """Where a field is read from; places inside picked rows are not followed."""
    place = field.place(side)
    if place is None:
        return ()
    return tuple(at for at in (place.at, *place.also) if "[" not in at)
