"""The journal: read page by page, and checked whether its chain is whole."""

from __future__ import annotations

from typing import Any

from msgspec import Struct

from medmost.operations.base import Act, Request, operation
from medmost.operations.rights import Right

JournalEntry = dict[str, Any]
"""As it was written: `act`, `actor`, `at`, and what that act says besides."""


class JournalPage(Struct):
    """Entries as they were written, the newest first; `more`: what to ask `before` for the next page."""

    rows: list[JournalEntry]
    more: float | None


@operation("journal.page", Right.JOURNAL)
class ListJournal(Request[JournalPage]):
    """Newest entries first, of an act, an actor or a way

    `since`: seconds since 1970. `by_people`: only what somebody did.
    """

    act: str | None = None
    actor: str | None = None
    way: str | None = None
    before: float | None = None
    since: float | None = None
    by_people: bool = False
    limit: int = 50


class Verified(Struct):
    """What is wrong, in English and in Russian; nothing where the journal is whole."""

    broken: list[str]
    broken_ru: list[str]


class ExportedJournal(Struct):
    file: str
    entries: int


@operation("journal.write", Right.JOURNAL)
class WriteJournal(Act[ExportedJournal]):
    """The whole journal with its signed checkpoints, in a file that others can check

    `file`: an absolute path.
    """

    file: str


@operation("journal.key", Right.JOURNAL)
class ShowJournalKey(Request[str]):
    """The public part of the key that signs the journal's checkpoints, as PEM"""


@operation("journal.verify", Right.JOURNAL)
class VerifyJournal(Request[Verified]):
    """Is the chain whole?"""

    def exit_code(self, answer: Verified) -> int:
        return 1 if answer.broken else 0
