"""What a citizen sees of a canceled result (rule: canceled-shows-no-values). The functions are pure.

The clinic's stored record keeps its values, because the clinic can issue the result again.
"""

from collections.abc import Iterable
from typing import Final

from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.domain.record import Fields, Side
from medmost.domain.results.marks import CONCLUSION, RESULT, ROWS

CLEARED: Final = (CONCLUSION, ROWS, "document_url")
"""The fields that are empty in the copy of a canceled result."""


def is_canceled_result(kind: str, fields: Fields | None) -> bool:
    return kind == RESULT and fields is not None and fields.get("status") == "cancelled"


def empty_values(names: Iterable[str]) -> Fields:
    return {name: [] if name == ROWS else None for name in names}


def as_shown(kind: str, fields: Fields) -> Fields:
    """Return a record's fields as the citizen may see them."""
    if not is_canceled_result(kind, fields):
        return fields
    return fields | empty_values(name for name in CLEARED if name in fields)


def clears_copy(kind: Kind, source: Fields | None) -> bool:
    """Return whether a record's copy must have no values.

    The template of a signed document omits them itself. Clearing its fields would need another signature.
    """
    return is_canceled_result(kind.name, source) and kind.is_remote(Side.GOSUSLUGI)


def as_copied(kind: Kind, source: Fields) -> Fields:
    """Return the fields that the copy of the clinic's record should have."""
    return as_shown(kind.name, source) if clears_copy(kind, source) else source


def remaining_values(fields: Fields) -> list[str]:
    """Return the names of the `CLEARED` fields that have a value."""
    return [name for name in CLEARED if fields.get(name) not in (None, [])]


def discard_cleared_baselines(pair: Pair, kind: Kind) -> None:
    """Let the values that a canceled copy lacks count as undelivered, so that a new issue sends them."""
    if pair.emias.baseline and clears_copy(kind, pair.gosuslugi.current):
        for name in CLEARED:
            pair.emias.baseline.pop(name, None)
