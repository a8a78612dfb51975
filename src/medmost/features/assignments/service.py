"""Taking a record in hand: others see it, and cannot decide about it unnoticed."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any, Final

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.assignments import store as assignments
from medmost.features.assignments.schemas import Assignment, LeaveRecord, LetGo, ListAssignments, TakeRecord
from medmost.operations.base import Act
from medmost.store.records import pairs
from medmost.store.transaction import Transaction, alone

LASTS: Final = 3600.0
"""Seconds that a record stays in hand if nothing is decided about it."""


async def list_assignments(app: App, _: ListAssignments) -> list[Assignment]:
    now = app.context.clock.now()
    rows = await app.database.read(lambda tx: assignments.in_force(tx, now))
    return [Assignment(*row) for row in rows]


async def take_record(app: App, request: TakeRecord) -> Assignment:
    """Takes a record in hand; who has it already has it for another hour.

    Raises:
        Fatal: MM-CLI-NOPAIR; MM-RECORD-TAKEN: somebody else was faster.
    """
    now = app.context.clock.now()
    taken = assignments.Assignment(request.pair, request.actor, now, now + LASTS)

    def write(tx: Transaction) -> None:
        if pairs.still_open(tx, request.pair) is None:
            raise Fatal("MM-CLI-NOPAIR", f"Пары {request.pair} нет", f"there is no pair {request.pair}")
        alone(tx)  # two people may press at the same moment
        present = assignments.of_pair(tx, request.pair, now)
        if present is not None and present.person not in (request.actor, request.instead_of):
            raise _taken(present)
        assignments.save(tx, taken)

    await app.database.write(write)
    return Assignment(*taken)


async def leave_record(app: App, request: LeaveRecord) -> LetGo:
    """Lets a record go. Nothing happens to one that another person has in hand."""

    def write(tx: Transaction) -> None:
        present = assignments.of_pair(tx, request.pair, app.context.clock.now())
        if present is not None and present.person == request.actor:
            assignments.end(tx, [request.pair])

    await app.database.write(write)
    return LetGo(request.pair)


def check_free(tx: Transaction, app: App, pair: int, request: Act[Any]) -> None:
    """Refuses what somebody wants to decide at the console about a record that another person has in hand.

    Raises:
        Fatal MM-RECORD-TAKEN: it says who, and since when.
    """
    if request.alone:
        return
    present = assignments.of_pair(tx, pair, app.context.clock.now())
    if present is not None and present.person != request.actor:
        raise _taken(present)


def _taken(present: assignments.Assignment) -> Fatal:
    since = f"{datetime.fromtimestamp(present.since, UTC).astimezone(MOSCOW):%H:%M}"
    return Fatal(
        "MM-RECORD-TAKEN",
        f"Запись взял в работу другой сотрудник ({present.person}, {since}). "
        "Если решаете вы, сначала возьмите её себе",
        f"{present.person} has been working on this record since {since}. "
        "To decide it yourself, take it over first",
    )
