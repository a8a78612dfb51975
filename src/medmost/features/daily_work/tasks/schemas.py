"""Requests and responses for tasks."""

from typing import Annotated, Final, Literal

from msgspec import Meta, Struct

from medmost.features.records.pairs.schemas import InvalidField, PairSummary
from medmost.operations.base import LocalizedText, Request, Short, WriteOperation, operation
from medmost.operations.rights import Right

MAX_NOTE_LENGTH: Final = 2000
LETTER_WAIT_DAYS: Final = 7
URGENT_WAIT_DAYS: Final = 1


class Task(Struct, kw_only=True):
    """The items on which one party must act. Times are Unix timestamps.

    Attributes:
        id: In a filtered list, it selects only the records that match the filter.
        part_of: The ID of the complete task, if `id` selects a part of it.
        count: The number of items. For a safety stop, it is the number of changes that are held.
        unassigned: The number of open items without an owner, such as those that are newer than `owner`.
        cause: The most urgent of `causes`.
        kind: Empty if the task has several `kinds`.
        exposed: The number of wrong or outdated copies that Gosuslugi still displays.
        waiting: The number of items that wait for a reply. `waiting_until` is set if all of them do.
        missing: The number of citizens who do not see the current version of a record because of the task.
        more_citizens: The task is so large that `citizens` and `missing` are lower bounds.
        parties: Who must act, in order.
    """

    id: str
    cause: str
    kind: str
    detail: str
    severity: str
    count: int
    exposed: int
    since: float | None
    part_of: str = ""
    owner: str = ""
    unassigned: int = 0
    waiting_until: float | None = None
    waiting: int = 0
    citizens: int = 0
    missing: int = 0
    more_citizens: bool = False
    parties: list[str] = []
    causes: list[str] = []
    kinds: list[str] = []
    title: LocalizedText = {}
    description: LocalizedText = {}


class CauseCount(Struct):
    """The number of items of one data type with one cause."""

    cause: str
    kind: str
    count: int = 0
    exposed: int = 0


class TaskCounts(Struct, kw_only=True):
    """The number of tasks. `open` includes `urgent`, but not the tasks that are `waiting` for a clinic.

    `waiting_citizens` counts the citizens of up to 1,000 waiting records. The counts by role include only the
    tasks on which that role can act.
    """

    open: int = 0
    urgent: int = 0
    waiting: int = 0
    waiting_citizens: int = 0
    outdated_copies: int = 0
    causes: list[CauseCount] = []
    open_by_role: dict[str, int] = {}
    urgent_by_role: dict[str, int] = {}


class TaskNote(Struct):
    """A user's note, or the entry for a letter. The latter also has its text by language in `letter`."""

    at: float
    author: str
    text: str
    letter: LocalizedText = {}


class TaskItem(Struct):
    """A cause of one record in a task, and the end of its wait."""

    pair: int
    cause: str
    waiting_until: float | None
    lost: str = ""  # the change that the clinic has lost, if the cause is `went_back`
    times: LocalizedText | None = None  # of a moved booking, for a user who may see values


class SuspendedLink(Struct, kw_only=True):
    """A link that awaits a consent officer, and the operator who has accepted the policy's new details."""

    id: int
    code: str
    reason: LocalizedText
    differing: list[str]
    accepted_by: str = ""
    accepted_at: float | None = None


class Recipient(Struct):
    """A clinic, or the support of `gosuslugi` or `emias`, with its numbers of open and waiting records."""

    id: str
    name: LocalizedText = {}
    open: int = 0
    waiting: int = 0
    urgent: int = 0  # among the open records


class TaskDetails(Struct):
    """A task with one page of its records. `notes` is empty unless values were requested."""

    task: Task
    records: list[PairSummary]
    more: int | None
    notes: list[TaskNote]
    clinics: list[str]  # the OIDs of all clinics in the task, regardless of the filter
    items: list[TaskItem] = []
    links: dict[int, SuspendedLink] = {}  # by the pair of the policy
    recipients: list[Recipient] = []
    safety_stops: list[int] = []
    listed_at: float = 0  # when the newest item began, if the task has recipients


