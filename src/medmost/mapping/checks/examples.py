"""Run the examples and the sample record of a mapping file when it is loaded.

The file is rejected if a rule cannot read its examples or write them back. This detects a wrong format, wrong
nesting, swapped fields and a swapped day and month before any real record is read.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Any

import msgspec

from medmost.domain.errors import Fatal
from medmost.domain.kinds import Style
from medmost.domain.record import BOTH, Doc, Fields, Side
from medmost.domain.requests import history
from medmost.domain.values import path_writer, paths
from medmost.i18n.formatting import describe_value_class
from medmost.mapping.checks.errors import RuleErrors
from medmost.mapping.clinical_parts import UNMAPPED
from medmost.mapping.compiler import KindMapping, lens_of
from medmost.mapping.formats import Lens, code_text
from medmost.mapping.language import Example, FieldRule, RowField
from medmost.mapping.later_fields import is_later_field
from medmost.mapping.overlay import LayeredSource
from medmost.mapping.preview import describe_problem
from medmost.mapping.value_errors import BadValue
from medmost.translation import EMPTY, Message
from medmost.translation import gettext as _


def examples(errors: RuleErrors, mapping: KindMapping) -> Iterator[Fatal]:
    """Yield the errors in the field examples or, if there are none, in the sample record."""
    count = 0
    for index, field in enumerate(errors.rule.fields):
        for where, rule in _rules(field, f"$.fields[{index}]"):
            for side in BOTH:
                for problem in _check_field(errors, rule, side, where):
                    count += 1
                    yield problem
    if errors.rule.sample is None or count:
        return
    changed = _overlay_fields(errors)
    for side in BOTH:
        yield from _check_sample(errors, mapping, side, errors.rule.sample.wire_value(side), changed)


def _overlay_fields(errors: RuleErrors) -> frozenset[str]:
    """Return the fields that an overlay without a sample changes or adds. The base sample may omit them."""
    if errors.source.own("$.sample"):
        return frozenset()
    numbered = enumerate(errors.rule.fields)
    return frozenset(field.name for index, field in numbered if errors.source.own(f"$.fields[{index}]"))


def _rules(field: FieldRule, where: str) -> Iterator[tuple[str, RowField]]:
    if not field.rows:
        yield where, field
    for index, row in enumerate(field.rows):
        yield f"{where}.rows[{index}]", row


# Field examples
_OTHER_FORMAT = _(
    "; if the system's format differs from the built-in data type, give the field its own examples, or "
    "`examples: []`"
)


def _check_field(errors: RuleErrors, field: RowField, side: Side, where: str) -> Iterator[Fatal]:
    lens = lens_of(field, side)
    location = field.location(side)
    if lens is None or location is None:
        return
    if field.codes:
        yield from _check_dictionary(errors, field, lens, side, where)
    form = f"{where}.{side}.as"
    if field.example is not None and lens.writes:
        yield from _check_round_trip(
            errors,
            field,
            lens,
            value=field.example,
            where=errors.preferred_path(f"{where}.example", form),
            side=side,
        )
    for index, example in enumerate(field.examples):
        at = f"{where}.examples[{index}]"
        error_path = errors.preferred_path(at, f"{where}.codes.{example.value}", form)
        # An overlay may use a different value for a code than the built-in example does. If the previous
        # value now belongs to another code, the two have been swapped.
        if error_path == at or not field.codes or code_text(example.wire_value(side)) in lens.known:
            yield from _check_example(errors, field, example, side, error_path)


def _check_dictionary(
    errors: RuleErrors, field: RowField, lens: Lens, side: Side, where: str
) -> Iterator[Fatal]:
    """Check both lens laws (GetPut and PutGet) for every code. Dictionaries are small enough for that."""
    for code, rule in field.codes.items():
        at = f"{where}.codes.{code}"
        yield from _check_round_trip(errors, field, lens, value=code, where=at, side=side)
        for wire in rule.wire(side):
            yield from _check_read(errors, field, lens, wire=wire, value=code, where=at, side=side)


def _check_example(
    errors: RuleErrors, field: RowField, example: Example, side: Side, where: str
) -> Iterator[Fatal]:
    """Check one example. An overlay that changes the type of the value still inherits the examples."""
    hint = _OTHER_FORMAT if where.endswith(".as") else EMPTY
    lens = lens_of(field, side)
    assert lens is not None
    wire = example.wire_value(side)
    for other in (*(() if wire is msgspec.UNSET else (wire,)), *example.reads.get(side, ())):
        yield from _check_read(
            errors, field, lens, wire=other, value=example.value, where=where, side=side, hint=hint
        )
    if wire is msgspec.UNSET or example.value is None or not lens.writes:
        return
    written = _attempt(lens.write, example.value)
    if written != wire or written.__class__ is not wire.__class__:
        written, wire = _distinguishable(written, wire)
        yield errors.error(
            where,
            field.name,
            _(
                t'{side}: "{example.value}" is written as "{written}", but the example specifies '
                t'"{wire}"{hint}'
            ),
        )


def _check_round_trip(
    errors: RuleErrors, field: RowField, lens: Lens, *, value: Any, where: str, side: Side
) -> Iterator[Fatal]:
    """Check that a canonical value is unchanged after it is written and read back."""
    read_back = _attempt(lens.read, _attempt(lens.write, value))
    if read_back != value or read_back.__class__ is not value.__class__:
        yield errors.error(
            where,
            field.name,
            _(t'{side}: the value "{value}" is read back as "{read_back}" after it is written'),
        )


def _check_read(
    errors: RuleErrors,
    field: RowField,
    lens: Lens,
    *,
    wire: Any,
    value: Any,
    where: str,
    side: Side,
    hint: Message = EMPTY,
) -> Iterator[Fatal]:
    read = _attempt(lens.read, wire)
    if read != value or read.__class__ is not value.__class__:
        read, value = _distinguishable(read, value)
        yield errors.error(
            where, field.name, _(t'{side}: "{wire}" is read as "{read}" instead of "{value}"{hint}')
        )


def turns_back(lens: Lens, value: Any) -> bool:
    """Return whether `value` is canonical for this format, that is, whether it survives a round trip."""
    read_back = _attempt(lens.read, _attempt(lens.write, value))
    return bool(read_back == value) and read_back.__class__ is value.__class__


class _Rejected:
    """A placeholder result for a value that a lens rejects. It is not equal to any other value.

    It has a text in each language, so that it can be inserted into a message.
    """

    def __init__(self, allowed: str) -> None:
        expected = _(t"<invalid; expected: {describe_value_class(allowed)}>")
        self.ru, self.en = expected if allowed else _("<invalid>")


def _distinguishable(first: Any, second: Any) -> tuple[Any, Any]:
    """Return two unequal values in a form that makes the difference visible, such as 3 and '3'."""
    return (first, second) if str(first) != str(second) else (repr(first), repr(second))


def _attempt(convert: Any, value: Any) -> Any:
    try:
        return _Rejected("") if isinstance(value, _Rejected) else convert(value)
    except BadValue as error:
        return _Rejected(error.allowed)
    except (
        TypeError,
        ValueError,
        KeyError,
        AttributeError,
        IndexError,
    ):  # the example has the wrong type for this format
        return _Rejected("")


# Sample record
def _check_sample(
    errors: RuleErrors, mapping: KindMapping, side: Side, doc: Doc, changed: frozenset[str]
) -> Iterator[Fatal]:
    where = f"$.sample.{side}"
    reading = mapping.read(side, doc)
    obsolete = errors.source.obsolete_sample_values if isinstance(errors.source, LayeredSource) else set()
    problems = [
        issue
        for issue in reading.errors
        if issue.reason != UNMAPPED  # an overlay's sample also contains the members of the base's sample
        and (side, _field_name(issue.field)) not in obsolete
        and (issue.reason != "missing" or _field_name(issue.field) not in changed)
    ]
    numbers = {field.name: index for index, field in enumerate(errors.rule.fields)}
    for problem in problems:
        name = _field_name(problem.field)
        yield errors.error(
            f"$.fields[{numbers[name]}].{side}" if name in numbers else where,
            problem.field,
            _("cannot read the sample (found: {value_class}): {reason}").format(
                value_class=describe_value_class(problem.value_class), reason=describe_problem(problem)
            ),
        )
    if problems:
        return
    fields = {
        name: value
        for name, value in reading.fields.items()
        if (side, name) not in obsolete and (value is not None or name not in changed)
    }
    for index, field in enumerate(errors.rule.fields):
        if field.name in changed and (side, field.name) not in obsolete:
            yield from _check_misplaced(
                errors,
                errors.rule.fields,
                index,
                side=side,
                docs=[doc],
                read=[reading.fields],
                where="$.fields",
            )
            location = field.location(side)
            rows = reading.fields.get(field.name) or []
            wire_rows: Any = (
                paths.value_at(doc, tuple(location.at.split(".")))
                if location is not None and field.rows
                else None
            )
            for row in range(len(field.rows) if wire_rows else 0):
                yield from _check_misplaced(
                    errors,
                    field.rows,
                    row,
                    side=side,
                    docs=wire_rows,
                    read=rows,
                    where=f"$.fields[{index}].rows",
                )
        if field.location(side) is not None and field.name in fields:
            own = field.name in changed
            yield from _check_sample_value(
                errors, field, side, fields[field.name], f"$.fields[{index}]", changed=own
            )
    yield from _round_trip(errors, mapping, side, doc=doc, fields=fields, changed=changed)


def _field_name(path: str) -> str:
    return re.split(r"[.\[]", path)[0]


def _check_misplaced(
    errors: RuleErrors,
    rules: Sequence[RowField],
    index: int,
    *,
    side: Side,
    docs: list[Doc],
    read: list[Fields],
    where: str,
) -> Iterator[Fatal]:
    """Report an overlay path that differs from the sample only in letter case or in its section."""
    field = rules[index]
    location = field.location(side)
    if location is None or any(fields.get(field.name) is not None for fields in read):
        return
    keys = tuple(step.key for step in paths.parse(location.at) or ())
    for sample_path in _leaf_paths(docs[0]):
        letters = [key.casefold() for key in sample_path] == [key.casefold() for key in keys]
        if sample_path != keys and (
            letters or (sample_path[-1:] == keys[-1:] and not _is_mapped(rules, side, sample_path))
        ):
            actual = ".".join(sample_path)
            declared = ".".join(keys)
            yield errors.error(
                f"{where}[{index}].{side}",
                field.name,
                _(
                    t'the sample has this value at "{actual}", not at "{declared}"; if the record format has '
                    t"changed, add the old path to `or` or provide your own `sample`"
                ),
            )
            return


def _leaf_paths(doc: Doc, above: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    """Yield the path of every value in a document, without descending into lists."""
    for key, value in doc.items():
        if isinstance(value, dict):
            yield from _leaf_paths(value, (*above, str(key)))
        else:
            yield (*above, str(key))


def _is_mapped(rules: Sequence[RowField], side: Side, keys: tuple[str, ...]) -> bool:
    """Return whether any field is mapped to this path."""
    named = [location for field in rules if (location := field.location(side)) is not None]
    return ".".join(keys) in {text for location in named for text in (location.at, *location.also)}


def _check_sample_value(
    errors: RuleErrors, field: FieldRule, side: Side, read: Any, where: str, *, changed: bool
) -> Iterator[Fatal]:
    """Check that the sample contains each field's example. In a list, any row may contain it."""
    for inner in field.rows if read is not None else ():
        rows = [row[inner.name] for row in read]
        if inner.location(side) is None or inner.example in rows or (changed and not any(rows)):
            continue
        yield _mismatch_error(
            errors, f"{field.name}.{inner.name}", side, example=inner.example, read=rows, where=where
        )
    # The sample may predate the field.
    is_optional = is_later_field(errors.rule.kind, field.name) and field.example is None
    if not field.rows and read != field.example and not is_optional:
        yield _mismatch_error(errors, field.name, side, example=field.example, read=read, where=where)


