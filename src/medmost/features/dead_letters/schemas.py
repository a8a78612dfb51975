"""Deliveries that 72 hours of waiting did not get through."""

from __future__ import annotations

from msgspec import Struct

from medmost.operations.base import Act, Request, Short, Words, operation
from medmost.operations.rights import Right


class Dead(Struct):
    """`id` names the pair and the side that it did not reach."""

    id: str
    pair: int
    side: str
    kind: str
    attempts: int
    since: float
    reason: str
    key: str
    kind_title: Words


@operation("dead.list", Right.RECORDS)
class ListDead(Request[list[Dead]]):
    """Deliveries that did not get through

    `clinic`, `older`, `assigned_to`: as in the list of conflicts.
    """

    after: int | None = None
    limit: int | None = None
    kind: str | None = None
    clinic: Short | None = None
    older: float | None = None
    assigned_to: Short | None = None


@operation("dead.count", Right.RECORDS)
class CountDead(Request[int]):
    """How many deliveries did not get through"""

    kind: str | None = None
    clinic: Short | None = None
    older: float | None = None
    assigned_to: Short | None = None


@operation("dead.retry", Right.WORK)
class RetryDead(Act[dict[str, list[str]]]):
    """Try exactly these again, with a new 72 hours"""

    ids: list[str]


@operation("dead.drop", Right.WORK)
class DropDead(Act[dict[str, list[str]]]):
    """Leave that side as it is until either side changes"""

    ids: list[str]
