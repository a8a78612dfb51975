"""Limits and errors that apply to every kind of pagination."""

from medmost.domain.errors import MedmostError, Transient
from medmost.domain.limits import MAX_EMPTY_PAGES
from medmost.domain.record import Side
from medmost.systems.error_mapping import RESPONSE_TOO_LARGE, invalid_response_error
from medmost.translation import gettext as _

MAX_RESTARTS = 100
"""The maximum number of restarts in one scan. More restarts mean that the list never stabilizes."""


def unstable_list_error(side: Side) -> Transient:
    return invalid_response_error(side, _("the list keeps changing while it is read"))


class IncompleteList(Transient):
    """A list that ended before its total, or without the token of its next page."""


def incomplete_list_error(side: Side, rows: int, total: int | None) -> IncompleteList:
    """Return the error for a list that ended too early."""
    message = _("the list ended after {count} records, but it has more: check `list.pages`")
    if total is not None:
        message = _("the list ended after {count} of {total} records: check `list.pages`")
    error = invalid_response_error(side, message.format(count=rows, total=total))
    return IncompleteList(error.code, error.ru, error.en)


def halved(size: int, error: MedmostError) -> int | None:
    """Return the page size for the next attempt, or None if a smaller page would not prevent `error`."""
    return size // 2 if error.code == RESPONSE_TOO_LARGE and size > 1 else None


class EmptyPages:
    """A counter of consecutive empty pages. A list that only returns those would otherwise never end."""

    def __init__(self, side: Side) -> None:
        self._side = side
        self._count = 0

    def count(self, rows: int) -> None:
        """Count a page with this number of rows. Raise Transient MM-SYS-PAGE if it exceeds the limit."""
        self._count = 0 if rows else self._count + 1
        if self._count > MAX_EMPTY_PAGES:
            raise invalid_response_error(
                self._side, _(t"the list returned more than {MAX_EMPTY_PAGES} empty pages in a row")
            )
