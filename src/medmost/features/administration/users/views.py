"""The console page on which administrators manage user accounts."""

from collections.abc import Mapping
from typing import Any, Final

from litestar import Response, get, post
from litestar.response import Redirect

from medmost.auth.roles import Right, Role
from medmost.domain.errors import Fatal, MedmostError
from medmost.features.administration.users.schemas import (
    LIMIT_ENDED,
    MISSING_ORGANIZATION,
    UNKNOWN_ORGANIZATION,
    AddUser,
    DisableUser,
    ListUsers,
    ResetSecondFactor,
    SetPassword,
    SetRole,
)
from medmost.features.daily_work.clinics.schemas import ListClinicActivity
from medmost.operations.base import WriteOperation
from medmost.translation import gettext as _
from medmost.web.confirmations import said
from medmost.web.guards import WebRequest
from medmost.web.params import EMPTY_MAPPING, Ports, paginate
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

USERS: Final = {"right": Right.USERS}
PAGE_SIZE: Final = 25
"""Each row has three dialogs, so a page has fewer rows than other lists."""


async def _render_page(
    request: WebRequest,
    ports: ConsolePorts,
    error: MedmostError | None = None,
    entered: Mapping[str, str] = EMPTY_MAPPING,
) -> Response[str]:
    """Render the user list. `entered` contains the values of a form that failed validation."""
    accounts = await ports.run(ListUsers())
    rows, next_cursor = paginate(
        accounts, lambda account: account.name, request.query_params.get("after", ""), PAGE_SIZE
    )
    changes = {
        (row.name, action): operation for row in rows for action, operation in _changes(row.name, "").items()
    }
    return render_screen(
        request,
        "users.html",
        users=rows,
        effects=dict(zip(changes, await ports.effects(list(changes.values())), strict=True)),
        next_cursor=next_cursor,
        roles=list(Role),
        clinics=await ports.run(ListClinicActivity()),
        clinic_warning=request.query_params.get("clinic"),
        blocked=await ports.auth.blocked_names(),
        error=error,
        entered=entered,
    )


def _changes(
    name: str, role: str, password: str = "", organization: str = "", snils: str = ""
) -> dict[str, WriteOperation[dict[str, str]]]:
    """Return the operations of an account's row, by the value of their buttons."""
    return {
        "passwd": SetPassword(name, password),
        "role": SetRole(name, role, snils, organization),
        "disable": DisableUser(name),
        "enable": DisableUser(name, enable=True),
        "forget_code": ResetSecondFactor(name),
    }


@get("/users", include_in_schema=False, opt=USERS)
async def users(request: WebRequest, ports: Ports) -> Response[str]:
    return await _render_page(request, ports)


@post("/users", include_in_schema=False, opt=USERS | {"sensitive": True}, status_code=200)
async def user_action(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    """Create, disable or enable a user, or change the role, password or second factor."""
    form = await request.form()
    names = ("name", "role", "password", "organization", "snils")
    entered: dict[str, Any] = {name: str(form.get(name, "")) for name in names}
    action = str(form.get("act", ""))
    if entered["role"] != Role.CLERK and entered["organization"] == form.get("previous_organization"):
        entered["organization"] = ""  # the form filled it in, so it is no request for a limit
    prepare = SetRole(
        entered["name"], entered["role"], entered["snils"], entered["organization"], is_new=True
    )
    operations = _changes(**entered) | {"add": AddUser(**entered), "prepare": prepare}
    try:
        if action not in operations:
            raise Fatal("MM-WEB-ACT", _(t"unknown action: {action}"))
        result = await ports.run(operations[action])
    except MedmostError as error:
        return await _render_page(request, ports, error, entered | {"act": action})
    confirmation = said(operations[action], "user_prepared" if "expected_login" in result else "user")
    warning = "&clinic=unknown" if UNKNOWN_ORGANIZATION in result else ""
    warning += "&clinic=none" if MISSING_ORGANIZATION in result else ""
    warning += "&clinic=all" if LIMIT_ENDED in result else ""
    return Redirect(f"/users?said={confirmation}{warning}", status_code=303)
