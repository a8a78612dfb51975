"""Find what a clinic's files still lack for a document and a booking, and write the lines to add."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final

from medmost.domain.record import Doc, Side
from medmost.domain.results.marks import ROWS
from medmost.features.federal.booking.posts import load_posts
from medmost.features.federal.documents.drafts import with_doctor_names
from medmost.features.rollout.mappings.members import members_of, rows_in
from medmost.features.setup.checks.bookable import unlisted_specialties
from medmost.features.setup.checks.connectivity import MAX_INVALID_FRACTION
from medmost.features.setup.connect.draft.marked_yaml import UNKNOWN, inline_yaml
from medmost.features.setup.connect.draft.vocabulary import named
from medmost.features.setup.connect.schemas import Step
from medmost.mapping import ranges
from medmost.mapping.clinical_parts import ADDED, ROOT, UNMAPPED
from medmost.mapping.compiler import KindMapping
from medmost.mapping.drift.classify import formats_for
from medmost.mapping.invalid_values import field_rules, wire_value, without_row_numbers
from medmost.mapping.preview import REASONS
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.paths import sign_reader
from medmost.translation import EMPTY, Message, join, verbatim
from medmost.translation import gettext as _

SIDE: Final = Side.EMIAS
MAX_CODES: Final = 10
_DOCUMENT_FIELDS: Final = {
    "organization": ("ogrn", "address"),
    "policy": ("snils", "first_name"),
    "result": (
        *("category", "organization_oid", "taken_at", "issued_at"),
        *("doctor_snils", "doctor_last_name", "doctor_first_name", "doctor_post"),
    ),
}
_CATEGORY_FIELDS: Final = {
    "laboratory": ("specimen", "observations[].code"),
    "diagnostic": ("title", "study_code", "conclusion"),
}
_CONSTANTS: Final = {"category": "LAB", "organization_oid": UNKNOWN}
"""The fields that a list of one laboratory's results does not need to state."""
_BOOKED_FIELDS: Final = ("policy_number", "organization_oid", "doctor_snils", "starts_at", "schedule_id")


