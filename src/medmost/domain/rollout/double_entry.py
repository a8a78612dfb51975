"""Compare the record that medmost would have written with the one that a user entered manually.

All functions are pure. Values are canonical, so two formats of the same phone number compare equal.
"""

from collections.abc import Iterable, Sequence
from typing import Any

from medmost.domain.kinds import Kind, Owner, Style
from medmost.domain.record import Fields
from medmost.domain.requests import history
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

RECORD = "*"
"""Pseudo field name, which means that the entire record is missing or should have been deleted."""
ORGANIZATION = ("organization_oid", "clinic_oid")
"""Fields that identify the organization whose staff entered a record."""
MIN_SIMILARITY = 0.6
"""Minimum fraction of equal values for matching two records that have different keys."""

MAX_TYPO_DISTANCE = 2
"""Maximum number of differing characters in a typo: one wrong digit or two transposed digits."""
_DIRECTION_LABELS = {
    "create g->e": _("created at Gosuslugi"),
    "create e->g": _("created in EMIAS"),
    "update g->e": _("changed at Gosuslugi"),
    "update e->g": _("changed in EMIAS"),
    "delete g->e": _("deleted at Gosuslugi"),
    "delete e->g": _("deleted in EMIAS"),
}


def direction_label(direction: str) -> Message:
    """Describe the stored operation and direction of a comparison in words."""
    return _DIRECTION_LABELS.get(direction) or verbatim(direction)


def shared_fields(kind: Kind) -> list[str]:
    """Return the names of the fields that exist in both systems."""
    return [field.name for field in kind.fields if field.only is None]


def non_empty(names: Iterable[str], *records: Fields | None) -> list[str]:
    """Return the names of the fields that have a value in at least one of the records."""
    return [name for name in names if any(_has_value((fields or {}).get(name)) for fields in records)]


def changed_fields(kind: Kind, before: Fields | None, after: Fields) -> list[str]:
    """Return the shared fields whose values have changed, or all of them for a new record."""
    return [
        name
        for name in shared_fields(kind)
        if before is None or not _is_equivalent(kind, name, before.get(name), after.get(name))
    ]


def differing(kind: Kind, names: Iterable[str], expected: Fields, actual: Fields) -> list[str]:
    """Return the fields in which the manual entry differs from the values medmost would have written."""
    return [name for name in names if not _is_equivalent(kind, name, expected.get(name), actual.get(name))]


def with_current_status(kind: Kind, expected: Fields, entered: Fields) -> Fields:
    """Expect the entered current status too, which appending the missing rows of a history does not set."""
    return expected | {
        name: rows
        for name, rows in entered.items()
        if kind.field(name).style is Style.GROW and history.in_sync(rows, expected.get(name))
    }


def organization(fields: Fields | None) -> str:
    """Return the OID of the record's organization, or an empty string if it has none."""
    return next((str(fields[name]) for name in ORGANIZATION if fields and fields.get(name)), "")


def similarity(a: Fields, b: Fields, names: Sequence[str]) -> float:
    """Return the fraction (0 to 1) of equal values among the fields that are set in both records."""
    comparable = [name for name in names if _has_value(a.get(name)) and _has_value(b.get(name))]
    return sum(a[name] == b[name] for name in comparable) / len(comparable) if comparable else 0.0


def typo_distance(kind: Kind, a: Fields, b: Fields) -> int | None:
    """Return the number of characters in which two keys differ, or None if this is not a plausible typo.

    A typo affects a few characters in a single part of the key. Fields whose conflicts require manual review
    identify the patient, so they must match.
    """
    identity_fields = [
        field.name for field in kind.fields if field.owner is Owner.PERSON and field.name not in kind.key
    ]
    if any(
        _has_value(a.get(name)) and _has_value(b.get(name)) and a[name] != b[name] for name in identity_fields
    ):
        return None
    differing_parts = [
        (str(a.get(name)), str(b.get(name))) for name in kind.key if a.get(name) != b.get(name)
    ]
    if len(differing_parts) != 1 or len(differing_parts[0][0]) != len(differing_parts[0][1]):
        return None
    distance = sum(x != y for x, y in zip(*differing_parts[0], strict=True))
    return distance if distance <= MAX_TYPO_DISTANCE else None


def _is_equivalent(kind: Kind, name: str, a: Any, b: Any) -> bool:
    if a == b or (not _has_value(a) and not _has_value(b)):
        return True
    field = kind.field(name)
    if field.style is Style.GROW and a and b:  # the last row is the current status
        return history.in_sync(a, b) and a[-1].get("status_id") == b[-1].get("status_id")
    return field.same(a, b)


def _has_value(value: Any) -> bool:
    return value not in (None, "", [])
