"""A dry run of a mapping on one record: the parsed fields, the converted record and the round trip.

The output includes field values, because it is meant for an engineer who tests a local file in a terminal.
"""

import json
import re
from collections.abc import Iterator
from typing import Any

import msgspec

from medmost.domain.errors import Fatal
from medmost.domain.limits import MAX_DEPTH, is_too_deep
from medmost.domain.record import Doc, Fields, Problem, Side
from medmost.domain.values import normalize, path_writer, paths
from medmost.i18n.formatting import describe_value_class
from medmost.mapping.compiler import KindMapping, lens_of
from medmost.mapping.language import FieldRule, Place
from medmost.operations.results import TrialProblem, Tried
from medmost.translation import Message, join, verbatim
from medmost.translation import gettext as _

REASONS = {
    "missing": _("a required field is missing"),
    "format": _("invalid format"),
    "unknown_code": _("unknown code"),
    "type": _("wrong value type"),
    "unmapped": _("the member is not mapped"),
    "zone": _("the time zone is not Moscow's"),
    "range": _("the value is out of range"),
    "failed": _("an internal error occurred while the record was processed"),
    "not_returned": _("the system fails to return the record or one that it refers to"),
    "malformed": _("the record contains a value that JSON does not allow"),
    "too_deep": _("the record is nested too deeply"),
    "too_large": _("the record is too large"),
}


class TrialStep(msgspec.Struct, kw_only=True):
    """The result for one field.

    `problems` lists its validation errors, and `line` is its line in the file.
    """

    field: str
    title_ru: str
    title_en: str
    at: str | None  # the path that was read
    wire: Any = None
    canonical: Any = None
    other_at: str | None = None
    other_wire: Any = None
    back: Any = None
    problems: list[Problem] = []
    line: int | None = None
    format_ru: str = ""
    note_ru: str = ""
    note_en: str = ""

    @property
    def came_back(self) -> bool:
        """Whether the value survives the round trip. True if it is not written to the other system."""
        return self.other_at is None or self.back == self.canonical


class RecordTrial(msgspec.Struct, kw_only=True):
    """The result for one record.

    `other` is the other system's record, built from the valid fields. `carried` lists the unmapped paths.
    """

    side: Side
    fields: dict[str, Any]
    steps: list[TrialStep]
    other: Doc
    carried: list[str]

    @property
    def problems(self) -> list[Problem]:
        return [problem for step in self.steps for problem in step.problems]

    @property
    def is_valid(self) -> bool:
        return not self.problems and all(step.came_back for step in self.steps)


def try_record(mapping: KindMapping, side: Side, doc: Any, text: str = "") -> RecordTrial:
    """Parse `doc` as a record of `side`, convert it for the other system and parse the result.

    `text` is the file's content, which is used to find line numbers.
    """
    if is_too_deep(doc):
        message = _(t"the record is nested more than {MAX_DEPTH} levels deep")
        raise Fatal("MM-CLI-FILE", message)
    reading = mapping.read(side, doc)
    invalid = {_top(problem.field) for problem in reading.errors}
    valid = {
        name: value for name, value in reading.fields.items() if name not in invalid and value is not None
    }
    other = mapping.write(side.other, valid, None)
    back = mapping.read(side.other, other).fields
    document = doc if isinstance(doc, dict) else {}
    steps = [
        _step(rule, side, document, fields=reading.fields, other=other, back=back, text=text)
        for rule in mapping.rule.fields
    ]
    by_name = {step.field: step for step in steps}
    for name, message in field_warnings(mapping, side, reading.fields).items():
        flagged = by_name[name]
        note = join(". ", [message, Message(flagged.note_ru, flagged.note_en)])
        flagged.note_ru, flagged.note_en = note.map(lambda text: text.strip(" ."))
    for problem in reading.errors:
        step = by_name.get(_top(problem.field))
        if step is None:
            title = _("the whole record")
            step = by_name["*"] = TrialStep(field="*", title_ru=title.ru, title_en=title.en, at=None)
            steps.insert(0, step)
        step.problems = [*step.problems, problem]
    return RecordTrial(
        side=side, fields=reading.fields, steps=steps, other=other, carried=_unmapped(mapping, side, document)
    )


def _step(
    rule: FieldRule,
    side: Side,
    doc: Doc,
    *,
    fields: dict[str, Any],
    other: Doc,
    back: dict[str, Any],
    text: str,
) -> TrialStep:
    source = rule.location(side)
    target = rule.location(side.other)
    step = TrialStep(
        field=rule.name, title_ru=rule.title.ru, title_en=rule.title.en, at=source.at if source else None
    )
    step.canonical = fields.get(rule.name)
    if source is None:
        step.note_ru, step.note_en = _("this system has no such field")
    else:
        step.at, step.wire = found_at(source, doc)
        step.line = _line(text, step.at)
        lens = None if rule.rows or rule.codes else lens_of(rule, side)
        step.format_ru = lens.description.ru if lens is not None else ""
        if step.at != source.at:
            step.note_ru, step.note_en = _(t'read from "{step.at}"')
    if target is None:
        step.note_ru, step.note_en = _("the other system has no such field")
    elif not target.writes:
        step.note_ru, step.note_en = _("it is read-only in the other system")
    else:
        step.other_at = target.at
        step.other_wire = wire_at(other, target.at)
        step.back = back.get(rule.name)
    return step


