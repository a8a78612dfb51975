"""A reference range that a system stores as one text, such as «120-150»."""

import re
from decimal import Decimal
from typing import Any, Final

from medmost.mapping.value_errors import BadValue

FORMATS: Final = {"low": "range low", "high": "range high"}
"""The format with which each field of a row reads its bound from that text."""
_NUMBER: Final = r"(-?(?:0|[1-9][0-9]{0,14})(?:[.,][0-9]{1,12})?)"
_RANGE: Final = re.compile(rf"{_NUMBER}\s*[-–—]\s*{_NUMBER}")


def bounds_of(wire: Any) -> tuple[str, str] | None:
    """Return the bounds if a value consists only of two ascending numbers."""
    if not (match := isinstance(wire, str) and _RANGE.fullmatch(wire.strip())):
        return None
    low, high = (number.replace(",", ".") for number in match.groups())
    return (low, high) if Decimal(low) <= Decimal(high) else None


def other_text(wire: Any) -> str:
    """Return a range that has no two bounds, such as «<5» or «отрицательно», in the laboratory's words."""
    if wire.__class__ not in (str, int, float) or bounds_of(wire):
        return ""
    text = " ".join(str(wire).split())
    return text if text.strip("-–— ") else ""


def read_bound(index: int, wire: Any) -> str | None:
    if bounds := bounds_of(wire):
        return bounds[index]
    if wire is None or (isinstance(wire, str) and not other_text(wire)):
        return None
    raise BadValue("format", "120-150")
