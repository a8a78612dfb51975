"""Compilation of a kind's rules into Python source, and then into a reader and a writer for each side.

`source` returns the generated code. The reader collects all validation errors in a document and never raises
an exception. The writer changes only the values that differ.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from copy import copy as shallow_copy
from functools import cache, lru_cache
from types import CodeType
from typing import Any

import msgspec

from medmost import failures
from medmost.domain.appointments.answers import without_notes
from medmost.domain.errors import Fatal
from medmost.domain.kinds import Field, Kind, Owner, Style
from medmost.domain.placeholders import HELD, RECORD_FAILED, problem_of
from medmost.domain.record import BOTH, POLICY, Doc, Fields, Problem, Reading, Side
from medmost.domain.values import path_writer, paths
from medmost.domain.values.normalize import amount
from medmost.domain.values.parse import full_date
from medmost.mapping.clinical_parts import fail_closed
from medmost.mapping.codegen import FieldPlan, reader_source, writer_source
from medmost.mapping.formats import (
    LENSES,
    TIME_CANONS,
    Lens,
    dictionary,
    unchanged,
    with_empty,
    with_partial_dates,
    with_text,
)
from medmost.mapping.gaps import is_omissible, with_gaps
from medmost.mapping.language import Constant, FieldRule, KindRule, Place, RowField
from medmost.mapping.lists import LastRowField, ListPlan, append_rows, read_list, replace_list
from medmost.mapping.remarks import Remarks
from medmost.mapping.restrictions import with_restrictions
from medmost.mapping.time_zones import with_zone_check
from medmost.mapping.value_errors import BadValue, missing, no_record
from medmost.translation import Message
from medmost.translation import gettext as _

Reader = Callable[[Doc], Reading]
"""A function that returns the canonical fields of a JSON object and a problem for each invalid field."""
FieldReader = Callable[[Any, list[Problem]], Any]
"""A function that parses one field's wire value and appends any validation errors to the list."""
ABSENT = object()
"""A sentinel for a missing key that the document must contain, even if its value is empty."""
_ROW_HELPERS = {
    "section": paths.section,
    "pick": paths.pick,
    "pick_deep": paths.pick_deep,
    "item": paths.item,
    "put": path_writer.put,
    "put_plain": path_writer.put_plain,
    "drop": path_writer.drop,
    "blank": path_writer.blank,
    "amount": amount,
    "ABSENT": ABSENT,
    "BadValue": BadValue,
    "Reading": Reading,
    "read_list": read_list,
    "replace_list": replace_list,
    "append_rows": append_rows,
}


