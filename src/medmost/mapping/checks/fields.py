"""Validation of each field's format, dictionary, owner and list rows."""

import re
from collections.abc import Iterator

from medmost.domain.errors import Fatal
from medmost.domain.kinds import Style
from medmost.domain.record import BOTH, Side
from medmost.domain.values import normalize
from medmost.mapping import ranges
from medmost.mapping.checks.errors import RuleErrors
from medmost.mapping.checks.homoglyphs import check_homoglyphs
from medmost.mapping.compiler import lens_of
from medmost.mapping.formats import LENSES
from medmost.mapping.language import DataClass, FieldRule, Place, RowField
from medmost.mapping.overlay import LayeredSource
from medmost.mapping.restrictions import can_withhold
from medmost.translation import Message, join, pgettext, verbatim
from medmost.translation import gettext as _

HISTORY_ROW = ("id", "origin", "status_id", "at", "title", "comment", "sender", "final")
"""The fields of a history row, which domain.requests.history compares."""
_ELEMENT = re.compile(r"([A-Z][A-Za-z]+)((?:\.[a-z][A-Za-z0-9]*(?:\[x\]|\([a-z-]+\))?)+)")
_CODED = ("code", "text", "whole", "oid")
_NUMBERS = {"whole", "decimal"}
_IDENTIFYING_FORMATS = frozenset({"policy number", "snils", "snils dashed", "name"})
"""Formats that identify a person. Their data class controls retention, masking and access."""


def fields(errors: RuleErrors) -> Iterator[Fatal]:
    for index, field in enumerate(errors.rule.fields):
        where = f"$.fields[{index}]"
        yield from _check_field(errors, field, where)
        yield from _check_related_fields(errors, field, where)
        yield from _check_owner(errors, field, where)
        yield from style(errors, field, where)
        yield from _check_list(errors, field, where)


def _check_field(errors: RuleErrors, field: RowField, where: str) -> Iterator[Fatal]:
    if not field.name.isidentifier() or not field.name.isascii():
        yield errors.error(
            where,
            field.name,
            _(
                "a field name may contain only Latin letters, digits and underscores, and must not start "
                "with a digit"
            ),
        )
    sides = [side for side in BOTH if field.location(side) is not None]
    if not sides:
        yield errors.error(where, field.name, _("the field is not mapped in either system"), BOTH)
    yield from _check_semantics(errors, field, where)
    yield from _check_outcomes(errors, field, where)
    if isinstance(field, FieldRule) and field.rows:
        return
    failures = [fatal for side in sides for fatal in _check_formats(errors, field, side, f"{where}.{side}")]
    yield from failures
    if field.codes:
        yield from _check_dictionary(errors, field, f"{where}.codes")
    if failures:
        return
    canons = {lens.canon for side in sides if (lens := lens_of(field, side)) is not None}
    if len(canons) > 1:
        yield errors.error(where, field.name, _describe_mismatch(canons))
    if field.words and not canons <= _NUMBERS:
        yield errors.error(f"{where}.words", field.name, _("`words` requires a numeric format"))
    if field.empty is not None and field.codes:
        yield errors.error(f"{where}.empty", field.name, _("`empty` cannot be combined with `codes`"))
    if field.nsi is not None and not canons <= set(_CODED):
        yield errors.error(
            f"{where}.nsi", field.name, _("only a field with codes can refer to an НСИ dictionary")
        )


def _check_related_fields(errors: RuleErrors, field: FieldRule, where: str) -> Iterator[Fatal]:
    for keyword, name in (("required_unless", field.required_unless), ("remarks_in", field.remarks_in)):
        if name is not None:
            yield from errors.known(name, f"{where}.{keyword}")
    if field.remarks or (field.remarks_in is None and any(row.remarks for row in field.rows)):
        yield errors.error(
            where, field.name, _("`remarks` is allowed only in the rows of a list with `remarks_in`")
        )
    if field.rows and field.on_invalid == "omit":
        yield errors.error(f"{where}.on_invalid", field.name, _("a list cannot be omitted"))


