"""Comparison and merging of append-only status histories (rule: clinic-owns-status).

A row is a dict with `id`, `origin`, `status_id`, `at` and text fields. Two rows match if the origin of one is
the ID of the other. Without an origin, they match if their status and minute are equal, because the systems
assign row IDs independently and some Gosuslugi responses have only minute precision.
"""

from collections.abc import Iterable, Sequence
from typing import Any

Row = dict[str, Any]


def same_row(a: Row, b: Row) -> bool:
    """Return whether two rows represent the same history entry."""
    references = [
        (copy["origin"], original["id"])
        for copy, original in ((a, b), (b, a))
        if copy.get("origin") and original.get("id")
    ]
    if references and a != b:  # a copy matches only its original, because a status can repeat within a minute
        return any(origin == id_ for origin, id_ in references)
    return a.get("status_id") == b.get("status_id") and _minute(a) == _minute(b)


def _minute(row: Row) -> str:
    return str(row.get("at") or "")[:16]  # 2026-11-23T10:07


def row_identifier(row: Row) -> str:
    """Return a key that identifies the row in both systems."""
    return f"{row.get('status_id')} {_minute(row)}"


def own_origin(row: Row) -> str:
    """Return the origin ID for the copy of a row that has no ID."""
    return f"{row.get('status_id')}@{row.get('at')}"


def missing_rows(rows: Sequence[Row], expected: Iterable[Row]) -> list[Row]:
    """Return the rows of `expected` that have no match in `rows`, in their original order."""
    return [row for row in expected if not any(same_row(row, present) for present in rows)]


def in_sync(a: Sequence[Row] | None, b: Sequence[Row] | None) -> bool:
    """Return whether every row of each history has a match in the other."""
    a = a or ()
    b = b or ()
    return not missing_rows(a, b) and not missing_rows(b, a)


def merge_rows(a: Sequence[Row], b: Sequence[Row]) -> list[Row]:
    """Return the union of two histories, oldest first. For matching rows, the row from `a` is used."""
    return sorted(
        [*a, *missing_rows(a, b)], key=lambda row: (str(row.get("at") or ""), str(row.get("id") or ""))
    )