class KindMapping:
    """The compiled mapping of one kind: `read`, `write` and their generated source.

    The two functions form a lens: a written value is read back unchanged.
    """

    def __init__(self, rule: KindRule) -> None:
        self.rule = rule
        self.kind = kind_of(rule)
        compiled = {side: _compile(rule.fields, side, rule.constants, rule.key) for side in BOTH}
        remarks = {side: Remarks(compiled[side][0], rule, side) for side in BOTH}
        self.remarks = remarks[Side.EMIAS]
        self._gosuslugi = self._holding(remarks[Side.GOSUSLUGI].reader, rule, Side.GOSUSLUGI)
        self._emias = self._holding(remarks[Side.EMIAS].reader, rule, Side.EMIAS)
        self._write = {side: compiled[side][1] for side in BOTH}
        self._source = {side: compiled[side][2] for side in BOTH}
        self._single_fields: dict[tuple[str, Side], Reader] = {}

    def with_kind(self, **changes: Any) -> KindMapping:
        """Return a copy of the mapping with different `domain.kinds.Kind` attributes."""
        changed = shallow_copy(self)
        changed.kind = msgspec.structs.replace(self.kind, **changes)
        return changed

    def with_rule(self, rule: KindRule) -> KindMapping:
        """Return the mapping of a changed rule, with the same channel."""
        if rule == self.rule:
            return self
        channel = {
            name: getattr(self.kind, name) for name in ("on_demand_sides", "sole_writer_sides", "channel")
        }
        return KindMapping(rule).with_kind(**channel)

    def _holding(self, compiled: Reader, rule: KindRule, side: Side) -> Reader:
        """Return a reader that reports a placeholder, or a document that causes an exception, as invalid."""
        read = fail_closed(with_gaps(compiled, rule, side), rule, side)
        if side is Side.EMIAS:
            read = with_zone_check(read, rule, self.kind)
        if self.kind.rejected_move_field is not None:
            read = _without_notes(read, self.kind.rejected_move_field)

        def read_or_hold(doc: Doc) -> Reading:
            try:
                reading = read(doc)
            except Exception as error:
                event = "a record cannot be mapped, holding it for review"
                failures.report(error, event, RECORD_FAILED, system=side.value, kind=self.kind.name)
                return Reading(self._readable_fields(side, doc), (problem_of(None),))
            return Reading(reading.fields, (problem_of(doc[HELD]),)) if HELD in doc else reading

        return with_restrictions(read_or_hold, rule) if side is Side.EMIAS else read_or_hold

    def _readable_fields(self, side: Side, doc: Doc) -> Fields:
        """Read each field separately, so that the key and the patient are known if another field fails."""
        fields: Fields = dict.fromkeys(field.name for field in self.rule.fields)
        for name in fields:
            with suppress(Exception):
                fields[name] = self.read_field(name, side, doc).fields.get(name)
        return fields

    def read(self, side: Side, doc: Doc) -> Reading:
        """Return the canonical fields of `doc`, which may be any JSON value.

        An invalid field is None and is listed in the problems.
        """
        return self.reader(side)(doc) if isinstance(doc, dict) else no_record(doc)

    def reader(self, side: Side) -> Reader:
        """Return the function that `read` calls, for callers that process a page of documents."""
        return self._gosuslugi if side is Side.GOSUSLUGI else self._emias

    def read_field(self, name: str, side: Side, doc: Doc) -> Reading:
        """Read a single field, at about a tenth of the cost of reading the full document."""
        read = self._single_fields.get((name, side))
        if read is None:
            fields = tuple(field for field in self.rule.fields if field.name == name)
            read = self._single_fields[name, side] = _compile(fields, side, key=())[0]
        return read(doc)

    def write(self, side: Side, fields: Fields, onto: Doc | None) -> Doc:
        """Return a copy of `onto` with `fields` written to it. `onto` is never modified."""
        doc: Doc = self._write[side](fields, onto)
        return doc

    def typed(self, name: str, text: str) -> Any:
        """Return the canonical value of user input in either system's format.

        Raises Fatal MM-MAP-VALUE if the value is invalid for the field.
        """
        rule = next(rule for rule in self.rule.fields if rule.name == name)
        hints: list[Message] = []
        for lens in filter(None, (lens_of(rule, side) for side in BOTH)):
            try:
                return lens.read(_normalize_input(text, lens))
            except BadValue as error:
                hints.append(_input_hint(lens, error))
        message = hints[0] if hints else _("a list cannot be edited here: change it in the system itself")
        raise Fatal("MM-MAP-VALUE", _(t"{rule.title}: {message}"))

    def source(self, side: Side) -> str:
        """Return the generated Python source of a side's reader and writer."""
        return self._source[side]


def _normalize_input(text: str, lens: Lens) -> str:
    """Normalize user input to the system's format, such as «записан» to «Записан» or 1.2.1980 to 01.02.1980.

    Any other text is returned unchanged.
    """
    if lens.canon == "code":
        word = text.strip().casefold()
        return next((known for known in lens.known if known.casefold() == word), text)
    day = full_date(text) if lens.canon == "date" else None
    return text if day is None else str(lens.write(day.isoformat()))


def _input_hint(lens: Lens, error: BadValue) -> Message:
    """Return a hint about valid input, in Russian and English."""
    if lens.canon == "code":
        return _(t"choose one of the values: {error.allowed}")
    if error.args[0] == "range" and lens.canon in ("date", "time", "moment", "instant"):
        return _("this date or time does not exist")
    return _(t"invalid value; expected: {lens.description}")


def _titles(rule: KindRule) -> dict[str, Message]:
    fields = {field.name: Message.of(field.title) for field in rule.fields}
    rows = {f"{field.name}.{row.name}": Message.of(row.title) for field in rule.fields for row in field.rows}
    return fields | rows


def kind_of(rule: KindRule) -> Kind:
    """Build the `Kind` that the engine uses from a mapping rule."""
    return Kind(
        name=rule.kind,
        collection=rule.collection,
        title_ru=rule.title.ru,
        title_en=rule.title.en,
        titles=_titles(rule),
        fields=tuple(_field_of(field, rule) for field in rule.fields),
        key=rule.key,
        optional_key=tuple(
            field.name for field in rule.fields if field.name in rule.key and not field.required
        ),
        key_fallback=tuple(
            field.name
            for field in rule.fields
            if field.name in rule.key_fallback and field.gosuslugi and field.emias
        ),
        source=rule.source,
        creates=rule.creates,
        personal=rule.personal,
        patient=rule.patient,
        clinical=rule.clinical,
        parents=rule.parents,
        releases_key=rule.releases_key,
        final=rule.final,
        expires=rule.expires,
        moved_from=rule.moved_from,
        moved_to=rule.moved_to,
        start_field=_start_field(rule),
        review=rule.review,
        rejected_move_field=_rejected_move_field(rule),
        on_rejection=rule.written_on_rejection(),
        rejecting_sides={
            code: Side(side) for code, side in rule.rejecting_systems().items() if side is not None
        },
    )