def _check_outcomes(errors: RuleErrors, field: RowField, where: str) -> Iterator[Fatal]:
    if field.withhold and not can_withhold(errors.rule) and errors.source.own(f"{where}.withhold"):
        yield errors.error(f"{where}.withhold", field.name, _("`withhold` requires `source: emias`"))
    if field.codes:
        yield from errors.codes(field, field.withhold, f"{where}.withhold")


def _check_semantics(errors: RuleErrors, field: RowField, where: str) -> Iterator[Fatal]:
    """Validate the FHIR element, the data class and the dictionary OID."""
    if field.fhir is not None:
        element = _ELEMENT.fullmatch(field.fhir)
        if element is None or element[1] not in errors.rule.resources:
            yield errors.error(
                f"{where}.fhir",
                field.name,
                _('"{fhir}" is not an element of the data type\'s resources').format(fhir=field.fhir),
                [f"{resource}.…" for resource in errors.rule.resources],
            )
    forms = {location.form for side in BOTH if (location := field.location(side)) is not None}
    if forms & _IDENTIFYING_FORMATS and field.data is not None and field.data is not DataClass.IDENTITY:
        yield errors.error(
            f"{where}.data", field.name, _("this field identifies a patient: set data: identity")
        )
    if field.data is DataClass.NONE and (field.fhir or "").startswith("Patient."):
        yield errors.error(
            f"{where}.data",
            field.name,
            _(t"{field.fhir} describes the patient, so its data class cannot be none"),
            [data_class for data_class in DataClass if data_class is not DataClass.NONE],
        )
    if field.nsi is not None and normalize.oid(field.nsi) != field.nsi:
        yield errors.error(f"{where}.nsi", field.name, _(t'"{field.nsi}" is not a valid OID'))


def _describe_mismatch(canons: set[str]) -> Message:
    """Name the value types of a field's formats, and list the formats of each type."""
    names = {
        canon: [f"`{name}`" for name, lens in LENSES.items() if lens.canon == canon]
        for canon in sorted(canons)
    }
    problem = _("the systems' formats have different value types: {types}")
    advice = _(
        "Choose both from one list, or omit `as` in an overlay to keep the built-in format, "
        "which may already read the value: {formats}"
    )
    formats = "; ".join(f"{canon} ({', '.join(forms)})" for canon, forms in names.items())
    types = join(_(" and "), map(verbatim, names))
    return join(verbatim(". "), [problem.format(types=types), advice.format(formats=formats)])


def _check_formats(errors: RuleErrors, field: RowField, side: Side, where: str) -> Iterator[Fatal]:
    location = field.location(side)
    assert location is not None
    # A row cannot have `writes: false`, but nothing is written to a source.
    is_only_read = location.form in ranges.FORMATS.values() and errors.rule.source is side
    writes = location.writes and not is_only_read
    yield from _check_format(errors, field, location.form, f"{where}.as", writes=writes)
    for index, copy in enumerate(location.copies):
        at = f"{where}.copies[{index}]"
        if copy.form is None or copy.form == location.form:
            continue
        failures = list(_check_format(errors, field, copy.form, at, writes=True))
        yield from failures
        if (
            not failures
            and location.form in LENSES
            and LENSES[copy.form].canon != LENSES[location.form].canon
        ):
            yield errors.error(
                at, field.name, _("the format of a copy must have the same value type as the field's format")
            )


def _check_format(
    errors: RuleErrors, field: RowField, form: str | None, where: str, *, writes: bool
) -> Iterator[Fatal]:
    if field.codes:
        if form is not None:
            yield errors.error(where, field.name, _("a field with `codes` cannot have a format: remove `as`"))
    elif form is None:
        yield errors.error(where, field.name, _("the format is missing: specify `as`"), LENSES)
    elif form not in LENSES:
        yield errors.unknown(where, field.name, pgettext("fields", "format"), form, LENSES)
    elif not LENSES[form].writes and writes:
        yield errors.error(
            where.removesuffix(".as"), field.name, _(t'the format "{form}" is read-only: set writes: false')
        )


