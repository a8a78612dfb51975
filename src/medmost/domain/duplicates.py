"""Tell two different records with one natural key from a duplicate (rule: different-records-share-a-key).

A key is incomplete if a visit has no doctor, or a dose has no number or no day. Several true records can then
have it, such as the walk-in services of one checkup.
"""

from __future__ import annotations

from itertools import zip_longest
from typing import Any, Final

from medmost.domain.preparations import is_skin_test
from medmost.domain.record import Fields, Pair, Side
from medmost.domain.states import Presence

_VISIT_DETAILS: Final = ("room", "speciality_name", "visit_form")
_DOSE_DETAILS: Final = ("vaccine", "series")
_FULL_DATE: Final = len("2026-10-05")


def details_of(kind: str, fields: Fields | None) -> tuple[Any, ...]:
    """Return the values that identify a record among those with its key, or nothing if the key is enough."""
    if not fields:
        return ()
    if kind == "visit" and fields.get("doctor_snils") is None:
        return tuple(map(fields.get, _VISIT_DETAILS))
    if kind == "vaccination":
        if fields.get("dose") is None or len(str(fields.get("date"))) < _FULL_DATE:
            return tuple(map(fields.get, _DOSE_DETAILS))
        if is_skin_test(str(fields.get("vaccine"))):
            return (fields["vaccine"],)
    return ()


def are_different(kind: str, side: Side, first: Fields | None, second: Fields | None) -> bool:
    """Return whether two records with one key, which were entered on `side`, are known to differ."""
    if not (first and second):
        return False
    details = zip_longest(details_of(kind, first), details_of(kind, second))
    # A citizen's booking has no room yet, and may be the visit that staff have entered.
    return any(one != other and (side is Side.EMIAS or None not in (one, other)) for one, other in details)


def are_different_pairs(first: Pair, second: Pair) -> bool:
    """Return whether two pairs with one key have different records. The clinic's records decide."""
    for side in (Side.EMIAS, Side.GOSUSLUGI):
        one, other = first.side(side), second.side(side)
        if one.presence == other.presence == Presence.HERE:
            return are_different(first.kind, side, one.current, other.current)
    return False


def may_share_key(pair: Pair) -> bool:
    """Return whether other pairs can have this pair's key without being its duplicates."""
    return bool(details_of(pair.kind, pair.emias.current or pair.gosuslugi.current))
