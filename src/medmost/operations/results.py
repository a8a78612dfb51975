"""Result types that are shared by features and the layers below them."""

from typing import Any

from msgspec import UNSET, Struct


class Proposal(Struct, frozen=True, kw_only=True):
    """A stage change that awaits approval by a second user."""

    kind: str
    stage: str
    proposed_by: str
    proposed_at: float


class TrialProblem(Struct, kw_only=True):
    """The reason why a field is invalid. `found` is the type of the value at the path `at`."""

    field: str
    line: int | None
    at: str | None
    reason: str
    found: str
    allowed: str
    ru: str
    en: str


class Tried(Struct, kw_only=True):
    """The result of applying a mapping to a record. `problems` lists every invalid field.

    `gosuslugi` or `emias` contains the record as the other system would receive it.
    """

    fits: bool
    fields: Any
    problems: list[TrialProblem]
    lost_on_the_way_back: list[str]
    gosuslugi: Any = UNSET
    emias: Any = UNSET
    carried_untouched: list[str]


class RuleChange(Struct, frozen=True):
    """A keyword that differs between two mapping versions. `field` is empty if it applies to the kind."""

    field: str
    word: str
    was: Any
    now: Any


class UnknownCode(Struct, kw_only=True):
    """A code that occurred in a field and is missing from the dictionaries."""

    system: str
    kind: str
    field: str
    code: str
    count: int
    first_at: float
    last_at: float


class InvisibleRecords(Struct, frozen=True):
    """The records that citizens cannot see for one cause. `page` is where staff can act, if at all."""

    code: str
    count: int
    text: dict[str, str]
    advice: dict[str, str]
    page: str


class Coverage(Struct, frozen=True):
    """The number of linked citizens' records, and the number that they can see on Gosuslugi."""

    visible: int = 0
    total: int = 0
    is_sample: bool = False
    causes: tuple[InvisibleRecords, ...] = ()


class WaitingRecords(Struct, frozen=True):
    """The number of records that wait for a connection, including restricted and invalid ones.

    If `margin` is not 0, the number is an estimate with this likely error.
    """

    count: int = 0
    margin: int = 0


class DisconnectedClinics(Struct, kw_only=True):
    """The number of known clinics that are not connected for one or more of `kinds`, and their records.

    `others` means that new clinics, and records without a clinic, are not connected either.
    """

    clinics: int
    others: bool
    kinds: list[str]
    waiting: WaitingRecords