def _check_dictionary(errors: RuleErrors, field: RowField, where: str) -> Iterator[Fatal]:
    """Check that each wire value has one code on each side, ignoring case, so that it is reversible."""
    for side in BOTH:
        code_by_value: dict[str, str] = {}
        for code, rule in field.codes.items():
            at = f"{where}.{code}"
            for wire in rule.wire(side):
                text = normalize.text(str(wire))
                if text is None:
                    yield errors.error(at, field.name, _(t"the code's value for {side} must not be empty"))
                elif (other_code := code_by_value.get(text.lower())) is not None:
                    yield errors.error(
                        errors.preferred_path(at, f"{where}.{other_code}"),
                        field.name,
                        _(t'"{wire}" ({side}) is mapped to both "{other_code}" and "{code}"'),
                    )
                elif text.lower() != code and text.lower() in field.codes:
                    yield errors.error(
                        at,
                        field.name,
                        _(
                            t'"{wire}" ({side}) matches the name of the code "{text.lower()}", but is listed '
                            t'under "{code}"'
                        ),
                    )
                else:
                    code_by_value[text.lower()] = code
                    yield from check_homoglyphs(errors, str(wire), at, field.name)
    for code in field.codes if field.crosswalk is None else ():
        if not re.fullmatch(r"[a-z][a-z0-9_-]*", code):
            yield errors.error(
                f"{where}.{code}",
                field.name,
                _(
                    t'invalid code "{code}": use lowercase Latin letters, digits, underscores and hyphens, '
                    t"starting with a letter"
                ),
            )


def _check_owner(errors: RuleErrors, field: FieldRule, where: str) -> Iterator[Fatal]:
    """Validate `owner` and `source`. A one-way field cannot have an owner."""
    source = field.source or errors.rule.source
    if source is not None and field.owner is not None:
        yield errors.error(
            f"{where}.owner",
            field.name,
            _(t"{source} is the field's source, so `owner` has no effect: remove it"),
        )
    sides = [side for side in BOTH if field.location(side) is not None]
    if source is None and field.owner is not None and len(sides) == 1:
        yield errors.error(
            errors.preferred_path(f"{where}.owner", f"{where}.{sides[0].other}"),
            field.name,
            _(t"only {sides[0]} has the field, so `owner` has no effect: remove it"),
        )
    if field.source is not None and errors.rule.source is not None:
        yield errors.error(
            f"{where}.source",
            field.name,
            _("the data type already has a `source`: remove `source` from the field"),
        )
    # An overlay describes another clinic system, which need not have every optional field.
    may_be_absent = isinstance(errors.source, LayeredSource) and source is Side.EMIAS and not field.required
    if source is not None and field.location(source) is None and not may_be_absent:
        yield errors.error(
            where,
            field.name,
            _(t"the field's source is {source}, but the field is not mapped in that system"),
        )


