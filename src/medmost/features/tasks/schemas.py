"""Requests and responses for tasks."""

from __future__ import annotations

from typing import Annotated, Final

from msgspec import Meta, Struct

from medmost.features.pairs.schemas import InvalidField, PairSummary
from medmost.operations.base import LocalizedText, Request, Short, WriteOperation, operation
from medmost.operations.rights import Right

MAX_NOTE_LENGTH: Final = 2000


class Task(Struct, kw_only=True):
    """The items of one data type that have the same cause. Times are Unix timestamps.

    `exposed` is the number of wrong or outdated copies that Gosuslugi still displays.
    """

    id: str
    cause: str
    kind: str
    detail: str
    severity: str
    count: int
    exposed: int
    since: float | None
    owner: str = ""
    waiting_until: float | None = None
    citizens: int = 0
    more_citizens: bool = False  # the task is so large that `citizens` is a lower bound
    description: LocalizedText = {}


class CauseCount(Struct):
    """The number of items of one data type with one cause."""

    cause: str
    kind: str
    count: int = 0
    exposed: int = 0


class TaskCounts(Struct, kw_only=True):
    """The number of tasks. `open` includes `urgent`, but not the tasks that are `waiting` for a clinic."""

    open: int = 0
    urgent: int = 0
    waiting: int = 0
    outdated_copies: int = 0
    causes: list[CauseCount] = []


class TaskNote(Struct):
    at: float
    author: str
    text: str


class TaskDetails(Struct):
    """A task with one page of its records. `notes` is empty unless values were requested."""

    task: Task
    records: list[PairSummary]
    more: int | None
    notes: list[TaskNote]
    clinics: list[str]  # the OIDs of all clinics in the task, regardless of the filter


class RefGroup(Struct):
    """The IDs of records that need the same corrections in one system.

    `problems` contains no values except unknown codes. `refused` is the response to the first record.
    """

    side: str
    refs: list[str]
    problems: list[InvalidField] = []
    refused: str = ""


@operation("tasks.list", Right.RECORDS)
class ListTasks(Request[list[Task]]):
    """List tasks, most urgent first"""

    kind: Short | None = None
    cause: Short | None = None
    clinic: Short | None = None
    assigned_to: Short | None = None

    def exit_code(self, response: list[Task]) -> int:
        return 1 if any(task.waiting_until is None for task in response) else 0


@operation("tasks.show", Right.RECORDS)
class ShowTask(Request[TaskDetails]):
    """Get a task with its records and notes"""

    task: Short
    clinic: Short | None = None
    after: int | None = None
    values: bool = False


@operation("tasks.refs", Right.RECORDS)
class ListTaskRefs(Request[list[RefGroup]]):
    """List the remote IDs of all records of a task, grouped by their errors"""

    task: Short
    clinic: Short | None = None


@operation("tasks.update", Right.WORK)
class UpdateTask(WriteOperation[Task]):
    """Assign a task, add a note or wait for the clinic

    `waiting_until` is the day (YYYY-MM-DD, Moscow time) on which the task reopens. An empty `owner` or
    `waiting_until` clears the value, and None leaves it unchanged.
    """

    task: Short
    owner: Short | None = None
    waiting_until: Short | None = None
    note: Annotated[str, Meta(max_length=MAX_NOTE_LENGTH)] = ""
