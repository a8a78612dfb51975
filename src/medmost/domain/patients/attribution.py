"""Derives the owner of a record from the history of its policy number (rule: record-has-owner).

The functions are pure. Times are in milliseconds since 1970, by the clock of the system concerned.
"""

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from medmost.domain.patients.identity import Person, compare_with_consenter
from medmost.domain.patients.pair_part import Filing
from medmost.domain.record import Side

UNKNOWN_START: Final = 0
"""The start of a period that has no known lower bound."""
FIRST_HOLDER: Final = -2
"""The start of an assignment that was already in force when medmost began the number's history."""
OPEN: Final = 2**62
"""The end of an assignment that is still in force."""
INHERITED: Final = Filing(Side.EMIAS, -1, -1)
"""The filing of a record that an earlier release stored. Only `FIRST_HOLDER` assignments contain it."""


class Assignment(msgspec.Struct, kw_only=True):
    """A period in which one policy showed a person under a number in one system.

    Attributes:
        pair: The ID of the policy's pair, or 0 if the policy was erased.
        number: The blind index of the number.
        person: The attributes as first seen, or None if they were erased.
    """

    id: int = 0
    pair: int
    side: Side
    number: bytes
    person: Person | None
    start: int
    end: int = OPEN

    @property
    def is_open(self) -> bool:
        return self.end == OPEN


def candidates(filing: Filing, history: Sequence[Assignment]) -> list[Person | None]:
    """Return everyone to whom a record may belong, given all assignments of its number."""
    if decided := [item.person for item in history if item.id == filing.decided_assignment]:
        return decided
    own = [item for item in history if item.side is filing.side] or history
    found = [item for item in own if item.start <= filing.latest and filing.earliest <= item.end]
    if not any(item.start < filing.earliest and filing.latest <= item.end for item in own):
        found += _around_gaps(filing, own)
    return [item.person for item in found]


def _around_gaps(filing: Filing, history: Sequence[Assignment]) -> list[Assignment]:
    """Return all previous holders and the next one, if nobody had the number at some time in the period."""
    times = [
        filing.earliest,
        *(item.end + 1 for item in history if filing.earliest <= item.end < filing.latest),
    ]
    gaps = [time for time in times if not any(item.start < time <= item.end for item in history)]
    if not gaps:
        return []
    following = min((item.start for item in history if item.start >= max(gaps)), default=OPEN)
    return [item for item in history if item.start <= following]


def is_same(a: Person | None, b: Person | None) -> bool:
    """Return whether two people are certainly one. An erased person matches nobody."""
    return a is not None and b is not None and compare_with_consenter(a, b).answer == "same"


def may_be_same(a: Person | None, b: Person | None) -> bool:
    """Return whether the difference between two people is small enough to be a correction."""
    return a is not None and b is not None and compare_with_consenter(a, b).answer != "different"


def all_same(people: Iterable[Person | None], others: Sequence[Person | None]) -> bool:
    """Return whether each of `people` is the same person as each of `others`."""
    return all(is_same(person, other) for person in people for other in others)


def shown(history: Iterable[Assignment], side: Side) -> list[Person | None]:
    """Return the people whom one system currently shows."""
    return [item.person for item in history if item.side is side and item.is_open]


def is_contested(history: Sequence[Assignment]) -> bool:
    """Return whether these assignments involve more than one person."""
    people = list({item.person for item in history})
    return not all_same(people, people)


def change_period(
    modified: int | None, *, is_next_version: bool, listed_until: int, now: int
) -> tuple[int, int]:
    """Return the earliest and the latest time at which a newly read value can have been entered.

    Args:
        modified: The modification time of the version that was read.
        is_next_version: No version lies between it and the last one that medmost has seen.
        listed_until: The time up to which polling has returned every change.
    """
    if modified is None:
        return listed_until, now
    if is_next_version:
        return modified, modified
    return listed_until if listed_until <= modified else UNKNOWN_START, modified
