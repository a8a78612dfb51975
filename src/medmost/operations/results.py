from __future__ import annotations

from typing import Any

from msgspec import UNSET, Struct


class Proposal(Struct, frozen=True, kw_only=True):
    """A stage that waits for a second person."""

    kind: str
    stage: str
    proposed_by: str
    proposed_at: float


class TrialProblem(Struct, kw_only=True):
    """Why a field does not fit. `found`: the class of what stands `at` its place."""

    field: str
    line: int | None
    at: str | None
    reason: str
    found: str
    allowed: str
    ru: str
    en: str


class Tried(Struct, kw_only=True):
    """What a mapping makes of a record; `problems` names every field that does not fit.

    `gosuslugi` or `emias`: the record as the other system would get it.
    """

    fits: bool
    fields: Any
    problems: list[TrialProblem]
    lost_on_the_way_back: list[str]
    gosuslugi: Any = UNSET
    emias: Any = UNSET
    carried_untouched: list[str]


class RuleChange(Struct, frozen=True):
    """One word of one field (or of the kind, `field` empty) that the two versions have differently."""

    field: str
    word: str
    was: Any
    now: Any


class UnknownCode(Struct):
    """A code that was met in a field and that no dictionary has."""

    system: str
    kind: str
    field: str
    code: str
    count: int
    first_at: float
    last_at: float
