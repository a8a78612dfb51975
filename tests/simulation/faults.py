"""Fault injection by swarm testing: each seed enables a subset of the faults, each at its own rate.

A plan can force a fault by name. Faults are counted by the state of the affected pair, because a fault that
affects only synchronized records tests very little.
"""

import random
from collections import Counter
from dataclasses import dataclass, field
from typing import Literal

Call = Literal["page", "read", "search", "create", "put", "delete", "token", "subscribe"]
ALL_CALLS: tuple[Call, ...] = ("page", "read", "search", "create", "put", "delete", "token", "subscribe")
READS: tuple[Call, ...] = ("page", "read", "search")
WRITES: tuple[Call, ...] = ("create", "put", "delete")

CALL_FAULTS: dict[str, tuple[Call, ...]] = {
    "no connection": ALL_CALLS,
    "request lost": ALL_CALLS,
    "response lost": ALL_CALLS,
    "request arrives late": WRITES,
    "no response": ALL_CALLS,
    "slow": ALL_CALLS,
    "429": ALL_CALLS,
    "429 with seconds": ALL_CALLS,
    "429 with a date": READS + WRITES,
    "500": ALL_CALLS,
    "500 after the write": WRITES,
    "503": ALL_CALLS,
    "HTML with 200": ALL_CALLS,
    "an error with 200": ALL_CALLS,
    "truncated": ALL_CALLS,
    "wrong type": ALL_CALLS,
    "redirect to a login": ALL_CALLS,
    "token revoked": READS + WRITES,
    "false version conflict": ("put", "delete"),
    "wrong patient's record": ("read", "create", "put"),
    "short page": ("page",),
}
"""Faults of a single request, mapped to the call types that they can affect."""
PROCESS_FAULTS = (
    "killed",
    "killed at a commit",
    "killed at a call",
    "killed while recovering",
    "graceful restart",
    "long shutdown",
    "process suspended",
    "loop blocked",
    "disk full",
    "system down",
    "writes unavailable",
    "one kind down",
    "remote clock jump",
    "local clock jump",
    "committed late",
    "key rotated",
    "paused by an operator",
)
"""Faults of a process or of an entire system."""
RELEASE = "rare field renamed"
"""An EMIAS release renames a field that few policies have (rule: held-field). It is rolled back later."""
WEBHOOK_FAULTS = (
    "webhook lost",
    "webhook duplicated",
    "webhook late",
    "webhook forged",
    "webhook replayed",
    "webhook corrupted",
    "webhook for unknown ID",
)
USER_FAULTS = (
    "both edit one field",
    "deleted while edited",
    "deleted at both",
    "entered twice",
    "key changed",
    "typo corrected",
    "moved",
    "invalid code",
    "saved without a change",
    "unmapped field",
    "unlinked",
    "relinked",
    "unusual text",
    "two operators decide",
    "slot taken",
    "edited after create",
    "mass deletion",
    "shared policy number",
)
ON_REQUEST = ("patient corrected", "schedule shortened", "history removed", "status changed")
"""Faults that are enabled only through `Plan.forced_faults`."""
SHORT_FAULTS = "silent clinic, short faults"
LONG_FAULTS = "silent clinic, long faults"
"""A clinic whose changes only verification finds (`silent_runs`). It is used only if a plan forces it."""
TOKEN_EXPIRED = "page token expired"
ROWS_SHIFTED = "rows shift between pages"
RENAMED_DURING_WRITE = "field renamed during a write"
"""Changes in a system just before it handles a request. They occur only if a plan forces them."""
CORRECTED, REUSED, NAMESAKE, TWIN_BIRTH, OVERWRITTEN, BIRTHDAY = IDENTITY_EVENTS = (
    "mistyped number corrected",
    "deleted number reused",
    "namesake",
    "twin",
    "card overwritten",
    "birthday",
)
CARD_RESTORED, TAKEN_OVER, RELINKED, HISTORY_ROLLBACK = CARD_EVENTS = (
    "overwritten card restored",
    "unlinked card overwritten",
    "linked after an erasure",
    "database rolled back among mix-ups",
)
"""A plan that forces one of these events is run by `cards.py`."""
UNTIDY = "untidy data"
"""A plan that forces this is run by `untidy.py`."""
FAILING_WRITES = "one record's writes fail"
"""A plan that forces this is run by `failing_writes.py`."""
SWAP, SYSTEM_RESTORE, DATABASE_ROLLBACK = RESTORE_EVENTS = (
    "swapped",
    "system restored",
    "database rolled back",
)
"""A plan that forces one of these events is run by `restores.py`."""
STATES = ("level", "behind", "conflict", "invalid", "ambiguous", "no_consent")
REQUIRED_COVERAGE: dict[str, tuple[str, ...]] = {
    **{name: STATES if "page" in calls else ("behind", "conflict") for name, calls in CALL_FAULTS.items()},
    **dict.fromkeys(
        (name for name in PROCESS_FAULTS if name not in ("restored from a copy", "killed while recovering")),
        STATES,
    ),
    **dict.fromkeys(WEBHOOK_FAULTS, ("level", "behind", "conflict")),
    **dict.fromkeys(
        ("both edit one field", "saved without a change", "unmapped field"), ("level", "behind", "conflict")
    ),
    "token revoked": ("level", "behind", "conflict"),
    "wrong patient's record": ("level", "behind", "conflict"),
    "killed while recovering": ("new",),
}
"""The pair states in which each fault must occur at least once during a campaign."""


@dataclass
class FaultInjector:
    """The enabled faults of one run, with their rates and counts."""

    rng: random.Random
    rates: dict[str, float] = field(default_factory=dict)
    enabled: bool = True
    counts: Counter[str] = field(default_factory=Counter)
    coverage: Counter[tuple[str, str]] = field(default_factory=Counter)
    _by_call: dict[str, list[tuple[str, float]]] = field(default_factory=dict)

    @classmethod
    def from_seed(cls, rng: random.Random, level: float = 1.0) -> FaultInjector:
        """Enable a random subset of the faults, each with a random rate scaled by `level`."""
        probability = rng.choice((0.15, 0.35, 0.6))
        names = [
            name
            for name in (*CALL_FAULTS, *PROCESS_FAULTS, *WEBHOOK_FAULTS, *USER_FAULTS)
            if rng.random() < probability
        ]
        return cls(rng, {name: level * rng.choice((0.3, 1.0, 1.0, 3.0)) for name in names})

    @classmethod
    def without_faults(cls, rng: random.Random) -> FaultInjector:
        return cls(rng, {})

    def for_call(self, call: str, base: float = 0.02) -> str | None:
        """Return the fault to inject into this call, or None."""
        if not self.enabled:
            return None
        candidates = self._by_call.get(call)
        if candidates is None:
            applicable = [
                (name, rate * base)
                for name, rate in self.rates.items()
                if name in CALL_FAULTS and call in CALL_FAULTS[name]
            ]
            candidates = self._by_call[call] = applicable
        if not candidates:
            return None
        draw = self.rng.random()
        for name, rate in candidates:
            draw -= rate
            if draw < 0:
                return name
        return None

    def triggers(self, name: str, chance: float) -> bool:
        """Return whether the fault occurs now. `chance` is its probability at a rate of 1."""
        rate = self.rates.get(name, 0.0) if self.enabled else 0.0
        return bool(rate) and self.rng.random() < rate * chance

    def record(self, name: str, states: tuple[str, ...] = ()) -> None:
        self.counts[name] += 1
        for state in states:
            self.coverage[name, state] += 1
