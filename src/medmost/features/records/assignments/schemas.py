"""Requests and responses for assigning records to users."""

from msgspec import Struct

from medmost.operations.base import Request, Short, WriteOperation, operation
from medmost.operations.rights import Right


class Assignment(Struct):
    """The assignment of a record to a user. `since` and the expiry time `until` are Unix timestamps."""

    pair: int
    person: str
    since: float
    until: float


@operation("assignments.list", Right.RECORDS)
class ListAssignments(Request[list[Assignment]]):
    """List current record assignments"""


@operation("assignments.take", Right.JUDGE)
class TakeRecord(WriteOperation[Assignment], kw_only=True):
    """Assign a record to the current user for one hour

    If the record is assigned to another user, `instead_of` must contain that user's name.
    """

    pair: int
    instead_of: Short = ""
    organization: str = ""  # the only clinic whose records a clerk may take


class LetGo(Struct):
    pair: int


@operation("assignments.end", Right.JUDGE)
class LeaveRecord(WriteOperation[LetGo], kw_only=True):
    """Unassign a record from the current user"""

    pair: int
