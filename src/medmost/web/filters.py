"""What somebody has chosen to see of a list. It stands in the page's address, so that a link shows the same.

Nothing in such an address names a person: «mine» means the records of whoever opens it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import urlencode

from medmost.domain.values.moscow_time import Span, span_of_days
from medmost.web.guards import Asked, signed_in

OLDER: Final = ("1", "24", "72", "168")
"""Hours that lists are offered by."""
WHOSE: Final = ("mine", "free")
ORDERS: Final = ("oldest", "newest", "field")
_ALLOWED: Final[Mapping[str, tuple[str, ...]]] = {"older": OLDER, "whose": WHOSE, "order": ORDERS}
_LONGEST: Final = 100
PLACES: Final = 18
"""Digits of a number in an address, so that it fits any database."""


def list_query(request: Asked) -> dict[str, Any]:
    """`kind`, `state` and `after` (a number) of a list; whatever else is asked says nothing."""
    query: dict[str, Any] = {
        name: text for name in ("kind", "state") if (text := request.query_params.get(name))
    }
    after = request.query_params.get("after", "")
    return (
        query | {"after": int(after)}
        if after.isascii() and after.isdigit() and len(after) < PLACES
        else query
    )


def choice_of(request: Asked, *names: str) -> dict[str, Any]:
    """Returns `kind`, `state`, `after` and these further filters, as the address has them.

    What no page offers is left out.
    """
    return list_query(request) | allowed({name: request.query_params.get(name, "") for name in names})


def allowed(filters: Mapping[str, str]) -> dict[str, Any]:
    """Returns the filters that say anything, without what no page offers."""
    texts = {name: text.strip()[:_LONGEST] for name, text in filters.items()}
    return {name: text for name, text in texts.items() if text and text in _ALLOWED.get(name, (text,))}


def as_request(request: Asked, chosen: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the same as the fields of a request (`requests.conflicts.ListConflictPage` and its like)."""
    fields = {name: value for name, value in chosen.items() if name not in ("whose", "older")}
    if whose := chosen.get("whose"):
        user = signed_in(request)
        fields["assigned_to"] = user.name if user is not None and whose == "mine" else ""
    if older := chosen.get("older"):
        fields["older"] = float(older)
    return fields


def chosen_days(chosen: Mapping[str, Any]) -> Span:
    """Returns `since` and `before` of a request for the days `since` and `until` of an address."""
    return span_of_days(chosen.get("since", ""), chosen.get("until", ""))


def chosen_number(chosen: Mapping[str, Any], name: str) -> int | None:
    """Returns a filter that is a number; None for whatever else an address may hold there."""
    text = str(chosen.get(name, ""))
    return int(text) if text.isascii() and text.isdigit() and len(text) < PLACES else None


def list_address(chosen: Mapping[str, Any], **changes: Any) -> str:
    """Returns the address of the same list with these filters changed. It begins anew at its first page."""
    filters = {name: value for name, value in chosen.items() if name != "after"} | changes
    return "?" + urlencode({name: value for name, value in filters.items() if value not in (None, "")})


def kept_filters(chosen: Mapping[str, Any]) -> str:
    """Returns the filters for the address of one row's page, so that it leads on in the same list.

    Empty for the list of open rows without filters.
    """
    filters = {name: value for name, value in chosen.items() if (name, value) != ("state", "open")}
    return list_address(filters).removesuffix("?")
