"""Which faults a run has, and when they strike: a subset of all per seed, then a share of the calls (swarm).

Each fault has a short name, by which a run can be told to have it. What strikes is counted together with the
state of the record that it struck, because a fault that only ever meets level records proves little.
"""

from __future__ import annotations

import random
from collections import Counter
from dataclasses import dataclass, field
from typing import Literal

Call = Literal["page", "read", "look", "create", "put", "delete", "token", "subscribe"]
EVERY: tuple[Call, ...] = ("page", "read", "look", "create", "put", "delete", "token", "subscribe")
READS: tuple[Call, ...] = ("page", "read", "look")
WRITES: tuple[Call, ...] = ("create", "put", "delete")

CALLS: dict[str, tuple[Call, ...]] = {
    "no connection": EVERY,
    "request lost": EVERY,
    "answer lost": EVERY,
    "arrives after the loss": WRITES,
    "never answered": EVERY,
    "slow": EVERY,
    "429": EVERY,
    "429 with seconds": EVERY,
    "429 with a date": READS + WRITES,
    "500": EVERY,
    "500 after the effect": WRITES,
    "503": EVERY,
    "HTML with 200": EVERY,
    "an error with 200": EVERY,
    "truncated": EVERY,
    "wrong type": EVERY,
    "redirect to a login": EVERY,
    "token revoked": READS + WRITES,
    "stale for no reason": ("put", "delete"),
    "another person's record": ("read", "create", "put"),
    "shorter than its total": ("page",),
}
"""Faults of one call, and the calls that they can strike."""
EVENTS = (
    "killed", "killed at a commit", "killed at a call", "killed while recovering", "stopped and started",
    "stopped for long", "asleep for minutes", "loop blocked", "disk full", "system down", "writes closed",
    "one kind down", "its clock jumps", "our clock jumps", "committed late", "key rotated",
    "paused by a person",
)  # fmt: skip
"""Faults of a whole process or system."""
RELEASE = "rare field renamed"
"""A release of EMIAS calls a field otherwise that few policies have (rule: held-field); it is taken back in
the end.
"""
HOOKS = (
    "notice lost", "notice twice", "notice late", "notice forged", "notice replayed", "notice mangled",
    "notice of an unknown",
)  # fmt: skip
PEOPLE = (
    "both edit one field", "deleted against an edit", "deleted at both", "entered twice", "key changed",
    "slip mended", "moved", "spoilt", "saved without a change", "unmapped member", "unlinked", "relinked",
    "odd text", "two operators decide", "taken hour", "changed at once", "many deleted",
    "two people, one number",
)  # fmt: skip
ASKED_FOR = ("wrong patient mended",)
"""Not drawn with the others: only runs that ask for them have these (`Plan.sure`)."""
CORRECTED, REUSED, NAMESAKE, TWIN, OVERWRITTEN, BIRTHDAY = IDENTITY_EVENTS = (
    "mistyped number corrected", "deleted number reused", "namesake", "twin", "card overwritten", "birthday",
)  # fmt: skip
SWAP, SYSTEM_RESTORE, DATABASE_ROLLBACK = RESTORE_EVENTS = (
    "swapped",
    "system restored",
    "database rolled back",
)
"""A plan that asks for one of these is played by `restores.py`."""
STATES = ("level", "behind", "conflict", "invalid", "ambiguous", "no_consent")
LISTED: dict[str, tuple[str, ...]] = {
    **{name: STATES if "page" in calls else ("behind", "conflict") for name, calls in CALLS.items()},
    **dict.fromkeys(
        (name for name in EVENTS if name not in ("restored from a copy", "killed while recovering")), STATES
    ),
    **dict.fromkeys(HOOKS, ("level", "behind", "conflict")),
    **dict.fromkeys(
        ("both edit one field", "saved without a change", "unmapped member"), ("level", "behind", "conflict")
    ),
    "token revoked": ("level", "behind", "conflict"),
    "another person's record": ("level", "behind", "conflict"),
    "killed while recovering": ("new",),
}
"""The cells that a campaign must have reached: a fault, and states of the records it struck."""


@dataclass
class Weather:
    """The faults of one run."""

    rng: random.Random
    shares: dict[str, float] = field(default_factory=dict)
    on: bool = True
    fired: Counter[str] = field(default_factory=Counter)
    cells: Counter[tuple[str, str]] = field(default_factory=Counter)
    _by_call: dict[str, list[tuple[str, float]]] = field(default_factory=dict)

    @classmethod
    def drawn(cls, rng: random.Random, level: float = 1.0) -> Weather:
        """A subset of all faults, each with a share of its own."""
        many = rng.choice((0.15, 0.35, 0.6))
        names = [name for name in (*CALLS, *EVENTS, *HOOKS, *PEOPLE) if rng.random() < many]
        return cls(rng, {name: level * rng.choice((0.3, 1.0, 1.0, 3.0)) for name in names})

    @classmethod
    def clear(cls, rng: random.Random) -> Weather:
        return cls(rng, {})

    def for_call(self, call: str, base: float = 0.02) -> str | None:
        """The fault that strikes a call, if any."""
        if not self.on:
            return None
        known = self._by_call.get(call)
        if known is None:
            fit = [
                (name, share * base)
                for name, share in self.shares.items()
                if name in CALLS and call in CALLS[name]
            ]
            known = self._by_call[call] = fit
        if not known:
            return None
        draw = self.rng.random()
        for name, share in known:
            draw -= share
            if draw < 0:
                return name
        return None

    def strikes(self, name: str, chance: float) -> bool:
        """Does this one strike now? `chance` is for a share of one."""
        share = self.shares.get(name, 0.0) if self.on else 0.0
        return bool(share) and self.rng.random() < share * chance

    def note(self, name: str, states: tuple[str, ...] = ()) -> None:
        self.fired[name] += 1
        for state in states:
            self.cells[name, state] += 1