class Readiness:
    """The checks of one kind's sample. `shows_values` allows them to quote the system's unknown codes."""

    def __init__(
        self, mapping: KindMapping, file: SystemFile, docs: Sequence[Doc], *, shows_values: bool
    ) -> None:
        self._mapping = mapping
        self._kind = mapping.kind.name
        self._file = file.for_kind(self._kind)
        self._docs = docs
        self._readings = [mapping.read(SIDE, doc) for doc in docs]
        self._shows_values = shows_values
        self._overlay = f"# systems/{file.system}/kinds/{self._kind}.yaml"

    def steps(self, channels: set[str], folder: Path) -> Iterator[Step]:
        """Yield the steps that apply if these channels are in use. `folder` is the configuration."""
        if self._docs:
            yield self._validity()
        if self._docs and "remd" in channels and self._kind in _DOCUMENT_FIELDS:
            yield self._document_fields()
        if self._docs and "fer" in channels and self._kind == "schedule":
            yield self._positions(folder)
        if "fer" in channels and self._kind == "visit":
            yield from (self._booking(), self._cancellation())

    def _step(
        self, title: Message, reasons: Sequence[Message], lines: Sequence[str], *, counts: bool = True
    ) -> Step:
        why = join("; ", reasons) if reasons else EMPTY
        return Step(*title, not reasons, why.en, counts, why.ru, self._kind, [], not counts, [*lines])

    def _validity(self) -> Step:
        """Fail if a member is unmapped or most records are invalid. A few damaged records are normal."""
        found: dict[tuple[str, str], list[Any]] = {}
        for doc, reading in zip(self._docs, self._readings, strict=True):
            for problem in reading.errors:
                value = wire_value(self._mapping, SIDE, problem.field, doc)
                found.setdefault((without_row_numbers(problem.field), problem.reason), []).append(value)
        reasons = [
            verbatim("{field}: {reason} × {count}").format(
                field=field, reason=REASONS[why], count=len(values)
            )
            for (field, why), values in found.items()
        ]
        unmapped = [field for field, why in found if why == UNMAPPED]
        range_path = self._range_among(unmapped)
        lines = [*self._ignoring([path for path in unmapped if path != range_path])]
        for name, form in ranges.FORMATS.items() if range_path else ():
            place = {"at": range_path.partition("[].")[2], "as": form}
            lines.append(_field_line(f"{ROWS}[].{name}", {SIDE.value: place}))
        for (field, why), values in found.items():
            lines += [] if why == UNMAPPED else self._correction(field, why, values)
        invalid = sum(bool(reading.errors) for reading in self._readings)
        counts = not found or bool(unmapped) or invalid > MAX_INVALID_FRACTION * len(self._docs)
        return self._step(
            _("the records are valid"), reasons, lines and [self._overlay, *lines], counts=counts
        )

    def _range_among(self, unmapped: Sequence[str]) -> str:
        """Return the path of a row's member that has texts such as 120-150, if no row has a bound."""
        rows = [row for reading in self._readings for row in reading.fields.get(ROWS) or ()]
        if not rows or any(row.get(name) for row in rows for name in ranges.FORMATS):
            return ""
        members = members_of(self._docs)
        for path in unmapped:
            parent, __, member = path.partition("[].")
            if any(ranges.bounds_of(row.get(member)) for row in rows_in(members.get(parent, ()))):
                return path
        return ""

    def _ignoring(self, paths: Sequence[str]) -> Iterator[str]:
        """Yield `clinical_parts` with these members ignored too. It replaces the line of a draft."""
        declared = (self._mapping.rule.clinical_parts or {}).get(SIDE, {})
        ignored = {name: list(part.ignore) for name, part in declared.items()}
        for path in paths:
            part, __, member = path.replace("[]", "").rpartition(".")
            ignored.setdefault(part or ROOT, []).append(member)
        parts: dict[str, Any] = (
            dict.fromkeys({"observations"} - ignored.keys()) if self._kind == "result" else {}
        )
        parts |= {name: {"ignore": members} for name, members in ignored.items()}
        if paths:
            yield f"clinical_parts: {inline_yaml({SIDE.value: parts})}"

    def _correction(self, field: str, reason: str, values: list[Any]) -> list[str]:
        """Return the line that adapts a field to values that it cannot read, if a line can."""
        rule, row = field_rules(self._mapping, field)
        if (own := row or rule) is None or (place := own.location(SIDE)) is None:
            return []
        keys: dict[str, Any] = {SIDE.value: {"at": place.at}}
        if reason == "missing" and len(values) >= len(self._docs):
            keys[SIDE.value]["at"] = UNKNOWN
        elif own.codes and reason != "missing":
            keys |= {"codes": {code: {SIDE.value: forms.wire(SIDE)[0]} for code, forms in own.codes.items()}}
        elif reason != "missing" and (formats := formats_for(own, SIDE, values[0])):
            keys[SIDE.value]["as"] = formats[0]
        else:
            return []
        line = _field_line(field, keys | {"examples": []})
        if own.codes and self._shows_values:
            line += "  # ? " + ", ".join(
                text for text, __ in Counter(map(repr, values)).most_common(MAX_CODES)
            )
        return [line]

    def _document_fields(self) -> Step:
        records = [with_doctor_names(reading.fields) for reading in self._readings]
        needed = list(_DOCUMENT_FIELDS[self._kind])
        for category in dict.fromkeys(record.get("category") for record in records):
            needed += _CATEGORY_FIELDS.get(str(category), ())

        def is_present(field: str) -> bool:
            name, __, row = field.partition("[].")
            rows = [item for record in records for item in record.get(name) or ()] if row else records
            return any(item.get(row or name) for item in rows)

        missing = [field for field in needed if not is_present(field)]
        reasons = [_(t"no record has {', '.join(missing)}")] if missing else []
        constants = {name: value for name, value in _CONSTANTS.items() if name in missing}
        paths = {field: f"{ADDED}.{field}" if field in constants else UNKNOWN for field in missing}
        lines = [_field_line(field, {SIDE.value: {"at": path}}) for field, path in paths.items()]
        lines += self._system_lines({"constants": self._file.constants | constants}) if constants else []
        return self._step(
            _("a document has the fields that it needs"), reasons, lines and [self._overlay, *lines]
        )

    def _positions(self, folder: Path) -> Step:
        schedules = [reading.fields for reading in self._readings if not reading.errors]
        offered, lines = unlisted_specialties(load_posts(folder / "kinds"), schedules)
        reason = _("enter each position from dictionary 11.1002 as code and gosuslugi")
        if not lines:
            reason = _("no doctor can be booked: map speciality_name, or add doctor_post")
        is_complete = not lines and (offered or not schedules)
        return self._step(
            _("the doctors have official positions"),
            [] if is_complete else [reason],
            lines and ["# kinds/crosswalks/post.csv", *lines],
            counts=not (offered and lines),
        )

    def _booking(self) -> Step:
        title = _("a booking can be written")
        file = self._file
        if SIDE not in self._mapping.rule.creates:
            reason = _("remove `read_only` and the mapping's `creates`, and define these requests")
            patient = file.ids["patient"].id if "patient" in file.ids else UNKNOWN
            search = {"key": {"method": "GET", "fields": {"visit": {patient: f"{{{patient}}}"}}}}
            keys = {"read_only": False, "create": {"method": "POST", "at": "{records}"}, "find": search}
            return self._step(title, [reason], self._system_lines(keys))
        members = members_of(self._docs)
        slot = named("(time)?slot(id|uu?id|guid)", [path for path in members if members[path]])
        if slot is None or slot in self._booked_members():
            return self._step(title, [], [])
        reason = _(t"visits have {slot}, but a booking would not send it")
        shows = {"start": UNKNOWN, "schedule": UNKNOWN}
        lines = self._system_lines({"ids": {"slot": {"id": slot, "of": "slots", "shows": shows}}})
        lines = [*([] if "slot" in file.ids else lines), self._overlay]
        for name, member in (("starts_at", "start"), ("schedule_id", "schedule")):
            lines.append(_field_line(name, {SIDE.value: {"at": f"{ADDED}.slot.{member}"}}))
        return self._step(title, [reason], lines)

    def _booked_members(self) -> set[str]:
        """Return the paths that a new booking has after its references are resolved."""
        places = [field.location(SIDE) for field in self._mapping.rule.fields if field.name in _BOOKED_FIELDS]
        paths = {at for place in places if place for at in (place.at, *(copy.at for copy in place.copies))}
        references = {path.split(".")[1] for path in paths if path.startswith(f"{ADDED}.")}
        return paths | {config.id for name, config in self._file.ids.items() if name in references}

    def _cancellation(self) -> Step:
        title = _("a cancellation can be written")
        change = self._file.change
        doc = self._mapping.write(SIDE, {"status": "cancelled"}, None)
        when = {path: values[0] for path, values in members_of([doc]).items() if values}
        if self._file.read_only:
            request = {"method": "PATCH", "at": "{records}/{id}", "sends": "changed members", "guard": "read"}
            return self._step(title, [_("`change` is not defined")], self._system_lines({"change": request}))
        if change.when is None:
            is_right = change.method != "DELETE" and not re.search("cancel", change.at or "", re.IGNORECASE)
        else:
            is_right = ADDED in doc or sign_reader(change.when)(doc)
        if is_right:
            return self._step(title, [], [])
        reason = _("the request only cancels, so `change.when` must match a canceled visit")
        return self._step(title, [reason], self._system_lines({"change": {"when": when}}))

    def _system_lines(self, keys: dict[str, Any]) -> list[str]:
        lines = (f"    {name}: {inline_yaml(value)}" for name, value in keys.items())
        return [f"# systems/{self._file.system}.yaml, kinds.{self._kind}", *lines]


def _field_line(field: str, keys: dict[str, Any]) -> str:
    """Return an entry of `fields`, or of `rows` with its list's name in a comment."""
    name, __, row = field.partition("[].")
    line = f"- {inline_yaml({'name': row or name} | keys)}"
    return f"      {line}  # {name}.rows" if row else f"  {line}"
