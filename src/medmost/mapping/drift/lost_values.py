"""Finds the values that a record showed before and does not show now, and where they may stand instead.

Pure. One record is compared with itself, so that it does not matter how many records have the field.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from difflib import SequenceMatcher
from typing import Any, NamedTuple

from medmost.domain.record import Doc, Fields, Side
from medmost.domain.values import paths
from medmost.mapping.compiler import lens_of
from medmost.mapping.drift.classify import ALIKE, likeness, names_read, reads
from medmost.mapping.drift.profile import NULL, places
from medmost.mapping.formats import LENSES, Lens
from medmost.mapping.language import FieldRule, KindRule, RowField
from medmost.mapping.preview import wire_at

ROWS = "[]."


class Loss(NamedTuple):
    """`at`: where the value stood, a member of rows as ``list[].key``; `to`:
    its suspected new place, or empty.

    `emptied`: the place is still there and holds nothing, as after a person's emptying.
    """

    field: FieldRule
    at: str
    to: str
    emptied: bool


def lost_member(known: Any, shown: Any) -> str | None:
    """Returns which part of a field's value is gone; None where nothing is.

    An empty text means all of it, a name the member that no row of the list has any more.
    """
    if known is None or known in ("", []):
        return None
    if shown is None or shown in ("", []):
        return ""
    if not isinstance(known, list) or not isinstance(shown, list) or not isinstance(known[0], dict):
        return None
    for name in known[0]:
        had = any(row.get(name) is not None for row in known)
        if had and all(row.get(name) is None for row in shown):
            return str(name)
    return None


def losses(
    rule: KindRule,
    side: Side,
    known: Fields,
    shown: Fields,
    former: Doc | None,
    doc: Doc,
    unknown: Collection[str],
    recent: Collection[str],
) -> list[Loss]:
    """Returns the fields that this record had as `known` and does not have as `shown`.

    `unknown`: places of `doc` that no record had before; `recent`: those that are new for a while.
    """
    found, mapped = [], names_read(rule, side)
    for field in rule.fields:
        member = lost_member(known.get(field.name), shown.get(field.name))
        if member is None or not (every := _places(field, side, member)):
            continue
        at = next(
            (one for one in every if former is not None and value_at(former, one) is not None), every[0]
        )
        to = _new_place(field, side, member, at, known[field.name], former, doc, unknown, recent, mapped)
        found.append(Loss(field, at, to, emptied=not to and any(_stands_empty(doc, one) for one in every)))
    return found


def value_at(doc: Doc | None, at: str) -> Any:
    """Returns the value at a place, as `wire_at`; of a list the first one that any row has."""
    above, rows, key = at.partition(ROWS)
    if not rows:
        return wire_at(doc, at)
    found = wire_at(doc, above)
    values = (wire_at(row, key) for row in found) if isinstance(found, list) else ()
    return next((value for value in values if value is not None), None)


def _places(field: FieldRule, side: Side, member: str) -> tuple[str, ...]:
    place = field.place(side)
    if place is None:
        return ()
    names = (place.at, *place.also)
    if not member:
        return names
    inner = next((row.place(side) for row in field.rows if row.name == member), None)
    return (
        () if inner is None else tuple(f"{at}{ROWS}{key}" for at in names for key in (inner.at, *inner.also))
    )


def _stands_empty(doc: Any, at: str) -> bool:
    """Returns whether the key, or a section above it, is there for a field that shows no value.

    What reads as no value may be a text yet: a space, or «нет» in place of a name.
    """
    above, rows, key = at.partition(ROWS)
    if rows:
        found = wire_at(doc, above)
        return isinstance(found, list) and any(_stands_empty(row, key) for row in found)
    if wire_at(doc, at) is not None:
        return True
    for step in paths.parse(at) or ():
        if not isinstance(doc, dict) or step.key not in doc:
            return False
        doc = doc[step.key]
        if doc is None or doc in ("", []):
            return True
        if step.name:
            doc = paths.pick(doc, step.name, step.value)
    return True


def _new_place(
    field: FieldRule,
    side: Side,
    member: str,
    at: str,
    known: Any,
    former: Doc | None,
    doc: Doc,
    unknown: Collection[str],
    recent: Collection[str],
    mapped: Collection[str],
) -> str:
    """Returns the likeliest new place of the value among those that this record did not have;
    empty where none is.

    In a list, ``contacts[].value`` or ``emails[]``, only the very value tells. A place that other records had
    before needs both the very value and a name that resembles: a system may rename a field before much is
    learned. `mapped`: places of other fields, where people may have entered the value.
    """
    one: RowField = next((row for row in field.rows if row.name == member), field)
    value = next((row[member] for row in known if row.get(member) is not None), None) if member else known
    was = value_at(former, at)
    best, to = 0.0, ""
    for place, type_ in _fresh(former, doc):
        if type_ == NULL or (member and ROWS not in place):
            continue
        wire, alike = value_at(doc, place), _alike(at, place)
        known_place = place not in unknown and place not in recent
        if known_place and (
            former is None or place in mapped or alike < ALIKE or not _same(one, side, value, was, wire)
        ):
            continue
        if _same(one, side, value, was, wire):
            mark = 2.0 + alike
        elif not member and (inner := _inside(doc, place, wire)):
            mark = 2.0 + alike if any(_same(one, side, value, was, item) for item in inner) else 0.0
        else:  # changed and moved at once: a place that is known for a while needs a name that resembles
            mark = likeness(one, side, place, wire) if place in unknown or alike >= ALIKE else 0.0
        if mark > best:
            best, to = mark, f"{place}[]" if type_ == "list" and not isinstance(was, list) else place
    return to


def _inside(doc: Doc, place: str, wire: Any) -> list[Any]:
    """Returns the single values of a list that stands at a place, or of one member of its rows."""
    above, rows, key = place.partition(ROWS)
    if rows:
        found = wire_at(doc, above)
        return [wire_at(row, key) for row in found] if isinstance(found, list) else []
    return [item for item in wire if isinstance(item, str | int)] if isinstance(wire, list) else []


def _fresh(former: Doc | None, doc: Doc) -> Iterator[tuple[str, str]]:
    before = places(former) if former is not None else {}
    return ((at, type_) for at, type_ in places(doc).items() if before.get(at, NULL) == NULL)


def _alike(at: str, place: str) -> float:
    name, other = at.rpartition(".")[2].lower(), place.rpartition(".")[2].lower()
    return float(SequenceMatcher(None, name, other).ratio())


def _same(field: RowField, side: Side, value: Any, was: Any, wire: Any) -> bool:
    """Returns whether `wire` is the value in some form, or for a list, rows with the same members."""
    if was is not None and wire == was:
        return True
    if isinstance(was, list) and isinstance(wire, list):
        return (
            bool(was and wire)
            and isinstance(was[0], dict)
            and isinstance(wire[0], dict)
            and _same_rows(was, wire)
        )
    lens = lens_of(field, side)
    if lens is None or field.codes:
        return False
    return any(_reads_as(other, wire, value, lens.canon) for other in LENSES.values())


def _reads_as(lens: Lens, wire: Any, value: Any, canon: str) -> bool:
    """Returns whether a format finds the value there; a day may be shown as a moment of it."""
    if lens.canon == canon:
        return reads(lens, wire) and lens.read(wire) == value
    return (canon, lens.canon) == ("date", "time") and reads(lens, wire) and lens.read(wire)[:10] == value


def _same_rows(was: list[Doc], wire: list[Doc]) -> bool:
    common = was[0].keys() & wire[0].keys()
    return 2 * len(common) > len(was[0])
