"""Read every page of a search, with the paging parameters of the kind's list."""

from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

from medmost.domain.errors import Refused
from medmost.domain.record import Doc
from medmost.systems.adapter.calls import RequestBuilder
from medmost.systems.adapter.definition.language import Body
from medmost.systems.adapter.paging.links import next_link
from medmost.systems.adapter.paging.lists import PageReader
from medmost.systems.adapter.paths import path_reader
from medmost.systems.adapter.templates import filled_body, names_in_body
from medmost.systems.error_mapping import invalid_response_error
from medmost.systems.http.calls import SystemResponse
from medmost.translation import gettext as _

MAX_SEARCH_PAGES: Final = 50
MIN_FULL_PAGE: Final = 10
"""If a response does not say whether more rows exist, a page with fewer rows is the last one."""
_PAGING: Final = frozenset({"size", "page", "offset", "token"})
Search = Callable[[Mapping[str, Any]], Awaitable[SystemResponse]]
"""A function that sends a search with additional parameters."""


async def search_results(
    requests: RequestBuilder, lists: PageReader, kind: str, search: Search, *, items: str | None, until: float
) -> list[Any]:
    """Return the rows of all pages.

    Raises:
        Transient MM-SYS-PAGE: Some results are missing, so a create could duplicate one of them.
    """
    pages = lists.definition.pages
    rows: list[Any] = []
    page_size = 0
    response = await search({})
    for index in range(1, MAX_SEARCH_PAGES + 1):
        body = requests.page_of(response)
        page = requests.search_results(kind, body, items)
        new_rows = [row for row in page if row not in rows]
        rows += new_rows
        page_size = page_size or len(page)
        token = _next_token(lists, body)
        has_more = lists.has_more(body, len(rows)) or bool(token and new_rows and pages.total is None)
        is_full = len(new_rows) >= max(page_size, MIN_FULL_PAGE)
        if not has_more and not (is_full and _has_unmarked_pages(lists)):
            return rows
        if not new_rows:
            break
        if token and pages.by == "link":
            response = await requests.search(kind, until, link=token, defined_by="find.key")
            continue
        position = {"page": index + pages.first, "offset": len(rows) + pages.first, "token": token}
        template = lists.definition.next if pages.by == "token" else lists.definition.ask
        try:
            response = await search(filled_body(_paging_members(template), position | {"size": page_size}))
        except Refused:
            if has_more:
                raise
            return rows  # this search has no pages
    raise invalid_response_error(requests.side, _("a search returned more results than could be read"))


def _has_unmarked_pages(lists: PageReader) -> bool:
    """Return whether pages are selected by number or offset, and only a short one shows the end."""
    pages = lists.definition.pages
    names = set(names_in_body(_paging_members(lists.definition.ask)))
    return pages.total is None and pages.more is None and not names.isdisjoint({"page", "offset"})


def _next_token(lists: PageReader, body: Doc) -> str | None:
    pages = lists.definition.pages
    token = path_reader(pages.at)(body) if pages.at and pages.by in ("link", "token") else None
    if token in (None, ""):
        return None
    return next_link(str(token)) if pages.by == "link" else str(token)


def _paging_members(parameters: Body) -> Body:
    """Return the members of a list request that only select a page."""
    members: dict[str, Any] = {}
    for name, value in parameters.items():
        if isinstance(value, dict) and (nested := _paging_members(value)):
            members[name] = nested
        elif (names := set(names_in_body(value))) and names <= _PAGING:
            members[name] = value
    return members
