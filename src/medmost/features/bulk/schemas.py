"""One act on many records: proposed by one person, carried out by another."""

from __future__ import annotations

from typing import Annotated, Any, Literal

from msgspec import UNSET, Meta, Struct, UnsetType, field

from medmost.operations.base import Act, Request, Short, Words, operation
from medmost.operations.rights import Right


class Skipped(Struct):
    """What could not be done. `code`: why."""

    id: int | str
    code: str


class BulkResult(Struct):
    """`until`: so long it can be taken back. `undone`: so many have been."""

    done: int
    skipped: list[Skipped]
    until: float | UnsetType = UNSET
    undone: int | UnsetType = UNSET


class Bulk(Struct):
    """An act on many records. `state`: proposed, done, withdrawn. `sums`: how many by kind and field.

    `undo_until`: until then nothing is sent, and it can be taken back.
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
    """`lines`: a page of what it names, as the list of the single act has it.

    `titles`: of the fields in `sums`.
    """

    lines: list[dict[str, Any]]
    more: int | None
    titles: dict[str, Words]


@operation("bulk.list", Right.RECORDS)
class ListBulks(Request[list[Bulk]]):
    """The latest proposals first"""

    def exit_code(self, answer: list[Bulk]) -> int:
        return 1 if any(bulk.state == "proposed" for bulk in answer) else 0


@operation("bulk.show", Right.RECORDS)
class ShowBulk(Request[BulkPreview]):
    """A proposal and a page of what it would touch"""

    id: int
    after: int | None = None
    values: bool = False


@operation("bulk.propose", Right.WORK)
class ProposeBulk(Act[BulkPreview], kw_only=True):
    """Propose an act on many records; nothing happens yet

    What to do with which records: `ids`, or all that `kind`, `field`, `clinic`, `older` and `assigned_to`
    choose, as in their list (5000 at most). Conflicts take one answer: `take`, `leave`, or `value` with
    `field`.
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
class ApproveBulk(Act[Bulk]):
    """Carry a proposal out: another person than its author

    `undo`: decisions about conflicts can be taken back for some seconds.
    """

    id: int
    undo: bool = False

    def exit_code(self, answer: Bulk) -> int:
        return int(bool(answer.result and answer.result.skipped))


@operation("bulk.undo", Right.WORK)
class UndoBulk(Act[Bulk]):
    """Take back what was decided at once about many conflicts

    Before it is sent, the questions are asked again. Later, what each decision replaced is brought back.
    """

    id: int

    def exit_code(self, answer: Bulk) -> int:
        return int(bool(answer.result and answer.result.skipped))


@operation("bulk.withdraw", Right.WORK)
class WithdrawBulk(Act[Bulk]):
    """End a proposal; nothing happens"""

    id: int