def _without_notes(read: Reader, name: str) -> Reader:
    """Wrap a reader so that medmost's notes for the citizen are not read as part of a comment."""

    def read_without_notes(doc: Doc) -> Reading:
        reading = read(doc)
        if isinstance(comment := reading.fields.get(name), str):
            reading.fields[name] = without_notes(comment)
        return reading

    return read_without_notes


def _start_field(rule: KindRule) -> str | None:
    """Return the first key field that contains a date or time."""
    for field in rule.fields:
        if field.name in rule.key and (lens := lens_of(field, Side.EMIAS)) and lens.canon in TIME_CANONS:
            return field.name
    return None


def _rejected_move_field(rule: KindRule) -> str | None:
    """Return `on_refused_move` if it is a text field that medmost can write at Gosuslugi."""
    for field in rule.fields:
        if field.name == rule.on_refused_move and (field.source or rule.source) is not Side.GOSUSLUGI:
            lens = lens_of(field, Side.GOSUSLUGI)
            return field.name if lens is not None and lens.canon == "text" else None
    return None


def _field_of(rule: FieldRule, kind: KindRule) -> Field:
    sides = [side for side in BOTH if rule.location(side) is not None]
    return Field(
        name=rule.name,
        owner=owner_of(rule, kind),
        style=rule.style,
        order=rule.order,
        leader=rule.leader,
        row_key=rule.row_key,
        only=sides[0] if len(sides) == 1 else None,
        source=rule.source,
        amounts=_amounts(rule),
        is_clinical=rule.data in (None, "health"),
        omissible=is_omissible(rule),
        required=rule.required,
    )


def _amounts(rule: FieldRule) -> tuple[str, ...]:
    """Return the names of the numeric fields or row fields that also accept text."""
    return tuple(field.name for field in (rule.rows or (rule,)) if field.words)


def owner_of(field: FieldRule, kind: KindRule) -> Owner:
    """Return the source of a one-way field, or else the declared owner. The default is `Owner.PERSON`."""
    if field.owner is Owner.PERSON and kind.kind == POLICY:  # also if the clinic system is read-only
        return Owner.PERSON
    source = field.source or kind.source
    return Owner(source.value) if source is not None else field.owner or Owner.PERSON


def lens_of(field: RowField, side: Side) -> Lens | None:
    """Return the field's format or dictionary on a side, or None for a list or a missing field."""
    location = field.location(side)
    if location is None:
        return None
    if field.codes:
        wire = {code: rule.wire(side) for code, rule in field.codes.items()}
        return dictionary(wire, _("dictionary code"))
    return (
        _format_of(location.form, field.words, field.empty, field.partial_dates)
        if location.form is not None
        else None
    )


@cache
def _format_of(form: str, words: bool | None, empty: str | None, partial_dates: bool | None) -> Lens:
    """Return a named format with a field's options applied. Fields that use it share its cache."""
    lens = LENSES[form]
    if partial_dates and lens.canon == "date":
        lens = with_partial_dates(lens, dotted=form == "date DD.MM.YYYY")
    if words and lens.writes:
        lens = with_text(lens)
    return lens if empty is None else with_empty(lens, empty)


