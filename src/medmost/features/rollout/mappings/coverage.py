"""Field coverage: how well a mapping matches a sample of live records. The result contains no values."""

import re
from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from typing import Final

from medmost.domain.record import Doc, Observation, Side
from medmost.features.rollout.mappings.members import likely_members, members_of, rows_in
from medmost.features.rollout.mappings.schemas import Coverage, FieldCoverage
from medmost.mapping.compiler import KindMapping
from medmost.mapping.language import FieldRule, Place, RowField
from medmost.mapping.later_fields import is_later_field
from medmost.mapping.overlay import ONLY_REMARKS
from medmost.mapping.preview import found_at
from medmost.translation import EMPTY, Message, join, verbatim
from medmost.translation import gettext as _

SAMPLE_SIZE: Final = 500
_SELECTOR: Final = re.compile(r"\[.*?\]")


class Sample:
    """The first records of a list, and each later record that is the first to have some mapped field."""

    def __init__(self, mapping: KindMapping, side: Side) -> None:
        self.docs: list[Doc] = []
        self._unseen = [place for field in mapping.rule.fields if (place := field.location(side)) is not None]

    def add(self, records: Iterable[Observation]) -> None:
        for record in records:
            if record.doc is None or record.known:
                continue
            unseen = [place for place in self._unseen if not _has_value(place, record.doc)]
            if len(self.docs) < SAMPLE_SIZE or len(unseen) < len(self._unseen):
                self.docs.append(record.doc)
            self._unseen = unseen


def coverage_of(
    mapping: KindMapping, side: Side, docs: Sequence[Doc], metadata: Collection[str] = ()
) -> Coverage:
    """Measure the coverage. `metadata` lists the members that the system file reads."""
    rule = mapping.rule
    coverage = Coverage(records=len(docs), fields=[], unmapped={})
    invalid = Counter(
        _SELECTOR.sub("[]", name)
        for doc in docs
        for name in {
            problem.field for problem in mapping.read(side, doc).errors if problem.reason != "missing"
        }
    )

    def measure(fields: Sequence[RowField], rows: Sequence[Doc], name_prefix: str, path_prefix: str) -> None:
        located = [(field, place) for field in fields if (place := field.location(side)) is not None]
        located = [(field, place) for field, place in located if place.at != ONLY_REMARKS]
        read = [path for __, place in located for path in (place.at, *place.also, *place.last.values())]
        read += () if name_prefix else (*metadata, rule.moved_from or "", rule.moved_to or "")
        members = members_of(rows)
        unmapped = {path: values for path, values in members.items() if not _overlaps(path, read)}
        coverage.unmapped |= {path_prefix + path: len(values) for path, values in unmapped.items()}
        present = {field.name: sum(_has_value(place, row) for row in rows) for field, place in located}
        # A member that is always null shows that its path is right.
        absent = [
            field
            for field, place in located
            if not is_later_field(rule.kind, field.name)
            if rows and not present[field.name] and members.keys().isdisjoint((place.at, *place.also))
        ]
        suggestions = likely_members(absent, side, unmapped)
        # A record without a closing date is active, so only a likelier member casts doubt on that path.
        undated = {field.name for field, place in located if place.form == "not ended"} - suggestions.keys()
        absent = [field for field in absent if field.name not in undated]
        for field, place in located:
            name = name_prefix + field.name
            suggestion = suggestions.get(field.name)
            coverage.fields.append(
                FieldCoverage(
                    field=name,
                    at=path_prefix + place.at,
                    total=len(rows),
                    present=present[field.name],
                    valid=max(present[field.name] - invalid[name], 0),
                    absent=field in absent,
                    suggestion=suggestion and path_prefix + suggestion,
                )
            )
            if isinstance(field, FieldRule) and field.rows:
                inner = rows_in(found_at(place, row)[1] for row in rows)
                measure(field.rows, inner, f"{name}[].", f"{place.at}[].")

    measure(rule.fields, docs, "", "")
    return coverage


def absence_warning(coverage: Coverage) -> Message | None:
    """Return a warning about the mapped fields that no record has, or None if there are none."""
    absent = [
        verbatim("{field} ({at}{hint})").format(field=field.field, at=field.at, hint=suggestion_hint(field))
        for field in coverage.fields
        if field.absent
    ]
    message = _("no record in a sample of {count} has these mapped fields: {fields}")
    return message.format(count=coverage.records, fields=join(", ", absent)) if absent else None


def suggestion_hint(field: FieldCoverage) -> Message:
    return _(t"; did you mean {field.suggestion}?") if field.suggestion else EMPTY


def _has_value(place: Place, doc: Doc) -> bool:
    return found_at(place, doc)[1] not in (None, "", [], {})


def _overlaps(member: str, paths: Iterable[str]) -> bool:
    """Return whether a member contains one of the paths or is part of one."""
    plain = (_SELECTOR.sub("", path) + "." for path in paths)
    return any(path.startswith(member + ".") or f"{member}.".startswith(path) for path in plain)
