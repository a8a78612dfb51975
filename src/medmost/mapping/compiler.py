"""A kind's rules become Python source, and the source two functions per side.

`source` shows what was made of a file. The reader collects every problem of a document and never raises; the
writer changes only what would read differently.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from copy import copy as shallow_copy
from functools import cache
from typing import Any

import msgspec

from medmost.domain.errors import Fatal
from medmost.domain.kinds import Field, Kind, Owner, Style
from medmost.domain.record import BOTH, Doc, Fields, Problem, Reading, Side
from medmost.domain.values import path_writer, paths
from medmost.domain.values.normalize import amount
from medmost.domain.values.parse import full_date
from medmost.mapping.clinical_parts import fail_closed
from medmost.mapping.codegen import Part, reader_source, writer_source
from medmost.mapping.formats import LENSES, Lens, dictionary, unchanged, with_empty, with_words
from medmost.mapping.language import Constant, FieldRule, KindRule, Place, RowField
from medmost.mapping.lists import Last, ListPlan, append_rows, read_list, replace_list
from medmost.mapping.value_errors import BadValue, missing, no_record

Reader = Callable[[Doc], Reading]
"""Canonical fields of a wire document (a JSON object); problems name every field that does not fit."""
FieldReader = Callable[[Any, list[Problem]], Any]
"""Returns the value of what a document shows for a field, and adds what does not fit."""
ABSENT = object()
"""Stands for the value of a field that a document has to show, even if empty, and does not show."""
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
    """One kind's mapping: `read`, `write`, and the source they were made of.

    Both are lenses: what was written reads back as the same value.
    """

    def __init__(self, rule: KindRule) -> None:
        self.rule = rule
        self.kind = kind_of(rule)
        made = {side: _compile(rule.fields, side, rule.constants, rule.key) for side in BOTH}
        self._gosuslugi: Reader = fail_closed(made[Side.GOSUSLUGI][0], rule, Side.GOSUSLUGI)
        self._emias: Reader = fail_closed(made[Side.EMIAS][0], rule, Side.EMIAS)
        self._write = {side: made[side][1] for side in BOTH}
        self._source = {side: made[side][2] for side in BOTH}
        self._single_fields: dict[tuple[str, Side], Reader] = {}

    def with_kind(self, **changes: Any) -> KindMapping:
        """Returns the same mapping for a kind with other properties (`domain.kinds.Kind`)."""
        changed = shallow_copy(self)
        changed.kind = msgspec.structs.replace(self.kind, **changes)
        return changed

    def read(self, side: Side, doc: Doc) -> Reading:
        """Canonical fields; a field that does not fit is None and named in the problems.

        Any JSON value may come.
        """
        return self.reader(side)(doc) if isinstance(doc, dict) else no_record(doc)

    def reader(self, side: Side) -> Reader:
        """Returns the function that `read` calls, for whoever has a page of documents."""
        return self._gosuslugi if side is Side.GOSUSLUGI else self._emias

    def read_field(self, name: str, side: Side, doc: Doc) -> Reading:
        """Reads one field alone, for a tenth of what the whole document costs."""
        read = self._single_fields.get((name, side))
        if read is None:
            fields = tuple(field for field in self.rule.fields if field.name == name)
            read = self._single_fields[name, side] = _compile(fields, side, key=())[0]
        return read(doc)

    def write(self, side: Side, fields: Fields, onto: Doc | None) -> Doc:
        """A new document that reads as `fields` and is `onto` in all else; `onto` itself is never changed."""
        doc: Doc = self._write[side](fields, onto)
        return doc

    def typed(self, name: str, text: str) -> Any:
        """Returns the canonical value of what a person typed in either system's form.

        Raises Fatal MM-MAP-VALUE where the field takes no such value.
        """
        rule = next(rule for rule in self.rule.fields if rule.name == name)
        wanted: list[tuple[str, str]] = []
        for lens in filter(None, (lens_of(rule, side) for side in BOTH)):
            try:
                return lens.read(_as_system_writes(text, lens))
            except BadValue as unfit:
                wanted.append(_wanted(lens, unfit))
        ru, en = wanted[0] if wanted else ("список меняют в самой системе", "a list is changed in its system")
        raise Fatal("MM-MAP-VALUE", f"«{rule.title.ru}»: {ru}", f"{rule.title.en}: {en}")

    def source(self, side: Side) -> str:
        """The Python of both functions of a side."""
        return self._source[side]


def _as_system_writes(text: str, lens: Lens) -> str:
    """Spells a typed value as the system's form has it: «записан» as «Записан», 1.2.1980 with its zeros.

    Any other text comes back as it is.
    """
    if lens.canon == "code":
        word = text.strip().casefold()
        return next((known for known in lens.known if known.casefold() == word), text)
    day = full_date(text) if lens.canon == "date" else None
    return text if day is None else str(lens.write(day.isoformat()))


def _wanted(lens: Lens, unfit: BadValue) -> tuple[str, str]:
    """What to type in place of a value that does not fit, in both languages."""
    if lens.canon == "code":
        return f"выберите одно из значений: {unfit.allowed}", f"choose one of the values: {unfit.allowed}"
    if unfit.args[0] == "range" and lens.canon in ("date", "time", "moment", "instant"):
        return "такого дня или времени нет", "there is no such day or time"
    return f"значение не подходит, нужно: {lens.ru}", f"the value does not fit, wanted: {lens.en}"


def _titles(rule: KindRule) -> dict[str, tuple[str, str]]:
    fields = {one.name: (one.title.ru, one.title.en) for one in rule.fields}
    rows = {f"{one.name}.{row.name}": (row.title.ru, row.title.en) for one in rule.fields for row in one.rows}
    return fields | rows


def kind_of(rule: KindRule) -> Kind:
    """What the engine knows of a kind."""
    return Kind(
        name=rule.kind,
        collection=rule.collection,
        title_ru=rule.title.ru,
        title_en=rule.title.en,
        titles=_titles(rule),
        fields=tuple(_field_of(field, rule) for field in rule.fields),
        key=rule.key,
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
        refusal=rule.written_on_refusal(),
        refusal_at={refusal: Side(side) for refusal, side in rule.refused_at().items() if side is not None},
    )


def _field_of(rule: FieldRule, kind: KindRule) -> Field:
    sides = [side for side in BOTH if rule.place(side) is not None]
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
    )


def _amounts(rule: FieldRule) -> tuple[str, ...]:
    """The numbers of a field, or of its rows, that may be words."""
    return tuple(one.name for one in (rule.rows or (rule,)) if one.words)


def owner_of(field: FieldRule, kind: KindRule) -> Owner:
    """Who decides about a field: its owner, else a person; of a one-way rule the side it is taken from."""
    source = field.source or kind.source
    return Owner(source.value) if source is not None else field.owner or Owner.PERSON


def lens_of(field: RowField, side: Side) -> Lens | None:
    """The format of a field at a side: named, or its dictionary; None for lists and absent places."""
    place = field.place(side)
    if place is None:
        return None
    if field.codes:
        wire = {code: rule.wire(side) for code, rule in field.codes.items()}
        return dictionary(wire, "по словарю", "by dictionary")
    return _format_of(place.form, field.words, field.empty) if place.form is not None else None


@cache
def _format_of(form: str, words: bool | None, empty: str | None) -> Lens:
    """A named format with what a field allows beside it: one for all such fields, which share its memory."""
    lens = LENSES[form]
    if words:
        lens = with_words(lens)
    return lens if empty is None else with_empty(lens, empty)


def _compile(
    fields: tuple[RowField, ...],
    side: Side,
    constants: tuple[Constant, ...] = (),
    key: tuple[str, ...] | None = None,
) -> tuple[Any, Any, str]:
    """Reader, writer and their source for the fields that a side shows; without a key, of a list's row."""
    names: dict[str, Any] = dict(_ROW_HELPERS)
    parts: list[Part] = []
    readers: list[tuple[str, FieldReader]] = []
    for number, field in enumerate(fields):
        place = field.place(side)
        if place is None:
            continue
        if isinstance(field, FieldRule) and field.rows:
            plan = names[f"list_{number}"] = _list_plan(field, place, side)
            readers.append((field.name, list_reader(plan, required=field.required)))
            parts.append(_part(number, field, place, side))
            continue
        lens = lens_of(field, side)
        assert lens is not None, field.name  # check.py has seen to it
        names[f"read_{number}"], names[f"write_{number}"] = lens.quick, lens.write
        part = _part(number, field, place, side, plain=lens.write is unchanged)
        readers.append((field.name, field_reader(field.name, lens, required=part.needed)))
        parts.append(part)
        for other, copy in enumerate(place.copies):
            names[f"write_{number}_{other}"] = (
                lens.write if copy.form is None else _format_of(copy.form, field.words, field.empty).write
            )
    absent = [field.name for field in fields if field.place(side) is None]
    whole = key is not None
    names["one_by_one"] = one_by_one(readers, absent, whole=whole)
    reads = reader_source(parts, absent, whole=whole)
    held = [
        (path_writer.keys_of(paths.parse(one.at) or ()), one.value) for one in constants if one.side is side
    ]
    written = [path_writer.keys_of(path) for part in parts if part.writes for path in part.paths[:1]]
    own, names["in_rows"] = path_writer.split_constants(held, written)
    writes = writer_source(parts, own)
    source = f"{reads}\n\n{writes}"
    exec(compile(source, f"<mapping {side}>", "exec"), names)  # noqa: S102  # source made of checked rules only
    return names["read"], names["write"], source


