"""API endpoints for the caller's session and for user management."""

from typing import Annotated, Any, Literal

import msgspec
from litestar import delete, get, post, put
from litestar.exceptions import ClientException
from litestar.params import FromPath, JSONBody
from msgspec import structs

from medmost.auth.roles import OWN, RIGHTS, Right, Role, SignedInUser
from medmost.domain.errors import Fatal
from medmost.features.administration.users.schemas import (
    AddUser,
    DisableUser,
    ResetSecondFactor,
    SetPassword,
    SetRole,
)
from medmost.operations.base import Short
from medmost.translation import gettext as _
from medmost.web.guards import WebRequest, client_address
from medmost.web.params import Ports, current_user
from medmost.web.responses import PROBLEMS, response_specs, route_options


class SignIn(msgspec.Struct, forbid_unknown_fields=True):
    name: Short
    password: Short
    code: Short = ""  # the authenticator app code, if the account requires one


class Password(msgspec.Struct, forbid_unknown_fields=True):
    password: Short
    code: Short = ""


class Reason(msgspec.Struct, forbid_unknown_fields=True):
    reason: Annotated[str, msgspec.Meta(min_length=1, max_length=500)]


class NewUser(msgspec.Struct, forbid_unknown_fields=True):
    name: Short
    role: Role
    password: Short
    organization: Short = ""  # the OID of the organization whose entries a clerk may review
    snils: Short = ""  # required for a doctor


class UserChange(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    """A change to an account. Exactly one field must be set, apart from `snils` and `organization`."""

    role: Role | None = None
    snils: Short = ""  # accompanies the role `doctor`
    organization: Short = ""  # accompanies a role: a clerk's OID, or `all`
    password: Short | None = None
    disabled: bool | None = None
    # False resets the second factor if the phone and recovery codes are lost.
    code: Literal[False] | None = None


class Session(msgspec.Struct, kw_only=True):
    """A session.

    `token` is returned only once. Send it as `Authorization: Bearer …`. If `fresh` is true, sensitive actions
    do not currently require reauthentication.
    """

    name: str
    role: str
    rights: list[str]
    fresh: bool
    token: str | None = None


# ---------------------------------------------------------------- session
@post(
    "/api/v1/session",
    tags=["session"],
    summary="Sign in and obtain a bearer token.",
    opt={"right": Right.OPEN},
    status_code=201,
    security=[],
    responses=response_specs(Session, 201),
)
async def begin(request: WebRequest, ports: Ports, data: JSONBody[SignIn]) -> dict[str, Any]:
    token = await ports.auth.sign_in(
        data.name.strip().lower(), data.password, client_address(request), data.code
    )
    user = await ports.auth.authenticate(token) if token else None
    if user is None:
        raise Fatal("MM-WEB-PASSWORD", _("incorrect username or password"))
    return _session(user) | {"token": token}


@get(
    "/api/v1/session",
    tags=["session"],
    summary="Get the current user and permissions.",
    opt=OWN,
    responses=response_specs(Session),
)
async def present(request: WebRequest) -> dict[str, Any]:
    return _session(current_user(request))


@post(
    "/api/v1/session/proof",
    tags=["session"],
    summary="Reauthenticate before a sensitive action.",
    opt=OWN,
    status_code=200,
    responses=response_specs(Session),
)
async def prove(request: WebRequest, ports: Ports, data: JSONBody[Password]) -> dict[str, Any]:
    if not await ports.auth.reauthenticate(
        current_user(request), data.password, client_address(request), data.code
    ):
        raise Fatal("MM-WEB-PASSWORD", _("incorrect username or password"))
    return _session(current_user(request)) | {"fresh": True}


@post(
    "/api/v1/session/reason",
    tags=["session"],
    summary="Give a reason for viewing many records (MM-WEB-READING).",
    opt=OWN,
    status_code=204,
    responses=PROBLEMS,
)
async def explain(request: WebRequest, ports: Ports, data: JSONBody[Reason]) -> None:
    await ports.auth.record_view_reason(current_user(request), data.reason)


@delete(
    "/api/v1/session", tags=["session"], summary="Sign out.", opt=OWN, status_code=204, responses=PROBLEMS
)
async def end(request: WebRequest, ports: Ports) -> None:
    await ports.auth.sign_out(current_user(request))


def _session(user: SignedInUser) -> dict[str, Any]:
    rights = sorted(right.value for right in RIGHTS[user.role])
    return {"name": user.name, "role": user.role.value, "rights": rights, "fresh": user.fresh}


# ---------------------------------------------------------------- users
@post("/api/v1/users", status_code=201, **route_options(AddUser, "users", sensitive=True))
async def user_add(ports: Ports, data: JSONBody[NewUser]) -> dict[str, str]:
    return await ports.run(AddUser(**structs.asdict(data)))


@put(
    "/api/v1/users/{name:str}",
    **route_options(
        SetRole, "users", "Change a user's role or password, or disable or enable the user.", sensitive=True
    ),
)
async def user_change(ports: Ports, name: FromPath[str], data: JSONBody[UserChange]) -> dict[str, str]:
    if sum(value is not None for value in (data.role, data.password, data.disabled, data.code)) != 1:
        raise ClientException
    if data.organization and not data.role:
        raise ClientException
    if data.disabled is not None:
        return await ports.run(DisableUser(name, enable=not data.disabled))
    if data.code is not None:
        return await ports.run(ResetSecondFactor(name))
    if data.role:
        return await ports.run(SetRole(name, data.role, data.snils, data.organization))
    return await ports.run(SetPassword(name, data.password or ""))
