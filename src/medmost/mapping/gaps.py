"""Separate the problems that hold a record from the gaps that are only reported."""

from collections.abc import Callable

from medmost.domain.record import Doc, Reading, Side
from medmost.mapping.language import FieldRule, KindRule
from medmost.mapping.value_errors import missing


def is_omissible(field: FieldRule) -> bool:
    """Return whether a record is delivered without this field if its value is unusable."""
    return field.on_invalid == "omit" and not field.required


def with_gaps(read: Callable[[Doc], Reading], rule: KindRule, side: Side) -> Callable[[Doc], Reading]:
    """Wrap a reader so that it applies `on_invalid`, `on_missing` and `required_unless`."""
    fields = [field for field in rule.fields if field.location(side) is not None]
    omissible = {field.name for field in fields if is_omissible(field)}
    expected = [field for field in fields if field.on_missing or field.required_unless]
    if not omissible and not expected:
        return read

    def read_gaps(doc: Doc) -> Reading:
        reading = read(doc)
        values = reading.fields
        empty = expected and [field for field in expected if values[field.name] is None]
        if not reading.problems and not empty:
            return reading
        problems = [problem for problem in reading.problems if problem.field not in omissible]
        gaps = [problem for problem in reading.problems if problem.field in omissible]
        for field in empty:
            if any(problem.field == field.name for problem in reading.problems):
                continue
            if field.required or (field.required_unless and values[field.required_unless] is None):
                problems.append(missing(field.name))
            elif field.on_missing and rule.source is not side.other:  # a copy only repeats its source's gap
                gaps.append(missing(field.name))
        return Reading(values, tuple(problems), tuple(gaps))

    return read_gaps
