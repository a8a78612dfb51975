"""Console roles and the permissions that each role grants."""

from collections.abc import Iterable
from enum import StrEnum
from typing import Final

import msgspec

from medmost.operations.rights import Right

__all__ = ["RIGHTS", "Right", "Role", "SignedInUser"]


class Role(StrEnum):
    VIEWER = "viewer"
    OPERATOR = "operator"
    CLERK = "clerk"
    SENIOR = "senior"
    LINK_OFFICER = "link-officer"
    ADMIN = "admin"
    SECURITY = "security"
    AUDITOR = "auditor"
    DOCTOR = "doctor"


_BASE_RIGHTS: Final = frozenset({Right.OPEN, Right.STATE})

RIGHTS: Final[dict[Role, frozenset[Right]]] = {
    Role.VIEWER: _BASE_RIGHTS | {Right.RECORDS, Right.REPORTS},
    Role.OPERATOR: _BASE_RIGHTS
    | {Right.RECORDS, Right.REPORTS, Right.VALUES, Right.JUDGE, Right.WORK, Right.INCIDENTS},
    Role.CLERK: _BASE_RIGHTS | {Right.RECORDS, Right.JUDGE},
    Role.SENIOR: _BASE_RIGHTS
    | {Right.RECORDS, Right.REPORTS, Right.VALUES, Right.JUDGE, Right.WORK, Right.SETTINGS}
    | {Right.BULK, Right.NOTICES, Right.SIGN, Right.INCIDENTS},
    Role.LINK_OFFICER: _BASE_RIGHTS | {Right.RECORDS, Right.LINKS},
    Role.ADMIN: _BASE_RIGHTS | {Right.SETTINGS, Right.USERS, Right.NOTICES},  # configuration, no patient data
    Role.SECURITY: _BASE_RIGHTS | {Right.JOURNAL, Right.RECORDS, Right.REPORTS, Right.INCIDENTS},
    Role.AUDITOR: _BASE_RIGHTS | {Right.JOURNAL, Right.REPORTS},
    Role.DOCTOR: _BASE_RIGHTS | {Right.OWN_DOCUMENTS},
}


# Values for a route's `opt`, which declares the permission that the route requires.
OPEN: Final = {"right": Right.OPEN}

STATE: Final = {"right": Right.STATE}

RECORDS: Final = {"right": Right.RECORDS}

VALUES: Final = {"right": Right.VALUES}

WORK: Final = {"right": Right.WORK}

JUDGE: Final = {"right": Right.JUDGE}

SETTINGS: Final = {"right": Right.SETTINGS}

NOTICES: Final = {"right": Right.NOTICES}

REPORTS: Final = {"right": Right.REPORTS}

LINKS: Final = {"right": Right.LINKS}

OWN: Final = STATE | {"own": True}
"""For routes that manage the user's own account."""

AUTO_REFRESH: Final = STATE | {"automatic": True}
"""For routes that an open page requests automatically, without user action."""


class SignedInUser(msgspec.Struct, frozen=True, kw_only=True):
    """The authenticated user of a request.

    Attributes:
        csrf: The token that must accompany every state-changing request of this session.
        fresh: Whether the user authenticated recently.
        organization: OID of the only clinic whose lists and figures a clerk can view. Empty means all.
    """

    name: str
    role: Role
    csrf: str
    digest: bytes
    fresh: bool = False
    organization: str = ""
    snils: str = ""  # of a doctor
    by_provider: bool = False  # authenticated by an OpenID provider
    has_code: bool = False  # a second factor is configured
    needs_code: bool = False  # the settings require a second factor for this role

    def may(self, right: Right | str) -> bool:
        return Right(right) in RIGHTS[self.role]

    def covers(self, clinics: Iterable[str]) -> bool:
        """Return whether the user may see the figures of each of these clinics."""
        return all(self.organization in ("", oid) for oid in clinics)
