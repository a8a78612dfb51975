"""The navigation menu. Pages are grouped by task and filtered by the user's permissions."""

from collections.abc import Collection
from typing import Final

from medmost.auth.roles import Right, Role, SignedInUser
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang

GROUPS: Final[tuple[tuple[Label | None, tuple[tuple[str, Label, Right], ...]], ...]] = (
    (None, (("/", Label("Overview"), Right.STATE), ("/shift", Label("Shift report"), Right.STATE))),
    (
        Label("Work"),
        (
            ("/tasks", Label("Tasks"), Right.RECORDS),
            ("/reviews", Label("Reviews"), Right.VALUES),
            ("/documents", Label("To sign"), Right.RECORDS),
            ("/signing", Label("My documents"), Right.OWN_DOCUMENTS),
            ("/entries", Label("Double entry"), Right.RECORDS),
            ("/bulk", Label("Bulk actions"), Right.RECORDS),
        ),
    ),
    (
        Label("Synchronization"),
        (
            ("/clinics", Label("Clinics"), Right.STATE),
            ("/stages", Label("Rollout stages"), Right.STATE),
            ("/runs", Label("Audits and migrations"), Right.STATE),
            ("/brakes", Label("Safety stops"), Right.STATE),
            ("/schedule", Label("Schedule and limits"), Right.STATE),
            ("/systems", Label("Systems"), Right.STATE),
            ("/mappings", Label("Field mappings"), Right.STATE),
            ("/drift", Label("Format changes"), Right.STATE),
        ),
    ),
    (
        Label("Administration"),
        (
            ("/links", Label("Consents"), Right.LINKS),
            ("/notices", Label("Notifications"), Right.STATE),
            ("/journal", Label("Journal"), Right.JOURNAL),
            ("/users", Label("Users"), Right.USERS),
            ("/help", Label("Help"), Right.STATE),
        ),
    ),
)
"""Each group's title and pages. A page consists of a path, a label and a required permission."""
OWN_PAGES: Final[dict[Role, tuple[str, ...]]] = {
    Role.VIEWER: ("/", "/tasks", "/shift", "/clinics", "/runs", "/help"),
    Role.OPERATOR: ("/tasks", "/", "/shift", "/entries", "/clinics", "/stages", "/notices", "/help"),
    Role.SENIOR: ("/", "/tasks", "/shift", "/bulk", "/clinics", "/stages", "/mappings", "/drift", "/notices"),
    Role.ADMIN: ("/systems", "/", "/clinics", "/mappings", "/schedule", "/notices", "/users", "/help"),
    Role.DOCTOR: ("/signing", "/help"),
    Role.CLERK: ("/entries", "/", "/help"),
    Role.LINK_OFFICER: ("/links", "/", "/tasks", "/help"),
    Role.SECURITY: ("/journal", "/notices", "/tasks", "/", "/help"),
    Role.AUDITOR: ("/journal", "/runs", "/", "/help"),
}
"""The pages of each role, starting with its start page. Other pages are collapsed, or a doctor's omitted."""
Entry = tuple[str, str, bool]
"""A page's path and label, and whether it is the current page."""
Group = tuple[str, list[Entry]]


def menu(
    user: SignedInUser, current_path: str, lang: Lang, unused_pages: Collection[str] = ()
) -> list[Group]:
    """Return the menu groups with the pages that the user may open, except for those of unused features."""
    if current_path.startswith("/conflicts/"):
        current_path = "/tasks"
    groups = [
        (
            title.text(lang) if title else "",
            [
                (path, label.text(lang), _is_current(path, current_path))
                for path, label, right in pages
                if user.may(right) and (path not in unused_pages or _is_current(path, current_path))
            ],
        )
        for title, pages in GROUPS
    ]
    return [(title, pages) for title, pages in groups if pages]


def split_menu(user: SignedInUser, groups: list[Group]) -> tuple[list[Entry], list[Group]]:
    """Divide a menu into the role's own pages and the collapsed rest."""
    own = OWN_PAGES[user.role]
    by_path = {page[0]: page for _, pages in groups for page in pages}
    if user.role is Role.DOCTOR:  # a doctor only signs, and has no use for the operators' pages
        groups = []
    others = [(title, [page for page in pages if page[0] not in own]) for title, pages in groups]
    return [by_path[path] for path in own if path in by_path], [group for group in others if group[1]]


def start_page(user: SignedInUser, unused_pages: Collection[str]) -> str:
    """Return the page that opens after sign-in."""
    path = OWN_PAGES[user.role][0]
    return "/" if path in unused_pages else path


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