def _compile(
    fields: tuple[RowField, ...],
    side: Side,
    constants: tuple[Constant, ...] = (),
    key: tuple[str, ...] | None = None,
) -> tuple[Any, Any, str]:
    """Return the reader, the writer and their source for one side. If `key` is None, compile a list row."""
    namespace: dict[str, Any] = dict(_ROW_HELPERS)
    parts: list[FieldPlan] = []
    readers: list[tuple[str, FieldReader]] = []
    for index, field in enumerate(fields):
        location = field.location(side)
        if location is None:
            continue
        if isinstance(field, FieldRule) and field.rows:
            plan = namespace[f"list_{index}"] = _list_plan(field, location, side)
            readers.append((field.name, list_reader(plan, required=field.required)))
            parts.append(_part(index, field, location, side))
            continue
        lens = lens_of(field, side)
        assert lens is not None, field.name  # guaranteed by validation
        namespace[f"read_{index}"] = lens.quick
        namespace[f"write_{index}"] = lens.write
        part = _part(index, field, location, side, plain=lens.write is unchanged)
        readers.append((field.name, field_reader(field.name, lens, required=part.needed)))
        parts.append(part)
        for other, copy in enumerate(location.copies):
            namespace[f"write_{index}_{other}"] = (
                lens.write
                if copy.form is None
                else _format_of(copy.form, field.words, field.empty, field.partial_dates).write
            )
    absent = [field.name for field in fields if field.location(side) is None]
    is_record = key is not None
    namespace["slow_path"] = slow_path_reader(readers, absent, is_record=is_record)
    reads = reader_source(parts, absent, is_record=is_record)
    side_constants = [
        (path_writer.keys_of(paths.parse(constant.at) or ()), constant.value)
        for constant in constants
        if constant.side is side
    ]
    written = [path_writer.keys_of(path) for part in parts if part.writes for path in part.paths[:1]]
    own, namespace["in_rows"] = path_writer.split_constants(side_constants, written)
    writes = writer_source(parts, own)
    source = f"{reads}\n\n{writes}"
    exec(_bytecode(source, side), namespace)  # noqa: S102  # generated from validated rules
    return namespace["read"], namespace["write"], source


@lru_cache(128)
def _bytecode(source: str, side: Side) -> CodeType:
    """Compile generated code once. Validation and overlays often generate the same code again."""
    return compile(source, f"<mapping {side}>", "exec")


def _part(number: int, field: RowField, location: Place, side: Side, *, plain: bool = False) -> FieldPlan:
    steps = [paths.parse(text) or () for text in (location.at, *location.also)]
    return FieldPlan(
        number=number,
        name=field.name,
        required=field.required,
        paths=tuple(steps),
        writes=location.writes,
        blanks=side is Side.GOSUSLUGI,
        rows=isinstance(field, FieldRule) and bool(field.rows),
        grows=isinstance(field, FieldRule) and field.style is Style.GROW,
        copies=tuple(paths.parse(copy.at) or () for copy in location.copies),
        amounts=bool(field.words),
        fills=field.empty is not None,
        plain=plain,
    )


def slow_path_reader(
    readers: Sequence[tuple[str, FieldReader]], absent: Sequence[str], *, is_record: bool
) -> Any:
    """Return the slow-path function that parses each field's wire value separately.

    Its result has the same form as that of `codegen.reader_source`, and includes every validation error.
    """

    def read(*wire_values: Any) -> Any:
        problems: list[Problem] = []
        fields = {
            name: field(wire, problems) for (name, field), wire in zip(readers, wire_values, strict=True)
        }
        fields |= dict.fromkeys(absent)
        return Reading(fields, tuple(problems)) if is_record else (fields, problems)

    return read


def field_reader(name: str, lens: Lens, *, required: bool) -> FieldReader:
    """Return a function that parses one field and appends any validation error to a list."""

    def field(wire: Any, problems: list[Problem]) -> Any:
        if wire is ABSENT:
            problems.append(missing(name))
            return None
        try:
            value = lens.read(wire) if isinstance(wire, list | dict) else lens.quick(wire)
        except BadValue as error:
            problems.append(error.problem(name, wire))
            return None
        if value is None and required:
            problems.append(missing(name))
        return value

    return field


def list_reader(plan: ListPlan, *, required: bool) -> FieldReader:
    """Return a field reader for a list. It takes the full document instead of a wire value."""

    def field(doc: Any, problems: list[Problem]) -> Any:
        rows = read_list(doc, plan, problems)
        if required and not rows and not problems:
            problems.append(missing(plan.field))
        return rows

    return field


def _list_plan(field: FieldRule, location: Place, side: Side) -> ListPlan:
    read, write, __ = _compile(field.rows, side)
    by_name = {row.name: row for row in field.rows}
    last = []
    for name, at in location.last.items():
        lens = lens_of(by_name[name], side)
        assert lens is not None, name  # guaranteed by validation
        last.append(LastRowField(name, tuple(at.split(".")), lens))
    return ListPlan(
        field=field.name,
        keys=tuple(location.at.split(".")),
        read=read,
        write=write,
        row_key=field.row_key,
        last=tuple(last),
        ends=field.ends,
        grows=field.style is Style.GROW,
        amounts=_amounts(field),
    )
