"""Conflicts: both systems have changed the same field to something else, and a person decides."""

from __future__ import annotations

from typing import Any, Literal

from msgspec import UNSET, Struct, UnsetType

from medmost.features.bulk.schemas import Bulk
from medmost.operations.base import Act, Request, Short, SideName, Words, operation
from medmost.operations.rights import Right


class ConflictRow(Struct, kw_only=True):
    """A conflict as `medmost conflicts list` prints it.

    What each side says is there only where it was asked for.
    """

    id: int
    kind: str
    field: str
    pair: int
    state: str
    versions: list[int | None]
    decided_by: str | None
    kind_title: Words
    field_title: Words
    key: str
    gosuslugi: Any = UNSET
    emias: Any = UNSET


@operation("conflicts.list", Right.RECORDS)
class ListConflicts(Request[list[ConflictRow]]):
    """All conflicts of a state

    `kind`, `field`, `clinic`, `older`: as for a page of them.
    """

    state: str = "open"
    values: bool = False
    kind: str | None = None
    field: Short | None = None
    clinic: Short | None = None
    older: float | None = None


class LastEdit(Struct):
    """When a system's side of a conflict was last changed, by the system's own clock, and by whom.

    `what`: `field`, or `record` where nobody has seen when the field itself changed, or `gone` for a deleted
    record. `by`: only where values were asked for and the system names somebody.
    """

    what: Literal["field", "record", "gone"]
    at: float
    by: str = ""


class ConflictLine(Struct, kw_only=True):
    """What a conflict is about, whose, since when; if it was decided, by whom and how.

    `edits`: system -> its last change, while the conflict is open and as far as the system tells.

    `gosuslugi`, `emias`, `codes` (how its values read): only where values were asked for. So is `alike`, how
    many open conflicts are the same question, and `likely`, the system that is plainly right.
    """

    id: int
    kind: str
    field: str
    title: Words
    pair: int
    state: str
    key: str
    since: float
    decided_by: str | None
    decided_at: float | None
    how: str | None
    record: str | None
    presence: dict[str, str]
    edits: dict[str, LastEdit] = {}
    gosuslugi: Any = UNSET
    emias: Any = UNSET
    codes: dict[str, str] | UnsetType = UNSET
    alike: int = 0
    likely: str = ""


class ConflictPage(Struct, kw_only=True):
    """`more`: what to ask `after` for the next page."""

    rows: list[ConflictLine]
    count: int
    more: int | None


class DisputedField(Struct):
    """A field that conflicts are about."""

    field: str
    title: Words


@operation("conflicts.fields", Right.RECORDS)
class ListDisputedFields(Request[list[DisputedField]]):
    """What the conflicts of a state are about"""

    state: str = "open"
    kind: str | None = None


@operation("conflicts.page", Right.RECORDS)
class ListConflictPage(Request[ConflictPage]):
    """A page of conflicts, oldest first

    `field`: about this one; `clinic`: an OID; `older`: open for so many hours; `assigned_to`: who has the
    record in hand, empty for nobody; `order`: oldest, newest, field.
    """

    state: str = "open"
    kind: str | None = None
    after: int | None = None
    limit: int = 50
    values: bool = False
    field: Short | None = None
    clinic: Short | None = None
    older: float | None = None
    assigned_to: Short | None = None
    order: Literal["oldest", "newest", "field"] = "oldest"

    def exit_code(self, answer: ConflictPage) -> int:
        return 1 if answer.rows else 0


class Conflict(ConflictLine, kw_only=True):
    """`asked_anew`: the id that it has now, where the record has changed.

    `former`: the systems whose value a decision has replaced and that can be brought back. `undo_until`:
    until then nothing is sent, and the decision can be taken back.

    `settled`, what the field was when last level, and `reason`: only where values were asked for.
    """

    asked_anew: int | None
    former: list[str] = []
    undo_until: float | None = None
    reason: str | UnsetType | None = UNSET
    settled: Any = UNSET


@operation("conflicts.show", Right.RECORDS)
class ShowConflict(Request[Conflict]):
    """One conflict"""

    id: int
    values: bool = False


class Resolved(Struct):
    resolved: int


@operation("conflicts.resolve", Right.WORK)
class ResolveConflict(Act[Resolved], kw_only=True):
    """Decide a conflict

    Exactly one of `take`, `value` (with its `field`), `leave`. `undo`: nothing is sent for some seconds, in
    which the answer can be taken back.
    """

    id: int
    take: SideName | None = None
    field: Short = ""
    value: Short | None = None
    leave: bool = False
    reason: Short = ""
    undo: bool = False


@operation("conflicts.restore", Right.WORK)
class RestoreValue(Act[Resolved], kw_only=True):
    """Bring back a value that a decision has replaced

    `take`: the system whose former value is right after all.
    """

    id: int
    take: SideName
    reason: Short = ""


@operation("conflicts.resolve_alike", Right.WORK)
class ResolveAlike(Act[Bulk], kw_only=True):
    """Decide a conflict and all that are the same question

    `take`: the system that is right in all of them. `undo`: as in `ResolveConflict`.
    """

    id: int
    take: SideName
    reason: Short = ""
    undo: bool = False


class Undone(Struct):
    undone: int


@operation("conflicts.undo", Right.WORK)
class UndoDecision(Act[Undone]):
    """Take a decision back before anything is sent"""

    id: int
