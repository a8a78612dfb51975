"""Detection of values that have disappeared from a record, and of the paths they may have moved to.

Each record is compared with its previous version, so the result does not depend on how many records contain
the field. The functions do no I/O.
"""

from collections.abc import Collection, Iterator
from difflib import SequenceMatcher
from typing import Any, NamedTuple

from medmost.domain.record import Doc, Fields, Side
from medmost.domain.values import path_writer, paths
from medmost.mapping.compiler import lens_of
from medmost.mapping.drift.classify import MIN_SIMILARITY, names_read, reads, relocation_score
from medmost.mapping.drift.profile import NULL, typed_paths
from medmost.mapping.formats import LENSES, Lens
from medmost.mapping.language import FieldRule, KindRule, RowField
from medmost.mapping.preview import wire_at

ROWS = "[]."


class Loss(NamedTuple):
    """A value that has disappeared from a record.

    `at` is its previous path (``list[].key`` for a row member). `to` is the suspected new path, or an empty
    string. `emptied` means that the path still exists but is empty, as it is after a user clears the field.
    `is_moved` means that the value's row no longer matches the path's selector.
    """

    field: FieldRule
    at: str
    to: str
    emptied: bool
    is_moved: bool = False


def lost_member(known: Any, current: Any) -> str | None:
    """Return the part of a field's value that has disappeared, or None if nothing has.

    An empty string means the entire value. A name identifies a member that is now missing from every row.
    """
    if known is None or known in ("", []):
        return None
    if current is None or current in ("", []):
        return ""
    if not isinstance(known, list) or not isinstance(current, list) or not isinstance(known[0], dict):
        return None
    for name in known[0]:
        had = any(row.get(name) is not None for row in known)
        if had and all(row.get(name) is None for row in current):
            return str(name)
    return None


def losses(
    rule: KindRule,
    side: Side,
    known: Fields,
    *,
    current: Fields,
    previous_doc: Doc | None,
    doc: Doc,
    unknown: Collection[str],
    recent: Collection[str],
) -> list[Loss]:
    """Return the fields that have a value in `known` but not in `current`.

    `unknown` lists the paths in `doc` that no earlier record had. `recent` lists recently added paths.
    """
    result = []
    mapped = names_read(rule, side)
    for field in rule.fields:
        member = lost_member(known.get(field.name), current.get(field.name))
        if member is None or not (field_paths := mapped_paths(field, side, member)):
            continue
        at = next(
            (
                path
                for path in field_paths
                if previous_doc is not None and value_at(previous_doc, path) is not None
            ),
            field_paths[0],
        )
        to = _new_path(
            field,
            side,
            member,
            at=at,
            known=known[field.name],
            previous_doc=previous_doc,
            doc=doc,
            unknown=unknown,
            recent=recent,
            mapped=mapped,
        )
        result.append(
            Loss(
                field,
                at,
                to,
                emptied=not to and any(_is_present_but_empty(doc, path) for path in field_paths),
                is_moved=not (to or member)
                and _is_moved(field, side, at, known[field.name], (previous_doc, doc)),
            )
        )
    return result


def value_at(doc: Doc | None, at: str) -> Any:
    """Return the value at a path, like `wire_at`. For a row member, return the first value in any row."""
    above, rows, key = at.partition(ROWS)
    if not rows:
        return wire_at(doc, at)
    found = wire_at(doc, above)
    values = (wire_at(row, key) for row in found) if isinstance(found, list) else ()
    return next((value for value in values if value is not None), None)


def mapped_paths(field: FieldRule, side: Side, member: str = "") -> tuple[str, ...]:
    """Return every path from which a field, or one member of its rows, is read."""
    location = field.location(side)
    if location is None:
        return ()
    names = (location.at, *location.also)
    if not member:
        return names
    inner = next((row.location(side) for row in field.rows if row.name == member), None)
    return (
        () if inner is None else tuple(f"{at}{ROWS}{key}" for at in names for key in (inner.at, *inner.also))
    )


def _is_present_but_empty(doc: Any, at: str) -> bool:
    """Return whether the key of a field without a value, or an empty parent section, is present.

    A string can also be parsed as no value, for example a space or «нет» instead of a name.
    """
    above, rows, key = at.partition(ROWS)
    if rows:
        found = wire_at(doc, above)
        return isinstance(found, list) and any(_is_present_but_empty(row, key) for row in found)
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


