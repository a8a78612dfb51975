"""Errors for invalid values. They describe a value without disclosing it."""

from typing import Any

from medmost.domain.record import Problem, Reading


class BadValue(ValueError):
    """A wire value that has no canonical form. The compiled reader catches this error.

    The arguments are a reason (see domain.record.Problem) and the allowed values. The exception does no other
    work, because an entire page may consist of invalid values.
    """

    @property
    def allowed(self) -> str:
        """A description of the valid values."""
        return str(self.args[1])

    def problem(self, field: str, found: Any) -> Problem:
        reason, allowed = self.args
        return Problem(field, reason, value_class(found), allowed)


def no_record(found: Any) -> Reading:
    """Return the result for a value that is not a JSON object."""
    return Reading({}, (Problem("*", "type", value_class(found), "an object"),))


def missing(field: str) -> Problem:
    return Problem(field, "missing", "missing")


def value_class(found: Any) -> str:
    """Describe the type and size of a value without disclosing its content."""
    if found.__class__ is str and found:
        sort = "letters" if found.isalpha() else "digits" if found.isdigit() else "characters"
        return f"text of {len(found)} {sort}"
    if found.__class__ is list:
        return f"list of {len(found)}"
    return _CLASSES.get(found.__class__, "object")


_CLASSES = {type(None): "missing", str: "missing", bool: "yes or no", int: "number", float: "number"}
