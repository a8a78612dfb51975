"""The navigation menu. Pages are grouped by task and filtered by the user's permissions."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from medmost.auth.roles import Right, SignedInUser

GROUPS: Final[tuple[tuple[str, tuple[tuple[str, str, Right], ...]], ...]] = (
    ("", (("/", "menu_overview", Right.STATE), ("/shift", "menu_shift", Right.STATE))),
    (
        "menu_work",
        (
            ("/conflicts", "menu_conflicts", Right.RECORDS),
            ("/waiting", "menu_waiting", Right.RECORDS),
            ("/dead", "menu_dead", Right.RECORDS),
            ("/reports", "menu_reports", Right.VALUES),
            ("/documents", "menu_documents", Right.RECORDS),
            ("/signing", "menu_signing", Right.OWN_DOCUMENTS),
            ("/entries", "menu_entries", Right.RECORDS),
            ("/bulk", "menu_bulk", Right.RECORDS),
        ),
    ),
    (
        "menu_exchange",
        (
            ("/stages", "menu_stages", Right.STATE),
            ("/runs", "menu_runs", Right.STATE),
            ("/brakes", "menu_brakes", Right.STATE),
            ("/schedule", "menu_schedule", Right.STATE),
            ("/systems", "menu_systems", Right.STATE),
            ("/mappings", "menu_mappings", Right.STATE),
            ("/drift", "menu_drift", Right.STATE),
        ),
    ),
    (
        "menu_order",
        (
            ("/links", "menu_links", Right.LINKS),
            ("/notices", "menu_notices", Right.STATE),
            ("/journal", "menu_journal", Right.JOURNAL),
            ("/users", "menu_users", Right.USERS),
            ("/help", "menu_help", Right.STATE),
        ),
    ),
)
"""Each group's message key and pages. A page consists of a path, a message key and a required permission."""
Group = tuple[str, list[tuple[str, str, bool]]]
"""A group's title and pages. A page consists of a path, a label and whether it is the current page."""


def menu(
    user: SignedInUser, current_path: str, texts: Mapping[str, str], unused_pages: Collection[str] = ()
) -> list[Group]:
    """Return the menu groups with the pages that the user may open, except for those of unused features."""
    groups = [
        (
            texts[title] if title else "",
            [
                (path, texts[key], _is_current(path, current_path))
                for path, key, right in pages
                if user.may(right) and (path not in unused_pages or _is_current(path, current_path))
            ],
        )
        for title, pages in GROUPS
    ]
    return [(title, pages) for title, pages in groups if pages]


def may_open(user: SignedInUser | None, page: str) -> bool:
    """Return whether the user may open a menu page.

    `page` can include a query string. Return False for an anonymous user.
    """
    path = page.partition("?")[0]
    return user is not None and any(
        path == menu_path and user.may(right) for _, pages in GROUPS for menu_path, _, right in pages
    )


def _is_current(path: str, current_path: str) -> bool:
    return current_path == path or (path != "/" and current_path.startswith(f"{path}/"))