def _mismatch_error(
    errors: RuleErrors, name: str, side: Side, *, example: Any, read: Any, where: str
) -> Fatal:
    return errors.error(
        where,
        name,
        _(
            t'the example is "{example}", but the value in sample.{side} is "{read}": correct the example, '
            t"the sample or the path"
        ),
    )


def _round_trip(
    errors: RuleErrors, mapping: KindMapping, side: Side, *, doc: Doc, fields: Fields, changed: frozenset[str]
) -> Iterator[Fatal]:
    """Check that rewriting the sample does not change it, and that a new document has the same values."""
    if mapping.write(side, fields, doc) != doc:
        yield errors.error(
            f"$.sample.{side}", "", _("the sample changes when its own values are written back to it")
        )
    new = mapping.write(side, fields, None)
    for index, field in enumerate(errors.rule.fields):
        location = field.location(side)
        if location is None or not location.writes or fields.get(field.name) is None:
            continue
        at = f"$.fields[{index}]"
        if field.style is Style.GROW:
            if not history.in_sync(mapping.read(side, new).fields[field.name], fields[field.name]):
                yield errors.error(
                    at, field.name, _("the sample's history is incomplete after it is written and read back")
                )
            continue
        keys = path_writer.keys_of(paths.parse(location.at) or ())
        written = path_writer.value_at(new, keys)
        expected = path_writer.value_at(doc, keys)
        if field.rows or (expected is None and field.name in changed):
            continue
        if written != expected or written.__class__ is not expected.__class__:
            written, expected = _distinguishable(written, expected)
            yield errors.error(
                at,
                field.name,
                _(t'{side}: the sample contains "{expected}", but the mapping writes "{written}"'),
            )
