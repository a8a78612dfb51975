"""The menu: pages by what people come for, only those that somebody may open."""

from __future__ import annotations

from collections.abc import Mapping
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
            ("/documents", "menu_documents", Right.RECORDS),
            ("/entries", "menu_entries", Right.RECORDS),
            ("/bulk", "menu_bulk", Right.RECORDS),
            ("/search", "menu_search", Right.RECORDS),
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
        ),
    ),
    (
        "menu_fields",
        (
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
"""A group's word and its pages: address, word, right."""
Group = tuple[str, list[tuple[str, str, bool]]]
"""A title and its pages: address, name, whether we are there."""


def menu(me: SignedInUser, here: str, words: Mapping[str, str]) -> list[Group]:
    """The groups that have anything for this person."""
    found = [
        (words[title] if title else "", [(path, words[word], _is_at(path, here)) for path, word,
                                         right in pages
                                         if me.may(right)])
        for title, pages in GROUPS
    ]  # fmt: skip
    return [(title, pages) for title, pages in found if pages]


def may_open(me: SignedInUser | None, page: str) -> bool:
    """May this person open a page of the menu? `page` may carry a query; nobody known opens none."""
    path = page.partition("?")[0]
    return me is not None and any(
        path == one and me.may(right) for _, pages in GROUPS for one, _, right in pages
    )


def _is_at(path: str, here: str) -> bool:
    return here == path or (path != "/" and here.startswith(f"{path}/"))