def _is_moved(field: FieldRule, side: Side, at: str, value: Any, docs: tuple[Doc | None, Doc]) -> bool:
    """Return whether no row matches a selector, and the value's row still exists with another one."""
    steps = paths.parse(at) or ()
    lens = lens_of(field, side)

    def below(node: Any, path: paths.Path) -> Any:
        return path_writer.value_at(node, path_writer.keys_of(path))

    def count_rows(doc: Doc | None, index: int) -> int:
        rows = below(doc, (*steps[:index], paths.PathStep(steps[index].key)))
        wires = [below(row, steps[index + 1 :]) for row in rows] if isinstance(rows, list) else []
        return sum(lens is not None and _reads_as(lens, wire, value, lens.canon) for wire in wires)

    previous_doc, doc = docs
    return any(
        step.name
        and not below(doc, steps[: index + 1])
        and count_rows(doc, index) >= max(1, count_rows(previous_doc, index))
        for index, step in enumerate(steps)
    )


def _new_path(
    field: FieldRule,
    side: Side,
    member: str,
    *,
    at: str,
    known: Any,
    previous_doc: Doc | None,
    doc: Doc,
    unknown: Collection[str],
    recent: Collection[str],
    mapped: Collection[str],
) -> str:
    """Return the most likely new path of the value among this record's new paths, or an empty string.

    Inside a list (``contacts[].value`` or ``emails[]``), only an identical value is a match. A path that
    other records already had requires both an identical value and a similar name, because a system may rename
    a field before its schema is learned. `mapped` lists the paths of other fields, to which a user may have
    moved the value.
    """
    rule: RowField = next((row for row in field.rows if row.name == member), field)
    value = next((row[member] for row in known if row.get(member) is not None), None) if member else known
    previous = value_at(previous_doc, at)
    best = 0.0
    to = ""
    for path, type_ in _added_paths(previous_doc, doc):
        if type_ == NULL or (member and ROWS not in path):
            continue
        wire = value_at(doc, path)
        similarity = _similarity(at, path)
        known_path = path not in unknown and path not in recent
        if known_path and (
            previous_doc is None
            or path in mapped
            or similarity < MIN_SIMILARITY
            or not _same(rule, side, value, previous, wire)
        ):
            continue
        if _same(rule, side, value, previous, wire):
            score = 2.0 + similarity
        elif not member and (inner := _inside(doc, path, wire)):
            score = (
                2.0 + similarity if any(_same(rule, side, value, previous, item) for item in inner) else 0.0
            )
        else:  # the value and the path both changed, so a path that is not brand new needs a similar name
            score = (
                relocation_score(rule, side, path, wire)
                if path in unknown or similarity >= MIN_SIMILARITY
                else 0.0
            )
        if score > best:
            best = score
            to = f"{path}[]" if type_ == "list" and not isinstance(previous, list) else path
    return to


def _inside(doc: Doc, path: str, wire: Any) -> list[Any]:
    """Return the scalar items of the list at a path, or the values of one member of its rows."""
    above, rows, key = path.partition(ROWS)
    if rows:
        found = wire_at(doc, above)
        return [wire_at(row, key) for row in found] if isinstance(found, list) else []
    return [item for item in wire if isinstance(item, str | int)] if isinstance(wire, list) else []


def _added_paths(previous_doc: Doc | None, doc: Doc) -> Iterator[tuple[str, str]]:
    before = typed_paths(previous_doc) if previous_doc is not None else {}
    return ((at, type_) for at, type_ in typed_paths(doc).items() if before.get(at, NULL) == NULL)


def _similarity(at: str, path: str) -> float:
    name = at.rpartition(".")[2].lower()
    other = path.rpartition(".")[2].lower()
    return float(SequenceMatcher(None, name, other).ratio())


def _same(field: RowField, side: Side, value: Any, previous: Any, wire: Any) -> bool:
    """Return whether `wire` is the same value in any format, or a list with similar row members."""
    if previous is not None and wire == previous:
        return True
    if isinstance(previous, list) and isinstance(wire, list):
        return (
            bool(previous and wire)
            and isinstance(previous[0], dict)
            and isinstance(wire[0], dict)
            and _same_rows(previous, wire)
        )
    lens = lens_of(field, side)
    if lens is None or field.codes:
        return False
    return any(_reads_as(other, wire, value, lens.canon) for other in LENSES.values())


def _reads_as(lens: Lens, wire: Any, value: Any, canon: str) -> bool:
    """Return whether the format parses `wire` to `value`. A time on the same date matches a date."""
    if lens.canon == canon:
        return reads(lens, wire) and lens.read(wire) == value
    return (canon, lens.canon) == ("date", "time") and reads(lens, wire) and lens.read(wire)[:10] == value


def _same_rows(previous: list[Doc], wire: list[Doc]) -> bool:
    common = previous[0].keys() & wire[0].keys()
    return 2 * len(common) > len(previous[0])
