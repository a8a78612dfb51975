"""Operations that assign records to users.

Other users can see an assignment, and must take the record over before they make a decision about it.
"""

from datetime import UTC, datetime
from typing import Any, Final

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.rollout.double_entry import organization
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.common.service import available_fields
from medmost.features.records.assignments import store as assignments
from medmost.features.records.assignments.schemas import (
    Assignment,
    LeaveRecord,
    LetGo,
    ListAssignments,
    TakeRecord,
)
from medmost.operations.base import WriteOperation
from medmost.store.records import pairs
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.translation import gettext as _

ASSIGNMENT_SECONDS: Final = 3600.0
"""The number of seconds after which an assignment expires, unless a decision ends it earlier."""


async def list_assignments(app: App, _: ListAssignments) -> list[Assignment]:
    """Return the assignments that have not expired."""
    now = app.context.clock.now()
    rows = await app.database.read(lambda tx: assignments.list_active(tx, now))
    return [Assignment(*row) for row in rows]


async def take_record(app: App, request: TakeRecord) -> Assignment:
    """Assign a record to the current user for an hour, or renew that user's existing assignment.

    Raises:
        Fatal: MM-CLI-NOPAIR if there is no such open pair in the user's clinic.
            MM-RECORD-TAKEN if another user has the record.
    """
    now = app.context.clock.now()
    assignment = assignments.AssignmentRow(request.pair, request.actor, now, now + ASSIGNMENT_SECONDS)

    def is_own(tx: Transaction) -> bool:
        if not request.organization:
            return True
        row = app.context.load_pairs(tx, [request.pair])[request.pair]
        return organization(available_fields(app, row)) == request.organization

    def write(tx: Transaction) -> None:
        if pairs.still_open(tx, request.pair) is None or not is_own(tx):
            raise Fatal("MM-CLI-NOPAIR", _(t"pair {request.pair} does not exist"))
        lock_exclusive(tx)  # two users may submit at the same time
        current = assignments.get_for_pair(tx, request.pair, now)
        if current is not None and current.person not in (request.actor, request.instead_of):
            raise _already_assigned_error(current)
        assignments.save(tx, assignment)

    await app.database.write(write)
    return Assignment(*assignment)


async def leave_record(app: App, request: LeaveRecord) -> LetGo:
    """Unassign a record. Do nothing if it is assigned to another user."""

    def write(tx: Transaction) -> None:
        current = assignments.get_for_pair(tx, request.pair, app.context.clock.now())
        if current is not None and current.person == request.actor:
            assignments.end(tx, [request.pair])

    await app.database.write(write)
    return LetGo(request.pair)


def check_not_assigned_to_other(tx: Transaction, app: App, pair: int, request: WriteOperation[Any]) -> None:
    """Reject a console request if the record is assigned to another user.

    Raises:
        Fatal: MM-RECORD-TAKEN, with the name of that user and the start time of the assignment.
    """
    if request.from_cli:
        return
    current = assignments.get_for_pair(tx, pair, app.context.clock.now())
    if current is not None and current.person != request.actor:
        raise _already_assigned_error(current)


def _already_assigned_error(assignment: assignments.AssignmentRow) -> Fatal:
    since = f"{datetime.fromtimestamp(assignment.since, UTC).astimezone(MOSCOW):%H:%M}"
    return Fatal(
        "MM-RECORD-TAKEN",
        _(
            t"{assignment.person} has been working on this record since {since}. To decide it yourself, take "
            t"it over first"
        ),
    )