def _part(number: int, field: RowField, place: Place, side: Side, *, plain: bool = False) -> Part:
    steps = [paths.parse(text) or () for text in (place.at, *place.also)]
    return Part(
        number=number,
        name=field.name,
        required=field.required,
        paths=tuple(steps),
        writes=place.writes,
        blanks=side is Side.GOSUSLUGI,
        rows=isinstance(field, FieldRule) and bool(field.rows),
        grows=isinstance(field, FieldRule) and field.style is Style.GROW,
        copies=tuple(paths.parse(copy.at) or () for copy in place.copies),
        amounts=bool(field.words),
        fills=field.empty is not None,
        plain=plain,
    )


def one_by_one(readers: Sequence[tuple[str, FieldReader]], absent: Sequence[str], *, whole: bool) -> Any:
    """Makes the function that reads each field by itself, from what a document shows for it.

    It returns the same as the made reader (`source.reader_source`), with all problems.
    """

    def read(*shown: Any) -> Any:
        problems: list[Problem] = []
        fields = {name: field(found, problems) for (name, field), found in zip(readers, shown, strict=True)}
        fields |= dict.fromkeys(absent)
        return Reading(fields, tuple(problems)) if whole else (fields, problems)

    return read


def field_reader(name: str, lens: Lens, *, required: bool) -> FieldReader:
    """Makes the function that reads one field: it returns the value and adds what does not fit."""

    def field(found: Any, problems: list[Problem]) -> Any:
        if found is ABSENT:
            problems.append(missing(name))
            return None
        try:
            value = lens.read(found) if isinstance(found, list | dict) else lens.quick(found)
        except BadValue as error:
            problems.append(error.problem(name, found))
            return None
        if value is None and required:
            problems.append(missing(name))
        return value

    return field


def list_reader(plan: ListPlan, *, required: bool) -> FieldReader:
    """Does the same for a list, which is looked for in the whole document."""

    def field(doc: Any, problems: list[Problem]) -> Any:
        rows = read_list(doc, plan, problems)
        if required and not rows and not problems:
            problems.append(missing(plan.field))
        return rows

    return field


def _list_plan(field: FieldRule, place: Place, side: Side) -> ListPlan:
    read, write, _ = _compile(field.rows, side)
    by_name = {row.name: row for row in field.rows}
    last = []
    for name, at in place.last.items():
        lens = lens_of(by_name[name], side)
        assert lens is not None, name  # check.py has seen to it
        last.append(Last(name, tuple(at.split(".")), lens))
    return ListPlan(
        field=field.name,
        keys=tuple(place.at.split(".")),
        read=read,
        write=write,
        row_key=field.row_key,
        last=tuple(last),
        ends=field.ends,
        grows=field.style is Style.GROW,
        amounts=_amounts(field),
    )
