"""Fail closed: report the members of a record's clinical parts that the mapping would otherwise drop."""

from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

import msgspec

from medmost.domain.record import Doc, Problem, Reading, Side
from medmost.domain.values import paths
from medmost.mapping.language import ClinicalPart, KindRule, Place
from medmost.mapping.value_errors import value_class

ROOT = "."
"""The name of the part that consists of the record's top-level members."""
ADDED = "medmost"
UNREAD = "unread"
"""A connector lists the paths that it could not interpret in `medmost.unread`. Each one holds the record."""
UNMAPPED = "unmapped"
MAX_PROBLEMS = 20

Keys = tuple[str, ...]


class _Part(NamedTuple):
    keys: Keys
    known: frozenset[str]
    prefixes: tuple[str, ...]


def fail_closed(read: Callable[[Doc], Reading], rule: KindRule, side: Side) -> Callable[[Doc], Reading]:
    """Wrap a reader so that it also reports unmapped members and the paths in `medmost.unread`."""
    mapped = list(_mapped_paths(rule, side))
    declared = (rule.clinical_parts or {}).get(side, {})
    parts = [_compile(name, part, mapped) for name, part in declared.items()]

    def read_strictly(doc: Doc) -> Reading:
        reading = read(doc)
        problems = _unread(doc[ADDED]) if ADDED in doc else []
        for part in parts:
            _check(doc, part, part.keys, "", problems)
        if not problems:
            return reading
        return Reading(reading.fields, (*problems[:MAX_PROBLEMS], *reading.problems), reading.gaps)

    return read_strictly


def with_system_members(rule: KindRule, system_paths: dict[Side, frozenset[str]]) -> KindRule:
    """Return the rule with each system's own metadata (ID, version, timestamps) listed as ignored."""
    if not rule.clinical_parts:
        return rule
    declared = {side: dict(parts) for side, parts in rule.clinical_parts.items()}
    for side, parts in declared.items():
        if ROOT in parts:
            members = {keys[0] for path in system_paths[side] if (keys := _keys(path))}
            parts[ROOT] = ClinicalPart(tuple(sorted({*parts[ROOT].ignore, *members})))
    return msgspec.structs.replace(rule, clinical_parts=declared)


def unknown_parts(rule: KindRule) -> Iterator[tuple[Side, str]]:
    """Yield the declared parts that are not on the path of any field, which usually means a typo."""
    for side, parts in (rule.clinical_parts or {}).items():
        mapped = list(_mapped_paths(rule, side))
        for name in parts.keys() - {ROOT}:
            keys = tuple(name.split("."))
            if not any(path[: len(keys)] == keys for path in mapped):
                yield side, name


def is_declared(rule: KindRule) -> bool:
    """Return whether the mapping declares the clinical parts of its source system's records."""
    return (rule.source or Side.EMIAS) in (rule.clinical_parts or {})


def _compile(name: str, part: ClinicalPart, mapped: Sequence[Keys]) -> _Part:
    keys = () if name == ROOT else tuple(name.split("."))
    depth = len(keys)
    known = {path[depth] for path in mapped if len(path) > depth and path[:depth] == keys}
    prefixes = tuple(member[:-1] for member in part.ignore if member.endswith("*"))
    return _Part(keys, frozenset({*known, *part.ignore, *(() if keys else (ADDED,))}), prefixes)


def _check(value: Any, part: _Part, remaining: Keys, path: str, problems: list[Problem]) -> None:
    """Descend along `remaining`, through every element of a list, and report the unknown members there."""
    if isinstance(value, list):
        for index, element in enumerate(value):
            _check(element, part, remaining, f"{path}[{index}]", problems)
    elif not isinstance(value, dict):
        return
    elif remaining:
        _check(value.get(remaining[0]), part, remaining[1:], _join(path, remaining[0]), problems)
    elif not value.keys() <= part.known:
        problems += [
            Problem(_join(path, str(name)[:100]), UNMAPPED, value_class(member))
            for name, member in value.items()
            if name not in part.known
            and member not in (None, "", [], {})
            and not str(name).startswith(part.prefixes)
        ]


def _join(path: str, name: str) -> str:
    return f"{path}.{name}" if path else name


def _expected_at(path: str) -> str:
    """Describe the content that a connector needs at a path that it could not interpret."""
    if path == "DiagnosticReport":  # a FHIR value waits for its report
        return "a report"
    if path.endswith("status"):
        return "a supported status"
    if path.startswith("participant[") and path.endswith(".actor"):
        return "one patient"
    if path.startswith(("presentedForm", "media")):
        return "a supported attachment"
    return "a readable item" if path.endswith("]") else "a supported value"


def _unread(added: Any) -> list[Problem]:
    unread = added.get(UNREAD) if isinstance(added, dict) else None
    return (
        [Problem(str(path), UNMAPPED, "object", _expected_at(str(path))) for path in unread]
        if isinstance(unread, list)
        else []
    )


def _mapped_paths(rule: KindRule, side: Side) -> Iterator[Keys]:
    yield from (_keys(constant.at) for constant in rule.constants if constant.side is side)
    yield from ((name,) for name in (rule.moved_from, rule.moved_to) if name)
    for field in rule.fields:
        for keys in _paths_of(field.location(side)):
            yield keys
            yield from ((*keys, *inner) for row in field.rows for inner in _paths_of(row.location(side)))


def _paths_of(location: Place | None) -> list[Keys]:
    if location is None:
        return []
    copies = (copy.at for copy in location.copies)
    return [_keys(text) for text in (location.at, *location.also, *copies, *location.last.values())]


def _keys(text: str) -> Keys:
    return tuple(step.key for step in paths.parse(text) or ())