def _check_list(errors: RuleErrors, field: FieldRule, where: str) -> Iterator[Fatal]:
    rows = [row.name for row in field.rows]
    if not rows:
        if field.row_key:
            yield errors.error(f"{where}.row_key", field.name, _("`row_key` requires `rows`"))
        return
    if field.codes:
        yield errors.error(f"{where}.codes", field.name, _("`codes` cannot be combined with `rows`"))
    if field.style is Style.GROW and tuple(rows) != HISTORY_ROW:
        yield errors.error(
            f"{where}.rows",
            field.name,
            _("a list with style: grow must have exactly the history fields, in order"),
            HISTORY_ROW,
        )
    if not field.row_key:
        yield errors.error(
            where,
            field.name,
            _("specify the fields that identify a row (row_key), or the rows' unmapped fields will be lost"),
            rows,
        )
    for name in field.row_key:
        if name not in rows:
            yield errors.unknown(f"{where}.row_key", field.name, _("row field"), name, rows)
    if field.row_key and set(field.row_key) <= {row.name for row in field.rows if not row.required}:
        yield errors.error(
            f"{where}.row_key",
            field.name,
            _("`row_key` must include at least one required field"),
            [row.name for row in field.rows if row.required],
        )
    for index, row in enumerate(field.rows):
        if row.name in rows[:index]:
            yield errors.error(
                f"{where}.rows[{index}]", f"{field.name}.{row.name}", _("the row field is defined twice")
            )
        yield from _check_field(errors, row, f"{where}.rows[{index}]")
    yield from _check_list_paths(errors, field, where)


def _check_list_paths(errors: RuleErrors, field: FieldRule, where: str) -> Iterator[Fatal]:
    for side in BOTH:
        location: Place | None = field.location(side)
        if location is None:
            continue
        if location.form is not None or location.also or location.copies:
            yield errors.error(
                f"{where}.{side}",
                field.name,
                _("a list cannot have `as`, `or` or `copies`: specify only its path (`at`)"),
            )
        for name in location.last:
            if name not in HISTORY_ROW or field.style is not Style.GROW:
                yield errors.unknown(
                    f"{where}.{side}.last.{name}",
                    field.name,
                    _("history field"),
                    name,
                    HISTORY_ROW,
                )


# Merge styles
def style(errors: RuleErrors, field: FieldRule, where: str) -> Iterator[Fatal]:
    """Validate `style` and the keywords that depend on it."""
    forward, follows, grow = (field.style is style for style in (Style.FORWARD, Style.FOLLOWS, Style.GROW))
    requirements = (
        ("order", forward, bool(field.order), "forward"),
        ("leader", follows, field.leader is not None, "follows"),
        ("rows", grow, bool(field.rows) and grow, "grow"),
        ("ends", grow, bool(field.ends) or grow, "grow"),
    )
    for keyword, required, present, name in requirements:
        if required and not present:
            yield errors.error(where, field.name, _(t"style: {name} requires `{keyword}`"))
        elif present and not required:
            yield errors.error(f"{where}.{keyword}", field.name, _(t"`{keyword}` requires style: {name}"))
    if forward:
        yield from _check_order(errors, field, where)
    if follows and field.leader is not None:
        missing = list(errors.known(field.leader, f"{where}.leader", field.name))
        yield from missing
        if not missing and errors.field(field.leader).style is not Style.FORWARD:
            yield errors.error(
                f"{where}.leader", field.name, _("the field named in `leader` must have style: forward")
            )


def _check_order(errors: RuleErrors, field: FieldRule, where: str) -> Iterator[Fatal]:
    """Check that the states are valid codes and that their order is transitive and has no cycles."""
    for state, onward in field.order.items():
        at = f"{where}.order.{state}"
        yield from errors.codes(field, (state, *onward), at)
        if state in onward:
            yield errors.error(at, field.name, _(t'the state "{state}" cannot follow itself'))
        omitted = [
            far for near in onward for far in field.order.get(near, ()) if far not in onward and far != state
        ]
        cyclic = [near for near in onward if state in field.order.get(near, ())]
        if cyclic:
            yield errors.error(
                at, field.name, _(t'`order` contains a cycle: "{state}" and "{cyclic[0]}" follow each other')
            )
        if omitted:
            yield errors.error(
                at,
                field.name,
                _(
                    t'"{omitted[0]}" is reachable from "{state}" through another state: add it to the list '
                    t'for "{state}"'
                ),
            )
    named = {*field.order, *(state for onward in field.order.values() for state in onward)}
    for code in field.codes:
        if code not in named:
            yield errors.error(f"{where}.order", field.name, _(t'the code "{code}" is missing from `order`'))
