"""Tell two different records with one natural key from a duplicate (rule: different-records-share-a-key).

A key is incomplete if a visit has no doctor, or a dose has no number or no day. Several true records can then
have it, such as the walk-in services of one checkup.
"""

from itertools import zip_longest
from typing import Any, Final

from medmost.domain.pair import Pair
from medmost.domain.preparations import is_skin_test
from medmost.domain.record import Fields, Side, SideState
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
    return bool(first and second) and _differ(side, details_of(kind, first), details_of(kind, second))


def are_different_records(kind: str, side: Side, first: SideState, second: SideState) -> bool:
    """Compare like `are_different`, also without consent, because records are paired before the link."""
    if first.current and second.current:
        return are_different(kind, side, first.current, second.current)
    return bool(first.details and second.details) and _differ(side, first.details, second.details)


def have_same_details(kind: str, first: SideState, second: SideState) -> bool:
    if first.current and second.current:
        return details_of(kind, first.current) == details_of(kind, second.current)
    return first.details == second.details


def are_different_pairs(first: Pair, second: Pair) -> bool:
    """Return whether two pairs with one key have different records. The clinic's records decide."""
    for side in (Side.EMIAS, Side.GOSUSLUGI):
        one, other = first.side(side), second.side(side)
        if one.presence == other.presence == Presence.HERE:
            return are_different_records(first.kind, side, one, other)
    return False


def may_share_key(pair: Pair) -> bool:
    """Return whether other pairs can have this pair's key without being its duplicates."""
    if fields := pair.emias.current or pair.gosuslugi.current:
        return bool(details_of(pair.kind, fields))
    return bool((pair.emias if pair.emias.presence == Presence.HERE else pair.gosuslugi).details)


def _differ(side: Side, first: tuple[Any, ...], second: tuple[Any, ...]) -> bool:
    # A citizen's booking has no room yet, and may be the visit that staff have entered.
    details = zip_longest(first, second)
    return any(one != other and (side is Side.EMIAS or None not in (one, other)) for one, other in details)
