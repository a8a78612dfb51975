"""Requests and responses for managing console accounts."""

from msgspec import Struct

from medmost.operations.base import Request, WriteOperation, operation
from medmost.operations.rights import Right

ALL_ORGANIZATIONS = "all"
MISSING_ORGANIZATION = "organization"
"""The key of a result that reports a clerk without a clinic."""
UNKNOWN_ORGANIZATION = "unknown_organization"
"""The key under which a result reports that the saved clinic is unknown."""
LIMIT_ENDED = "all_clinics"
"""The key of a result that reports that a clerk has got another role, which sees all clinics."""


class Account(Struct, kw_only=True):
    """A console account. It is `locked` if it has an `organization` but is not a clerk."""

    name: str
    role: str
    since: str
    by: str
    disabled: bool
    locked: bool
    organization: str
    snils: str  # of a doctor
    expected_login: str = ""  # the OpenID login name whose first sign-in this account awaits


@operation("user.list", Right.USERS)
class ListUsers(Request[list[Account]]):
    """List the user accounts."""


@operation("user.add", Right.USERS)
class AddUser(WriteOperation[dict[str, str]]):
    """Create a user."""

    name: str
    role: str
    password: str
    organization: str = ""  # only for a clerk
    snils: str = ""  # required for a doctor


@operation("user.passwd", Right.USERS)
class SetPassword(WriteOperation[dict[str, str]]):
    """Set a user's password and end all of the user's sessions."""

    name: str
    password: str


@operation("user.forget-code", Right.USERS)
class ResetSecondFactor(WriteOperation[dict[str, str]]):
    """Reset the second factor of a user who lost their phone, and end all of the user's sessions."""

    name: str


@operation("user.role", Right.USERS)
class SetRole(WriteOperation[dict[str, str]]):
    """Change a user's role. The change applies to the user's next request."""

    name: str
    role: str
    snils: str = ""  # required for a doctor
    organization: str = ""  # a clerk's OID, or `all`; if empty, a clerk's limit is unchanged
    is_new: bool = False  # only prepare an account for OpenID, and refuse a name that exists


@operation("user.disable", Right.USERS)
class DisableUser(WriteOperation[dict[str, str]]):
    """Disable an account, or enable it again if `enable` is true."""

    name: str
    enable: bool = False