class LetterLine(Struct, kw_only=True):
    """A record as its clinic's staff can look it up. A restricted record has only `ref` and `number`."""

    ref: str
    number: str = ""
    name: str = ""  # the patient, the title and the date
    policy: str = ""
    problems: list[InvalidField] = []
    refused: str = ""  # the response to this record


class RefGroup(Struct):
    """The IDs of records that need the same corrections in one system.

    `problems` contains no values except unknown codes. `refused` is the response to the first record. Only a
    letter has `reply_by` and a `remark`, such as the values of a conflict or the doctor who must sign.
    Personal data, including `lines`, appears only in a letter to the records' own clinic.
    """

    side: str
    refs: list[str]
    problems: list[InvalidField] = []
    refused: str = ""
    cause: str = ""
    kind: str = ""
    remark: str = ""
    reply_by: float | None = None
    lines: list[LetterLine] = []
    # A letter's request: the cause, `shared_number`, `remd_withdrawal`, `remd_doctor` or `remd_signature`.
    request: str = ""


class AcceptedRecord(Struct):
    record: PairSummary
    at: float
    author: str
    reason: str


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
    limit: Annotated[int, Meta(ge=0, le=1000)] = 50
    by_urgency: bool = False  # `after` and `more` are then positions in that order instead of pair IDs


@operation("tasks.refs", Right.RECORDS)
class ListTaskRefs(Request[list[RefGroup]]):
    """List the remote IDs of all records of a task, grouped by their errors"""

    task: Short
    clinic: Short | None = None


@operation("tasks.update", Right.WORK)
class UpdateTask(WriteOperation[Task]):
    """Assign a task, add a note or wait for the clinic

    `waiting_until` is the day (YYYY-MM-DD, Moscow time) on which the records that the task has now reopen.
    The owner and the note also cover only those records. `clinic` limits the wait to one clinic's records. An
    empty `owner` or `waiting_until` clears the value, and None leaves it unchanged.
    """

    task: Short
    owner: Short | None = None
    waiting_until: Short | None = None
    note: Annotated[str, Meta(max_length=MAX_NOTE_LENGTH)] = ""
    clinic: Short | None = None


@operation("tasks.write_letter", Right.WORK)
class WriteLetter(WriteOperation[Task]):
    """Hand a task's open records over to a recipient, and wait for a reply

    The wait lasts a day for urgent records and a week for the others, or until the day in `waiting_until`.
    `urgent_until` sets a different day for the urgent records. `clinic` limits the letter to one clinic's
    records.
    """

    task: Short
    recipient: Short
    waiting_until: Short = ""
    urgent_until: Short = ""
    clinic: Short | None = None
    listed_at: float | None = None  # from `TaskDetails`: later records are left for another letter


@operation("tasks.letter", Right.VALUES)
class ShowLetter(Request[list[RefGroup]]):
    """Get the records of the latest letter to a recipient that still await a reply"""

    task: Short
    recipient: Short
    lang: Literal["ru", "en"] = "ru"
    all_waiting: bool = False  # include the records of earlier letters


@operation("tasks.accept", Right.WORK)
class AcceptRecords(WriteOperation[int]):
    """Accept records that are not in the source system, or dismiss changed notes, and count them"""

    pairs: list[int]
    reason: Short
    task: Short | None = None  # accept all records of this task instead, if their number is still `count`
    clinic: Short | None = None
    count: int = 0


@operation("tasks.reopen", Right.WORK)
class ReopenRecord(WriteOperation[None]):
    """Return an accepted record to its task"""

    pair: int


@operation("tasks.accepted", Right.RECORDS)
class ListAccepted(Request[list[AcceptedRecord]]):
    """List the records that operators have accepted"""

    after: int | None = None
    limit: Annotated[int, Meta(ge=1, le=1000)] = 50
