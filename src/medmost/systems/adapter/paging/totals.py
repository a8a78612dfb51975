"""The reliability of the total that a list reports.

A total can count rows that the client may not read, or ignore the filter. A total that the file does not
declare therefore only causes a warning. A declared total fails a list that ends before it, unless a request
for future changes shows that the total does not depend on the filter.
"""

from collections.abc import AsyncIterator, Callable
from datetime import timedelta

import msgspec

from medmost.domain.errors import MedmostError
from medmost.systems.adapter.paging.guards import IncompleteList
from medmost.systems.adapter.paging.lists import PageReader
from medmost.systems.contract import Cursor, Page
from medmost.systems.error_mapping import may_be_rejection
from medmost.translation import gettext as _

PROBE_OFFSETS = (timedelta(days=2), timedelta(seconds=2))
"""How far ahead a request starts in order to match no record. Some systems reject the first value."""


async def with_checked_total(
    lists: PageReader, kind: str, cycle: Callable[[Cursor | None], AsyncIterator[Page]], cursor: Cursor | None
) -> AsyncIterator[Page]:
    """Yield the pages of a cycle with the list's warning, and resume the cycle if its total was wrong."""
    while True:
        has_rows = False
        try:
            async for page in cycle(cursor):
                cursor = page.cursor
                has_rows = True
                warning = lists.warnings.get(kind)
                yield page if warning is None else msgspec.structs.replace(page, warning=warning)
        except MedmostError as error:
            # A total that is too large also leads to a request for a page that does not exist.
            is_doubtful = isinstance(error, IncompleteList) or (has_rows and may_be_rejection(error))
            if not is_doubtful or kind in lists.constant_totals or not await _ignores_filter(lists, kind):
                raise
            lists.constant_totals.add(kind)
            lists.warn(
                kind,
                _(
                    "`pages.total` counts all records regardless of the filter, so it cannot show that a "
                    "list of changes is complete"
                ),
            )
        else:
            return


async def _ignores_filter(lists: PageReader, kind: str) -> bool:
    """Return whether the declared total is positive for a filter that matches no record."""
    config = lists.definition
    if config.pages.total is None:
        return False
    first = config.pages.first
    for offset in PROBE_OFFSETS:
        since = lists.form.write(lists.remote_clock.now().replace(microsecond=0) + offset)
        values = {"since": since, "size": lists.page_size, "page": first, "offset": first, "token": None}
        try:
            page = await lists.page(kind, config.ask, values, lists.end())
        except MedmostError as error:
            if not may_be_rejection(error):
                raise
        else:
            return bool(page.total) and not page.rows and not page.skipped
    return False
