"""Double entry and shadow: what differs, who was wrong, what to put right, and all of it in numbers."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Literal

from msgspec import UNSET, Meta, Struct, UnsetType

from medmost.domain.record import Fields
from medmost.operations.base import Act, Request, Short, Words, operation
from medmost.operations.rights import Right


class EntryLine(Struct, kw_only=True):
    """A comparison in a list: what differs, whose record (masked), what a clerk has said."""

    id: int
    kind: str
    pair: int
    verdict: str
    operation: str
    entered_first: str
    compared_at: str
    key: str
    fields: list[str]
    titles: dict[str, Words]
    organization: str
    since: float
    judged_by: str | None
    judged_at: float | None
    mended_at: float | None


class EntryPage(Struct):
    """`more`: what to ask `after` for the next page. `counts`: kind -> verdict -> how many."""

    rows: list[EntryLine]
    more: int | None
    counts: dict[str, dict[str, int]]


@operation("entries.list", Right.RECORDS)
class ListEntries(Request[EntryPage]):
    """Comparisons of double entry: kind, verdict, organization, after"""

    kind: str | None = None
    verdict: str | None = None
    organization: str | None = None
    after: int | None = None
    limit: int = 50

    def exit_code(self, answer: EntryPage) -> int:
        return 1 if answer.rows and not self.verdict else 0


class Entry(EntryLine, kw_only=True):
    """`answers`: what may be said about it.

    Only for who may judge it: what medmost would have written and what a person entered.
    """

    answers: dict[str, Words]
    would_write: Fields | UnsetType | None = UNSET
    entered: Fields | UnsetType | None = UNSET
    reason: str | UnsetType = UNSET
    codes: dict[str, dict[str, str]]


@operation("entries.show", Right.RECORDS)
class ShowEntry(Request[Entry]):
    """One comparison; values for who may judge it"""

    id: int
    values: bool = False
    organization: str | None = None


class Verdict(Struct, forbid_unknown_fields=True, kw_only=True):
    """A clerk's answer: medmost, gosuslugi, emias or both-fine; in shadow also right."""

    verdict: Annotated[str, Meta(pattern="^(medmost|gosuslugi|emias|both-fine|right)$")]
    reason: Short = ""


class Judged(Struct):
    judged: list[int]
    verdict: str


@operation("entries.judge", Right.JUDGE)
class JudgeEntries(Act[Judged]):
    """Who was wrong"""

    ids: list[int]
    verdict: str
    reason: str = ""
    organization: str = ""


class Correction(EntryLine, kw_only=True):
    """`correct_at`: the system where it was entered wrong."""

    correct_at: str


class Corrections(Struct):
    """`file`: the name of the workbook, where one was asked for.

    `more`: what to ask `after` for the next page, where one was asked for by `limit`.
    """

    rows: list[Correction]
    file: str | None
    more: int | UnsetType = UNSET


@operation("entries.corrections", Right.RECORDS)
class ListCorrections(Request[Corrections]):
    """What people have to put right, and where

    `limit`: so many comparisons are looked at; those that agree by now are left out.
    """

    kind: str | None = None
    organization: str | None = None
    file: str | None = None
    lang: Literal["ru", "en"] = "ru"
    after: int | None = None
    limit: int | None = None

    def exit_code(self, answer: Corrections) -> int:
        return 1 if answer.rows else 0


@operation("entries.needed", Right.RECORDS)
class ShowNeeded(Request[dict[str, str]]):
    """Is this policy's record still entered at both systems?"""

    policy_number: Short


class EntryCounts(Struct, kw_only=True):
    """How many comparisons there were, how many of them differed and through whom.

    The first members are those that it was asked `by`. `medmost_rate` counts the undecided ones, too.
    """

    kind: str | UnsetType = UNSET
    day: str | UnsetType = UNSET
    operation: str | UnsetType = UNSET
    organization: str | UnsetType = UNSET
    field: str | UnsetType = UNSET
    compared: int
    undecided: int
    medmost: int
    gosuslugi: int
    emias: int
    both_fine: int
    medmost_rate: float
    people_rate: float


@operation("entries.numbers", Right.STATE)
class CountEntries(Request[list[EntryCounts]]):
    """Comparisons in numbers: kind, by (day,field,…), days"""

    kind: str | None = None
    by: Sequence[str] = ("kind",)
    days: int = 0
