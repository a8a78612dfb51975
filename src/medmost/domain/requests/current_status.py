"""The current status of a request, which is the last row of each side's history (rule: clinic-owns-status).

The portal's log only grows, so an edited or deleted status is corrected by a repetition: a new row that
states the current status again.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from types import MappingProxyType
from typing import Final, NamedTuple

from medmost.domain.requests.history import Row, missing_rows, own_origin, row_identifier, same_row
from medmost.domain.values.moscow_time import MOSCOW

REFUSED, CANCELING, CANCELED, SUBMITTED = 4, 9, 10, 17
SUBMISSION: Final = (0, SUBMITTED, 21)
RECEIPTS: Final = (21, 2)
PORTAL_STATUSES: Final = frozenset((*SUBMISSION, *RECEIPTS, CANCELING))
CANCELLATIONS: Final = (CANCELING, CANCELED, REFUSED)
"""The statuses with which the portal may record the citizen's cancellation."""
DELIVERY_ERRORS: Final = (5, 22, 24)
"""The statuses that are final at the portal, although the citizen can submit the request again."""
MAX_COMMENT_LENGTH: Final = 2048  # the limit of an event in SMEV 3
MAX_REPETITIONS: Final = 3
EVENTS: Final = "smev3"
"""The channel that sends each row as an event."""


class Histories(NamedTuple):
    """The two histories of a request, and what medmost knows about them.

    Attributes:
        channels: `Pair.request.row_channels`, which has every row that medmost has tried to send.
        saved_at: The modification time of the clinic's record.
        before_restore: The clinic's history before its system was restored from a backup, if it was.
    """

    portal: Sequence[Row]
    clinic: Sequence[Row]
    channels: Mapping[str, str] = MappingProxyType({})
    saved_at: datetime | None = None
    before_restore: Sequence[Row] = ()

    def is_sent(self, row: Row) -> bool:
        """Return whether medmost has added this row of the portal. An event has no origin ID."""
        channel = self.channels.get(row_identifier(row))
        if row.get("origin") or channel == EVENTS:
            return True
        return channel is not None and not any(other.get("origin") for other in self.portal)

    def shows(self, row: Row, status: Row) -> bool:
        """Return whether a row of the portal states a status. The clinic need not store the portal's text."""
        ignores_comment = not comment_of(status) and not self.is_sent(row)
        return _code(row) == _code(status) and (ignores_comment or comment_of(row) == comment_of(status))

    def has_copy(self, status: Row, rows: Sequence[Row]) -> bool:
        """Return whether these rows of the portal have the clinic's row, and staff have not edited it."""
        return any(same_row(status, row) and self.shows(row, status) for row in rows)


class StatusPlan(NamedTuple):
    """The status that both systems must show, and the rows that the portal and the clinic must get."""

    status: Row
    unsent: list[Row]
    unseen: list[Row]
    is_shown: bool
    replaces_cancellation: bool = False

    @property
    def in_sync(self) -> bool:
        return self.is_shown and not (self.unsent or self.unseen)


def is_in_sync(histories: Histories) -> bool:
    """Return whether both systems show the current status, and have every row that they should have."""
    return not (histories.portal or histories.clinic) or plan_status(histories).in_sync


def plan_status(histories: Histories) -> StatusPlan:
    """Compare two histories, of which at least one has a row."""
    portal, clinic = histories.portal, histories.clinic
    if not (portal and clinic):
        return StatusPlan((clinic or portal)[-1], list(clinic), list(portal), is_shown=True)
    own = [row for row in portal if not histories.is_sent(row)]
    unseen = missing_rows(clinic, own)
    status = _current_status(histories, own, unseen)
    if histories.before_restore:
        status, unseen = _with_lost_rows(histories, status, unseen)
    # A row that crossed a cancellation would reopen the order.
    is_closed = (_is_portals(histories, status, own) and _ends(status)) or _is_repetition(status)
    unsent = [] if is_closed else _unsent_rows(histories, status)
    replaces_cancellation = status is clinic[-1] and _replaces_cancellation(status, own, unseen)
    return StatusPlan(status, unsent, unseen, histories.shows(portal[-1], status), replaces_cancellation)


def repetition(status: Row, rows: Sequence[Row], saved_at: datetime | None) -> Row:
    """Return a new row with this status, later than all `rows`. A retry gets the same row."""
    at = max(map(_time, rows)) + timedelta(seconds=1)
    if saved_at is not None:
        at = max(at, saved_at.astimezone(at.tzinfo).replace(microsecond=0))
    row = status | {"id": None, "origin": None, "at": at.isoformat()}
    if not missing_rows(rows, [row]):  # one status within one minute counts as one row
        row["at"] = (at.replace(second=0) + timedelta(minutes=1)).isoformat()
    return row


