"""Who may do what at the console: roles and what each of them may."""

from __future__ import annotations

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


_EVERYBODY: Final = frozenset({Right.OPEN, Right.STATE})


RIGHTS: Final[dict[Role, frozenset[Right]]] = {
    Role.VIEWER: _EVERYBODY | {Right.RECORDS, Right.REPORTS},
    Role.OPERATOR: _EVERYBODY | {Right.RECORDS, Right.REPORTS, Right.VALUES, Right.JUDGE, Right.WORK},
    Role.CLERK: _EVERYBODY | {Right.RECORDS, Right.JUDGE},
    Role.SENIOR: _EVERYBODY
    | {Right.RECORDS, Right.REPORTS, Right.VALUES, Right.JUDGE, Right.WORK, Right.SETTINGS}
    | {Right.BULK, Right.NOTICES, Right.SIGN},
    Role.LINK_OFFICER: _EVERYBODY | {Right.RECORDS, Right.LINKS},
    Role.ADMIN: _EVERYBODY | {Right.SETTINGS, Right.USERS, Right.NOTICES},  # configuration, no patient data
    Role.SECURITY: _EVERYBODY | {Right.JOURNAL},
    Role.AUDITOR: _EVERYBODY | {Right.JOURNAL, Right.REPORTS},
}


# ---------------------------------------------------------------- what a route says of who may call it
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


"""About oneself."""


BY_ITSELF: Final = STATE | {"by_itself": True}


"""Asked for by an open page, not by a person."""


class SignedInUser(msgspec.Struct, frozen=True, kw_only=True):
    """Somebody who is signed in.

    `csrf` goes with every act of this session; `fresh`: has just shown who it is. `organization`: the OID of
    the only one whose double entry this person sees and judges; empty: all.
    """

    name: str
    role: Role
    csrf: str
    digest: bytes
    fresh: bool = False
    organization: str = ""
    by_provider: bool = False  # an OpenID provider lets this person in
    has_code: bool = False  # signs in with a code of an application, too
    needs_code: bool = False  # the settings ask for one with this role

    def may(self, right: Right | str) -> bool:
        return Right(right) in RIGHTS[self.role]
