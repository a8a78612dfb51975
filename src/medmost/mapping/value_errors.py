"""A value that does not fit its format, and how it is reported without telling the value itself."""

from __future__ import annotations

from typing import Any

from medmost.domain.record import Problem, Reading


class BadValue(ValueError):
    """A wire value that has no canonical form. Caught by the compiled reader, never seen outside the mapping.

    Raised with a reason (domain.record.Problem) and with what is allowed: nothing else is done for a value
    that does not fit, of which a page may be full.
    """

    @property
    def allowed(self) -> str:
        """What would fit, in words."""
        return str(self.args[1])

    def problem(self, field: str, found: Any) -> Problem:
        reason, allowed = self.args
        return Problem(field, reason, value_class(found), allowed)


def no_record(found: Any) -> Reading:
    """Of what is no JSON object at all nothing can be read."""
    return Reading({}, (Problem("*", "type", value_class(found), "an object"),))


def missing(field: str) -> Problem:
    return Problem(field, "missing", "missing")


def value_class(found: Any) -> str:
    """What sort of thing was found, in words that give no value away."""
    if found.__class__ is str and found:
        sort = "letters" if found.isalpha() else "digits" if found.isdigit() else "characters"
        return f"text of {len(found)} {sort}"
    if found.__class__ is list:
        return f"list of {len(found)}"
    return _CLASSES.get(found.__class__, "object")


_CLASSES = {type(None): "missing", str: "missing", bool: "yes or no", int: "number", float: "number"}
