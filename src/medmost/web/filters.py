"""List filters. They are stored in the query string, so a shared link displays the same list.

The `whose` filter never contains a username. `mine` means the records of the user who opens the link.
"""

from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import quote, urlencode

from medmost.domain.values.moscow_time import Span, span_of_days
from medmost.web.guards import WebRequest, optional_user

AGE_CHOICES: Final = ("1", "24", "72", "168")
"""Choices for the minimum age filter, in hours."""
ASSIGNEE_CHOICES: Final = ("mine", "free")
ORDERS: Final = ("oldest", "newest", "field")
_CHOICES: Final[Mapping[str, tuple[str, ...]]] = {
    "older": AGE_CHOICES,
    "whose": ASSIGNEE_CHOICES,
    "order": ORDERS,
}
TASK_FILTERS: Final = ("task", "cause", "field", "clinic", "older", "whose", "order")
"""The filters with which a form or a detail page returns to a task, or to the task list."""
_MAX_FILTER_LENGTH: Final = 100
MAX_DIGITS: Final = 18
"""A number in a URL must have fewer digits than this, so that any database can store it as an integer."""


def list_query(request: WebRequest) -> dict[str, Any]:
    """Parse `kind`, `state` and the numeric cursor `after` from the query string. Ignore other parameters."""
    query: dict[str, Any] = {
        name: text for name in ("kind", "state") if (text := request.query_params.get(name))
    }
    after = request.query_params.get("after", "")
    return (
        query | {"after": int(after)}
        if after.isascii() and after.isdigit() and len(after) < MAX_DIGITS
        else query
    )


def parse_filters(request: WebRequest, *names: str) -> dict[str, Any]:
    """Return `kind`, `state`, `after` and the filters in `names` from the query string.

    Values that are not among a filter's choices are ignored. So is a clinic outside the user's limit.
    """
    filters = valid_filters({name: request.query_params.get(name, "") for name in names})
    if "clinic" in filters and (user := optional_user(request)) and not user.covers([filters["clinic"]]):
        del filters["clinic"]
    return list_query(request) | filters


def valid_filters(filters: Mapping[str, str]) -> dict[str, Any]:
    """Return the filters that are not empty and have a valid value."""
    texts = {name: text.strip()[:_MAX_FILTER_LENGTH] for name, text in filters.items()}
    return {name: text for name, text in texts.items() if text and text in _CHOICES.get(name, (text,))}


def to_operation_fields(request: WebRequest, selected: Mapping[str, Any]) -> dict[str, Any]:
    """Convert page filters to the fields of a list operation such as `ListConflictPage`."""
    fields = {name: value for name, value in selected.items() if name not in ("whose", "older")}
    if whose := selected.get("whose"):
        user = optional_user(request)
        fields["assigned_to"] = user.name if user is not None and whose == "mine" else ""
    if older := selected.get("older"):
        fields["older"] = float(older)
    return fields


def date_range_filter(selected: Mapping[str, Any]) -> Span:
    """Convert the `since` and `until` dates of a URL to the `since` and `before` fields of an operation."""
    return span_of_days(selected.get("since", ""), selected.get("until", ""))


def integer_filter(selected: Mapping[str, Any], name: str) -> int | None:
    """Return a filter's value as an integer, or None if it is missing or invalid."""
    text = str(selected.get(name, ""))
    return int(text) if text.isascii() and text.isdigit() and len(text) < MAX_DIGITS else None


def list_address(selected: Mapping[str, Any], **changes: Any) -> str:
    """Return the query string for the first page of the same list, with `changes` applied to its filters."""
    filters = {name: value for name, value in selected.items() if name != "after"} | changes
    return "?" + urlencode({name: value for name, value in filters.items() if value not in (None, "")})


def filter_query(selected: Mapping[str, Any]) -> str:
    """Return the query string for a detail page or a form, so that navigation continues in the same list."""
    return list_address(selected).removesuffix("?")


def task_address(selected: Mapping[str, Any], **changes: Any) -> str:
    """Return the URL of the task in these filters, or of the filtered task list if they name none."""
    if task := selected.get("task"):
        return f"/tasks/{quote(task, safe='')}" + filter_query({"clinic": selected.get("clinic")} | changes)
    return "/tasks" + filter_query({**selected, "state": None, **changes})


def return_address(request: WebRequest, default: str, **changes: Any) -> str:
    """Return the task or the filter from which a form was submitted, or else the `default` URL."""
    selected = parse_filters(request, *TASK_FILTERS)
    if "task" in selected or "cause" in selected:
        return task_address(selected, **changes)
    return default + filter_query(changes).replace("?", "&" if "?" in default else "?", 1)
