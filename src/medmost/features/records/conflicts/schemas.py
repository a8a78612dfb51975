"""Requests and responses for listing, displaying and resolving conflicts."""

from typing import Any, Literal

from msgspec import UNSET, Struct, UnsetType

from medmost.features.daily_work.bulk.schemas import Bulk
from medmost.operations.base import LocalizedText, Request, Short, SideName, WriteOperation, operation
from medmost.operations.rights import Right


class ConflictRow(Struct, kw_only=True):
    """A conflict in the output of `medmost conflicts list`.

    `gosuslugi` and `emias` are included only if values were requested.
    """

    id: int
    kind: str
    field: str
    pair: int
    state: str
    versions: list[int | None]
    decided_by: str | None
    kind_title: LocalizedText
    field_title: LocalizedText
    key: str
    gosuslugi: Any = UNSET
    emias: Any = UNSET


@operation("conflicts.list", Right.RECORDS)
class ListConflicts(Request[list[ConflictRow]]):
    """List the conflicts in a given state

    `kind`, `field`, `clinic` and `older` filter as in `ListConflictPage`.
    """

    state: str = "open"
    values: bool = False
    kind: str | None = None
    field: Short | None = None
    clinic: Short | None = None
    older: float | None = None
    limit: int = 1000


class LastEdit(Struct):
    """The time and author of the last change to one side of a conflict, by that system's clock.

    `what` is `field` if the time of the field's change is known, `record` if only the time of the record's
    change is known, and `gone` if the record was deleted. `by` is set only if values were requested and the
    system reports an author.
    """

    what: Literal["field", "record", "gone"]
    at: float
    by: str = ""


Consequence = Literal["suspends_link", "holds_policy"]


class ConflictLine(Struct, kw_only=True):
    """A list entry for a conflict, including who resolved it and how, if it has been resolved.

    `edits` contains the last change in each system, if the conflict is open and the system reports it.
    `consequences` lists what follows for the link and the policy if a system's value is kept.

    The following are set only if values were requested: `gosuslugi`, `emias`, `codes` (the labels of coded
    values), `alike` (the number of similar open conflicts) and `likely` (the system whose value is probably
    correct).
    """

    id: int
    kind: str
    field: str
    title: LocalizedText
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
    consequences: dict[str, list[Consequence]] = {}
    gosuslugi: Any = UNSET
    emias: Any = UNSET
    codes: dict[str, str] | UnsetType = UNSET
    alike: int = 0
    likely: str = ""


class ConflictPage(Struct, kw_only=True):
    """A page of conflicts. Pass `more` as `after` to fetch the next page."""

    rows: list[ConflictLine]
    count: int
    more: int | None


class DisputedField(Struct):
    """A field that has conflicts."""

    field: str
    title: LocalizedText


@operation("conflicts.fields", Right.RECORDS)
class ListDisputedFields(Request[list[DisputedField]]):
    """List the fields that have conflicts in a given state"""

    state: str = "open"
    kind: str | None = None


@operation("conflicts.page", Right.RECORDS)
class ListConflictPage(Request[ConflictPage]):
    """Get a page of conflicts, by default oldest first

    Attributes:
        field: Only conflicts on this field.
        clinic: Only records of the clinic with this OID.
        older: Only conflicts that have been open for this many hours.
        assigned_to: Only records assigned to this user. An empty string selects unassigned records.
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

    def exit_code(self, response: ConflictPage) -> int:
        return 1 if response.rows else 0


class Conflict(ConflictLine, kw_only=True):
    """The details of a conflict.

    Attributes:
        asked_anew: The ID of the conflict that replaced this one, if the record has changed.
        before_rollback: The conflict is about a deletion that medmost may have made itself before its
            database was rolled back.
        former: The systems whose value was replaced by the decision and can be restored.
        undo_until: Until this time, nothing is sent and the decision can be undone.
        reason: The reason for the decision. Included only if values were requested.
        settled: The baseline value of the field. Included only if values were requested.
    """

    asked_anew: int | None
    before_rollback: bool = False
    former: list[str] = []
    undo_until: float | None = None
    reason: str | UnsetType | None = UNSET
    settled: Any = UNSET


@operation("conflicts.show", Right.RECORDS)
class ShowConflict(Request[Conflict]):
    """Get a conflict"""

    id: int
    values: bool = False


class Resolved(Struct):
    resolved: int


@operation("conflicts.resolve", Right.WORK)
class ResolveConflict(WriteOperation[Resolved], kw_only=True):
    """Resolve a conflict

    Specify exactly one of `take`, `value` (together with `field`) and `leave`. If `undo` is true, the write
    is delayed for a few seconds, during which the decision can be undone.
    """

    id: int
    take: SideName | None = None
    field: Short = ""
    value: Short | None = None
    leave: bool = False
    reason: Short = ""
    undo: bool = False


@operation("conflicts.restore", Right.WORK)
class RestoreValue(WriteOperation[Resolved], kw_only=True):
    """Restore a value that a decision replaced

    `take` is the system whose previous value is restored.
    """

    id: int
    take: SideName
    reason: Short = ""


@operation("conflicts.resolve_alike", Right.WORK)
class ResolveAlike(WriteOperation[Bulk], kw_only=True):
    """Resolve a conflict and all similar conflicts

    `take` is the system whose value is used for all of them. `undo` is the same as in `ResolveConflict`.
    """

    id: int
    take: SideName
    reason: Short = ""
    undo: bool = False


class Undone(Struct):
    undone: int


@operation("conflicts.undo", Right.WORK)
class UndoDecision(WriteOperation[Undone]):
    """Undo a decision before it is sent"""

    id: int
