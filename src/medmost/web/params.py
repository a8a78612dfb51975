"""Parameter types and request helpers shared by route handlers."""

from collections.abc import Callable, Mapping, Sequence
from types import MappingProxyType
from typing import Annotated, Any, Final

from litestar.di import NamedDependency
from litestar.params import PathParameter, QueryParameter, SkipValidation

from medmost.auth.roles import Right, SignedInUser
from medmost.web.guards import WebRequest, optional_user
from medmost.web.ports import ConsolePorts

OneKind = Annotated[str | None, QueryParameter(max_length=64, description="Only this data type")]

After = Annotated[
    int | None, QueryParameter(ge=0, le=2**53, description="Pagination cursor: `more` from the previous page")
]

ShortText = Annotated[str | None, QueryParameter(max_length=100)]

Id = Annotated[int, PathParameter(ge=0, le=2**53)]

LIST_PAGE_SIZE: Final = 50


def current_user(request: WebRequest) -> SignedInUser:
    """Return the current user on a route that requires authentication."""
    user = optional_user(request)
    assert user is not None, "the guard rejects unauthenticated requests"
    return user


def is_htmx_request(request: WebRequest) -> bool:
    """Return whether htmx sent the request from a list row, which expects the updated row in response."""
    return request.headers.get("hx-request") == "true"


OPEN: dict[str, Any] = {"right": Right.OPEN}
"""Marks a public route. It must expose only numbers and codes, or verify a webhook signature."""

Ports = NamedDependency[SkipValidation[ConsolePorts]]

EMPTY_MAPPING: Final[Mapping[str, str]] = MappingProxyType({})

PAGE_SIZE: Final = 50


def paginate[Row](
    rows: Sequence[Row], cursor_of: Callable[[Row], str], after: str, size: int = PAGE_SIZE
) -> tuple[Sequence[Row], str]:
    """Return the page of rows that follows the cursor `after`, and the cursor for the next page.

    The returned cursor is empty on the last page.
    """
    cursors = [cursor_of(row) for row in rows]
    start = cursors.index(after) + 1 if after in cursors else 0
    page = rows[start : start + size]
    return page, cursor_of(page[-1]) if start + size < len(rows) else ""
