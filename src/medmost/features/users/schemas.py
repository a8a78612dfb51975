"""People who may sign in to the console."""

from __future__ import annotations

from msgspec import Struct

from medmost.operations.base import Act, Request, operation
from medmost.operations.rights import Right


class Account(Struct):
    name: str
    role: str
    since: str
    by: str
    disabled: bool
    organization: str


@operation("user.list", Right.USERS)
class ListUsers(Request[list[Account]]):
    """Who may sign in"""


@operation("user.add", Right.USERS)
class AddUser(Act[dict[str, str]]):
    """A new user"""

    name: str
    role: str
    password: str
    organization: str = ""


@operation("user.passwd", Right.USERS)
class SetPassword(Act[dict[str, str]]):
    """Another password; every session of that name ends"""

    name: str
    password: str


@operation("user.forget-code", Right.USERS)
class ForgetCode(Act[dict[str, str]]):
    """Let somebody in by password alone, who has lost the phone; every session of that name ends"""

    name: str


@operation("user.role", Right.USERS)
class SetRole(Act[dict[str, str]]):
    """Another role, from the next request on"""

    name: str
    role: str


@operation("user.disable", Right.USERS)
class DisableUser(Act[dict[str, str]]):
    """Shut an account out, or let it in again with `enable`"""

    name: str
    enable: bool = False