def _top(field: str) -> str:
    """Return the top-level field name, for example `observations` for ``observations[2].value``."""
    return re.split(r"[.\[]", field, maxsplit=1)[0]


def found_at(location: Place, doc: Doc) -> tuple[str, Any]:
    """Return the first path that has a value, or else the primary path, together with the value."""
    for at in (location.at, *location.also):
        found = wire_at(doc, at)
        if found is not None and found != "":
            return at, found
    return location.at, wire_at(doc, location.at)


def wire_at(doc: Any, at: str) -> Any:
    """Return the document's value at a mapping path, or None if it is missing."""
    return path_writer.value_at(doc, path_writer.keys_of(paths.parse(at) or ()))


def _line(text: str, at: str) -> int | None:
    """Return the line of a path in JSON text or, if it is missing, the line of its nearest section."""
    line = None
    after = 0
    for step in paths.parse(at) or ():
        key = re.escape(json.dumps(step.key, ensure_ascii=False))
        found = re.compile(rf"{key}\s*:").search(text, after)
        if found is None:
            break
        line = text.count("\n", 0, found.start()) + 1
        after = found.end()
    return line


def _unmapped(mapping: KindMapping, side: Side, doc: Doc) -> list[str]:
    """Return the unmapped paths. Their values are left unchanged in their own system."""
    known = {at for rule in mapping.rule.fields for at in _paths(rule, side)}
    return [
        at
        for at in leaves(doc)
        if not any(at == path or at.startswith((path + ".", path + "[")) for path in known)
    ]


def _paths(rule: FieldRule, side: Side) -> list[str]:
    location = rule.location(side)
    return (
        []
        if location is None
        else [re.sub(r"\[.*?\]", "", at) for at in (location.at, *location.also, *location.last.values())]
    )


def leaves(doc: Doc, above: str = "") -> Iterator[str]:
    """Yield the path of every value in a document, without descending into lists."""
    for key, value in doc.items():
        if isinstance(value, dict) and value:
            yield from leaves(value, f"{above}{key}.")
        else:
            yield f"{above}{key}"


def describe_problem(problem: Problem, format_ru: str = "") -> Message:
    """Describe a validation error and the allowed values. The message never includes the actual value."""
    message = REASONS.get(problem.reason, verbatim(problem.reason))
    if not problem.allowed:
        return message
    ru, en = describe_value_class(problem.allowed)
    return _("{reason}; allowed: {allowed}").format(reason=message, allowed=Message(format_ru or ru, en))


def reason(problem: Problem, language: str, format_ru: str = "") -> str:
    """Return the description of a validation error in one language."""
    return describe_problem(problem, format_ru).text(language)


def trial_result(trial: RecordTrial) -> Tried:
    """Convert the result to its machine-readable form."""
    return Tried(
        fits=trial.is_valid,
        fields=trial.fields,
        problems=[
            TrialProblem(
                field=problem.field,
                line=step.line,
                at=step.at,
                reason=problem.reason,
                found=problem.value_class,
                allowed=problem.allowed,
                ru=reason(problem, "ru", step.format_ru),
                en=reason(problem, "en"),
            )
            for step in trial.steps
            for problem in step.problems
        ],
        lost_on_the_way_back=[step.field for step in trial.steps if not step.problems and not step.came_back],
        carried_untouched=trial.carried,
        **{trial.side.other.value: trial.other},
    )


# Warnings about valid but suspicious values
_WARNINGS = {
    "length": _("not an ENP, which has 16 digits"),
    "check_digit": _("the check digit is wrong"),
    "birth_date": _("the ENP encodes a different birth date"),
    "sex": _("the ENP encodes a different sex"),
}


def field_warnings(mapping: KindMapping, side: Side, fields: Fields) -> dict[str, Message]:
    """Return warnings by field name, such as a wrong check digit, in Russian and English.

    A warning never causes a rejection, because old Moscow policies (7700…) are valid but fail the check.
    """
    warnings = {}
    for rule in mapping.rule.fields:
        value = fields.get(rule.name)
        lens = lens_of(rule, side)
        if value is None or lens is None:
            continue
        warning = {
            "policy": lambda number: normalize.enp_warning(
                number, fields.get("birth_date"), fields.get("sex")
            ),
            "inn": normalize.inn_warning,
            "ogrn": normalize.ogrn_warning,
        }.get(lens.canon, _none)(value)
        if warning is not None:
            warnings[rule.name] = _WARNINGS[warning]
    return warnings


def _none(_: str) -> None:
    return None
