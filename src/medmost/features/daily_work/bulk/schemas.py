"""Requests and responses for proposing, approving, withdrawing and undoing bulk actions."""

from typing import Annotated, Any, Final, Literal

from msgspec import UNSET, Meta, Struct, UnsetType, field

from medmost.operations.base import LocalizedText, Request, Short, WriteOperation, operation
from medmost.operations.rights import Right

MAX_RECORDS: Final = 5000


class Skipped(Struct):
    """An item that could not be processed, and the error code."""

    id: int | str
    code: str


class BulkResult(Struct):
    """The result of a bulk action. `until` is the undo deadline, and `undone` counts the undone items."""

    done: int
    skipped: list[Skipped]
    until: float | UnsetType = UNSET
    undone: int | UnsetType = UNSET


class Bulk(Struct, kw_only=True):
    """A bulk action.

    Attributes:
        state: `proposed`, `done` or `withdrawn`.
        sums: The number of items by kind and field.
        undo_until: Until this time, nothing is sent and the action can be undone.
    """

    id: int
    act: str
    state: str
    number: int
    proposed_by: str
    proposed_at: float
    decided_by: str | None
    decided_at: float | None
    how: dict[str, Any]
    sums: dict[str, int]
    result: BulkResult | None
    second_person: bool
    undo_until: float | None = None


class BulkPreview(Bulk, kw_only=True):
    """A bulk action and a page of its items.

    `lines` contains the items as conflict or pair list entries. `titles` contains the titles of the fields in
    `sums`.
    """

    lines: list[dict[str, Any]]
    more: int | None
    titles: dict[str, LocalizedText]


@operation("bulk.list", Right.RECORDS)
class ListBulks(Request[list[Bulk]]):
    """List proposals, newest first"""

    def exit_code(self, response: list[Bulk]) -> int:
        return 1 if any(bulk.state == "proposed" for bulk in response) else 0


@operation("bulk.show", Right.RECORDS)
class ShowBulk(Request[BulkPreview]):
    """Get a proposal and a page of the affected records"""

    id: int
    after: int | None = None
    values: bool = False


@operation("bulk.propose", Right.WORK)
class ProposeBulk(WriteOperation[BulkPreview], kw_only=True):
    """Propose a bulk action without executing it

    Select the records with `ids`, or with the list filters `kind`, `field`, `clinic`, `older` and
    `assigned_to` (at most 5,000 records). For conflicts, specify one decision: `take`, `leave`, or `value`
    together with `field`.
    """

    act: Literal["conflicts.resolve", "dead.retry", "dead.drop", "pairs.release"]
    kind: Short | None = None
    ids: Annotated[list[int | Short], Meta(max_length=5000)] = field(default_factory=list)
    field: Short = ""
    take: Literal["gosuslugi", "emias"] | None = None
    value: Short | None = None
    leave: bool = False
    reason: Short = ""
    clinic: Short | None = None
    older: float | None = None
    assigned_to: Short | None = None


@operation("bulk.approve", Right.BULK)
class ApproveBulk(WriteOperation[Bulk]):
    """Approve and execute a proposal

    Resolving conflicts, dropping failed deliveries and releasing a safety stop must be approved by a user
    other than the author. If `undo` is true, conflict decisions can be undone for a few seconds.
    """

    id: int
    undo: bool = False

    def exit_code(self, response: Bulk) -> int:
        return int(bool(response.result and response.result.skipped))


@operation("bulk.undo", Right.WORK)
class UndoBulk(WriteOperation[Bulk]):
    """Undo a bulk decision on conflicts

    If the decisions have not been sent yet, the conflicts are reopened. Otherwise, the system whose
    values they replaced gets them back first. If a second user approved the action, that needs approval too,
    and the response is the new proposal.
    """

    id: int

    def exit_code(self, response: Bulk) -> int:
        return int(bool(response.result and response.result.skipped))


@operation("bulk.withdraw", Right.WORK)
class WithdrawBulk(WriteOperation[Bulk]):
    """Withdraw a proposal without executing it"""

    id: int
