"""Decide what a read of a known record means (rule: rereads-need-evidence). The functions are pure.

A replica can lag, a permission can be lost for a while, and a transaction can commit with an earlier
timestamp. A single response therefore proves neither a deletion nor a return to older content.
"""

from enum import Enum, auto
from hashlib import sha256
from typing import Final, Literal, NamedTuple

import msgspec

from medmost.domain.horizon import DAY_SECONDS, starts_at
from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.domain.reads.pair_part import Suspicion
from medmost.domain.record import Reading

MISSING: Final = b""
"""The digest of a read that did not find the record."""
UNKNOWN: Final = b"?"
"""The digest of a read whose response names the ID as unknown, but not as deleted."""
MAX_WAIT_SECONDS: Final = 300.0
WAITS_PER_STATED_TIME: Final = 8
MAX_UNLISTED_LOSS_SECONDS: Final = 900.0
"""The time for which a replaced version may come from a lagging replica. It then gets a task."""
MAX_REPLACED: Final = 4
"""The number of earlier contents of one version that are recognized if a replica returns them."""


class Verdict(Enum):
    UNCHANGED = auto()  # the read says nothing new
    CURRENT = auto()  # the read is applied at once
    SUSPECTED = auto()  # nothing changes until a later read repeats it
    CONFIRMED = auto()  # a later read has repeated a suspicion


class Reread(NamedTuple):
    """One response about a record.

    Attributes:
        digest: `MISSING` if the record was not found and no list has announced its deletion.
        differs: The content is not the stored one.
        is_deleted: The system has announced the record's deletion.
        is_incomplete: A record that it refers to could not be read, or may have an unread change.
        confirms_after: The age from which this read can confirm a suspicion, or None if it cannot.
    """

    version: int
    digest: bytes
    requested_at: float
    differs: bool = True
    is_deleted: bool = False
    is_incomplete: bool = False
    confirms_after: float | None = None


class Known(NamedTuple):
    """What medmost has stored about a record. The default describes a record that it has never seen."""

    version: int = -1
    exists: bool = False
    stored_at: float = 0.0
    replaced: tuple[bytes, ...] = ()
    suspicion: Suspicion | None = None


def judge(read: Reread, known: Known) -> Verdict:
    """Return the meaning of a read. docs/dev/rules.md shows the table."""
    is_missing = read.digest == MISSING
    if not known.exists:
        return Verdict.UNCHANGED if is_missing or read.is_deleted else Verdict.CURRENT
    if read.version > known.version and not is_missing:
        return Verdict.CURRENT
    if read.requested_at < known.stored_at:
        return Verdict.UNCHANGED  # the stored response is the later one
    if known.suspicion is not None and repeats(read, known.suspicion):
        return Verdict.CONFIRMED if _is_late_enough(read, known.suspicion) else Verdict.SUSPECTED
    if not read.differs:
        return Verdict.UNCHANGED
    is_older = read.version < known.version or read.digest in known.replaced
    return Verdict.SUSPECTED if is_missing or is_older or read.is_incomplete else Verdict.CURRENT


def repeats(read: Reread, suspicion: Suspicion) -> bool:
    """Return whether a read has the suspected content. The version of a missing record is only a time."""
    return read.digest == suspicion.digest and (read.digest == MISSING or read.version == suspicion.version)


def _is_late_enough(read: Reread, suspicion: Suspicion) -> bool:
    """Return whether the wait is over or the clock was set back (rule: own-clock-prolongs-nothing)."""
    age_seconds = read.requested_at - suspicion.read_at
    return read.confirms_after is not None and not 0 <= age_seconds < read.confirms_after


def content_digest(reading: Reading | None) -> bytes:
    problems = [(problem.field, problem.reason) for problem in reading.problems] if reading else None
    content = reading and (reading.fields, problems, reading.restricted, *reading.doubts)
    return sha256(msgspec.json.encode(content, order="sorted")).digest()[:8]


Group = Literal["upcoming", "recent", "all"]


class StatedTimes(msgspec.Struct, frozen=True, kw_only=True):
    """The seconds within which an unannounced change is noticed, and the kinds that can have such changes."""

    kinds: frozenset[str] = frozenset()
    upcoming: float = 900.0
    recent: float = 3600.0
    any_record: float = DAY_SECONDS
    recent_days: float = 30
    card_paths: dict[str, str] = {}  # by kind, the path of the ID of the card from which the number is read

    def of(self, kind: Kind, pair: Pair, now: float) -> float:
        """Return the stated time of the narrowest group that contains a pair."""
        return self.by_group()[self.group(kind, pair, now)]

    def group(self, kind: Kind, pair: Pair, now: float) -> Group:
        if kind.is_appointment:
            return "upcoming" if latest_start(kind, pair) > now else "all"
        is_recent = now - (pair.emias.modified_ms or 0) / 1000 <= self.recent_days * DAY_SECONDS
        return "recent" if kind.personal and is_recent else "all"

    def by_group(self) -> dict[Group, float]:
        return {
            "upcoming": min(self.upcoming, self.any_record),
            "recent": min(self.recent, self.any_record),
            "all": self.any_record,
        }


def confirmation_wait(stated_seconds: float) -> float:
    return min(stated_seconds / WAITS_PER_STATED_TIME, MAX_WAIT_SECONDS)


def next_wait(suspicion: Suspicion, now: float) -> float:
    """Return the time until a held record is read again. It grows while the record's task is open."""
    wait_seconds = confirmation_wait(suspicion.stated_seconds)
    if not suspicion.is_listed:
        return wait_seconds
    backoff_seconds = (now - suspicion.opened_at) / WAITS_PER_STATED_TIME
    return max(wait_seconds, min(backoff_seconds, suspicion.stated_seconds / 2))


def latest_start(kind: Kind, pair: Pair) -> float:
    """Return the later of an appointment's starts in the two systems, or 0 if neither is known."""
    states = (pair.emias, pair.gosuslugi)
    starts = [starts_at(kind, state.current) for state in states if state.current]
    starts += [state.summary.booked_until for state in states if state.summary]
    return max(filter(None, starts), default=0.0)
