"""Records that somebody has taken in hand, so that nobody else works on the same one."""

from __future__ import annotations

from msgspec import Struct

from medmost.operations.base import Act, Request, Short, operation
from medmost.operations.rights import Right


class Assignment(Struct):
    """Who works on a record, since when, and until when if nothing happens (UTC seconds)."""

    pair: int
    person: str
    since: float
    until: float


@operation("assignments.list", Right.RECORDS)
class ListAssignments(Request[list[Assignment]]):
    """Records that people have in hand"""


@operation("assignments.take", Right.JUDGE)
class TakeRecord(Act[Assignment], kw_only=True):
    """Take a record in hand for an hour

    `instead_of`: who has it now. Without that nobody else's record is taken.
    """

    pair: int
    instead_of: Short = ""


class LetGo(Struct):
    pair: int


@operation("assignments.end", Right.JUDGE)
class LeaveRecord(Act[LetGo], kw_only=True):
    """Let a record go that one has in hand"""

    pair: int