def is_repeated_too_often(histories: Histories, status: Row) -> bool:
    """Return whether the last rows that medmost has sent are identical repetitions of this status."""
    last = sorted(filter(histories.is_sent, histories.portal), key=_time)[-MAX_REPETITIONS:]
    repetitions = [row for row in missing_rows(histories.clinic, last) if _code(row) == _code(status)]
    return len(repetitions) == MAX_REPETITIONS and len(set(map(comment_of, repetitions))) == 1


def comment_of(row: Row) -> str:
    """Return a comment as far as every channel can deliver it, without regard to whitespace."""
    return " ".join((row.get("comment") or "")[:MAX_COMMENT_LENGTH].split())


def is_decision(row: Row) -> bool:
    """Return whether a status is final, and is not the confirmation of a cancellation."""
    return _is_final(row) and _code(row) != CANCELED


def _current_status(histories: Histories, own: Sequence[Row], unseen: Sequence[Row]) -> Row:
    """Return the clinic's status, or the portal's new row that replaces it."""
    status = histories.clinic[-1]
    is_portals = _is_portals(histories, status, own)
    takes_receipts = (is_portals or _code(status) in SUBMISSION) and not any(map(_ends, own))
    ignored = [] if takes_receipts else _first_receipts(own)
    latest = next((row for row in reversed(own) if row not in ignored), None)
    if latest is None or latest not in unseen:
        return status
    if _is_final(status) and not is_portals:
        return status
    # A row that is dated in the future was entered when its record was saved, at the latest.
    entered_at = min(_time(status), histories.saved_at or _time(status))
    has_followed = latest is histories.portal[-1] and histories.has_copy(status, histories.portal)
    return latest if _ends(latest) or has_followed or entered_at <= _time(latest) else status


def _replaces_cancellation(status: Row, own: Sequence[Row], unseen: Sequence[Row]) -> bool:
    """Return whether the order has ended with a cancellation that the deciding clinic has not received."""
    return is_decision(status) and any(
        row in unseen and _code(row) in CANCELLATIONS and _code(row) != _code(status)
        for row in [row for row in own if _ends(row)][-1:]
    )


def _first_receipts(own: Sequence[Row]) -> list[Row]:
    """Return the rows that report the delivery of the first submission, and not of a later one."""
    first: dict[int | None, Row] = {}
    for row in sorted(own, key=_time):
        if _code(row) == SUBMITTED and SUBMITTED in first:
            break
        first.setdefault(_code(row), row)
    return [first[code] for code in RECEIPTS if code in first]


def _is_portals(histories: Histories, status: Row, own: Sequence[Row]) -> bool:
    """Return whether a status came from the portal. Another program may have sent the clinic's decision."""
    is_copy = bool(status.get("origin")) or _code(status) in PORTAL_STATUSES
    return status in own or (is_copy and histories.has_copy(status, own))


def _with_lost_rows(histories: Histories, status: Row, unseen: list[Row]) -> tuple[Row, list[Row]]:
    """Add the rows that a restored clinic has lost, and prefer its lost status to an earlier one."""
    portal, clinic = histories.portal, histories.clinic
    missing = missing_rows(clinic, portal)
    deleted = missing_rows(histories.before_restore, missing)
    is_outdated = status is clinic[-1] and histories.has_copy(status, portal)
    if is_outdated and portal[-1] in missing and histories.shows(portal[-1], histories.before_restore[-1]):
        status = portal[-1]
    return status, [row for row in missing if row in unseen or row is status or row not in deleted]


def _unsent_rows(histories: Histories, status: Row) -> list[Row]:
    rows = [row for row in missing_rows(histories.portal, histories.clinic) if not _is_repetition(row)]
    if status in rows:
        return rows
    # SMEV 3 has delivered the current status, so an earlier event has no code or was rejected.
    return [row for row in rows if histories.channels.get(row_identifier(row)) != EVENTS]


def _is_repetition(row: Row) -> bool:
    """Return whether medmost has added a row to the clinic's log because an operator chose its status."""
    return row.get("origin") == own_origin(row)


def _is_final(row: Row) -> bool:
    return _code(row) == CANCELED or (bool(row.get("final")) and _code(row) not in DELIVERY_ERRORS)


def _ends(row: Row) -> bool:
    return _is_final(row) or _code(row) == CANCELING


def _code(row: Row) -> int | None:
    return row.get("status_id")


def _time(row: Row) -> datetime:
    at = datetime.fromisoformat(row["at"])
    return at.replace(tzinfo=at.tzinfo or MOSCOW)  # a custom data type may have only dates
