"""Safety stops, which suspend synchronization until an operator has reviewed a suspicious change.

Each check is a pure function of counts or digests that returns a `SafetyStopVerdict`. The caller stops the
affected kind, side or field. A verdict never contains patient data or field values.
"""

import hashlib
from collections.abc import Collection, Mapping, Sequence
from enum import StrEnum

import msgspec


class SafetyStopVerdict(msgspec.Struct, frozen=True):
    """The result of a safety stop check.

    `code` is empty if the check passed. `why` gives the operator details: counts, file names or sides.
    """

    code: str = ""
    why: str = ""

    @property
    def stops(self) -> bool:
        return bool(self.code)


PASSED = SafetyStopVerdict()


class ChangeType(StrEnum):
    """A sort of external change that has a threshold."""

    DELETES = "deletes"
    CHANGES = "changes"

    def at(self, system: str) -> str:
        """Return the trigger of the deliveries that such a change in `system` causes."""
        return f"{system}:{self}"


def unseen_change_at(system: str) -> str:
    """Return the trigger of a create that changed after a user saw it. It contains that of any change."""
    return f"{ChangeType.CHANGES.at(system)}:unseen"


class Limit(msgspec.Struct, frozen=True):
    """A threshold given as a percentage of the known records, clamped between `least` and `most`."""

    percent: int
    least: int
    most: int | None = None

    def of(self, known: int) -> int:
        """Return the largest count that does not trigger the safety stop."""
        allowed = max(self.percent * known // 100, self.least)
        return allowed if self.most is None else min(allowed, self.most)


DELETES = Limit(percent=5, least=20, most=500)
"""Limit for deletions of one kind on one side in one counting period."""
CHANGES = Limit(percent=30, least=200)
"""Limit for changes to known records of a kind on a side in one period (rule: stops-count-others)."""
MAX_HELD_CLINICS = 3
"""The number of clinics above which an excess counts as spread, so that a stop holds all clinics."""
MIN_KNOWN_RECORDS = 20
"""Minimum number of known records at which a full listing must contain at least half of them."""
FLIPS = 3
CHURN_WINDOW_SECONDS = 24 * 3600.0
"""Window for counting flips, in seconds. Three flips in a day indicate software, not users.

See rule: two-writers.
"""
MAX_FLIP_HISTORY = 8


# ---------------------------------------------------------------- mass changes
def deletes(deleted: int, known: int, limit: Limit = DELETES) -> SafetyStopVerdict:
    """Stop if a period has `deleted` tombstones and this exceeds the limit for `known` records."""
    allowed = limit.of(known)
    return (
        SafetyStopVerdict("MM-BRAKE-DELETES", f"deletes:{deleted}/{allowed}") if deleted > allowed else PASSED
    )


def mass_change(changed: int, known: int, limit: Limit = CHANGES) -> SafetyStopVerdict:
    """Stop if too many known records changed in one counting period. New records do not count."""
    allowed = limit.of(known)
    return (
        SafetyStopVerdict("MM-BRAKE-CHANGES", f"changes:{changed}/{allowed}") if changed > allowed else PASSED
    )


def clinics_to_hold(counts: Mapping[str, int], allowed: int, held: Collection[str] = ()) -> list[str]:
    """Return the clinics that caused an excess, or an empty list if the stop must hold all clinics.

    A clinic is held if it has used more than a third of the limit. The other clinics together must stay
    within the limit, and must not outweigh the held ones (rule: stops-hold-their-trigger).

    Args:
        counts: The number of deletes or changes by clinic. The key is empty for records without a known
            clinic, which count among the others.
        held: The clinics that the stop already holds.
    """
    clinics = {*held, *(clinic for clinic, count in counts.items() if clinic and 3 * count > allowed)}
    others = sum(count for clinic, count in counts.items() if clinic not in clinics)
    is_concentrated = others <= min(allowed, sum(counts.values()) - others)
    is_few = len(clinics) <= MAX_HELD_CLINICS
    return sorted(clinics) if is_concentrated and is_few else []


def emptied(listed: int, known: int) -> SafetyStopVerdict:
    """Stop if a full listing is empty or much shorter than expected. Missing records are never deleted."""
    is_empty = listed == 0 and known > 0
    is_short = known >= MIN_KNOWN_RECORDS and 2 * listed < known
    return SafetyStopVerdict("MM-BRAKE-EMPTY", f"listed:{listed}/{known}") if is_empty or is_short else PASSED


def canary(expected: bytes, actual: bytes | None) -> SafetyStopVerdict:
    """Stop if the canary record, which must never be edited, is missing or its digest has changed."""
    if actual == expected:
        return PASSED
    return SafetyStopVerdict("MM-BRAKE-CANARY", "canary:gone" if actual is None else "canary:changed")


# ---------------------------------------------------------------- competing writers
class FieldFlip(msgspec.Struct, frozen=True):
    """A change of a field to a new value. `value` is a digest, and `at` is a local clock timestamp."""

    value: bytes
    at: float
    to: str = ""  # the side that the value was written to; empty if it was only observed


class SafetyStopPart(msgspec.Struct):
    """What the safety stops have counted of one pair."""

    recent_flips: dict[str, list[FieldFlip]] = {}  # the values recently propagated for each field
    # The start of the period in which a safety stop last counted the pair, by system and sort of change.
    counted_in: dict[str, float] = {}


def add_flip(history: Sequence[FieldFlip], value: bytes, at: float, to: str = "") -> tuple[FieldFlip, ...]:
    """Append a value to a field's change history if it differs from the last one, dropping old entries."""
    if history and history[-1].value == value:
        return tuple(history)
    recent = [flip for flip in history if at - flip.at <= CHURN_WINDOW_SECONDS]
    return (*recent, FieldFlip(value, at, to))[-MAX_FLIP_HISTORY:]


def too_many_flips(history: Sequence[FieldFlip]) -> SafetyStopVerdict:
    """Detect competing writers: `FLIPS` consecutive changes between the same two values need review."""
    flips = 0
    for last, before in zip(history[:0:-1], history[-2::-1], strict=True):
        if {last.value, before.value} != {history[-1].value, history[-2].value}:
            break
        flips += 1
    return SafetyStopVerdict("MM-BRAKE-CHURN", f"flips:{flips}") if flips >= FLIPS else PASSED


# ---------------------------------------------------------------- environment and configuration
STAND = "stand"


def environment(configured: str, stored: str | None, reported: Mapping[str, str | None]) -> SafetyStopVerdict:
    """Stop if simulator data would reach production, or the reverse (rule: same-environment).

    Args:
        configured: The environment in the settings.
        stored: The environment that the database belongs to, or None for a new database.
        reported: The environment that each system reports. A real system may report none, but the simulator
            always identifies itself.
    """
    if stored not in (None, configured):
        return SafetyStopVerdict("MM-BRAKE-ENVIRONMENT", f"state:{stored} configured:{configured}")
    for side, marker in reported.items():
        if marker != configured and not (marker is None and configured != STAND):
            return SafetyStopVerdict(
                "MM-BRAKE-ENVIRONMENT", f"{side}:{marker or 'unmarked'} configured:{configured}"
            )
    return PASSED


def fingerprint(text: str | bytes) -> str:
    """Return a short digest of a rules file, ignoring the style of its line endings."""
    raw = text.encode() if isinstance(text, str) else text
    return hashlib.sha256(raw.replace(b"\r\n", b"\n")).hexdigest()[:32]


def changed_rules(approved: Mapping[str, str], current: Mapping[str, str]) -> SafetyStopVerdict:
    """Stop writes until a configuration or mapping change is approved (rule: changed-rules-wait).

    Both arguments map the name of a file or kind to its `fingerprint`. An empty `approved` means a first
    start, which passes because the rollout stages require approval anyway.
    """
    names = sorted(name for name in {*approved, *current} if approved.get(name) != current.get(name))
    return SafetyStopVerdict("MM-BRAKE-RULES", "changed:" + ",".join(names)) if approved and names else PASSED
