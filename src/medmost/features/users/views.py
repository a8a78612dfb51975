from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from litestar import Response, get, post
from litestar.response import Redirect

from medmost.auth.roles import Right, Role
from medmost.domain.errors import Fatal, MedmostError
from medmost.features.users.schemas import AddUser, DisableUser, ForgetCode, ListUsers, SetPassword, SetRole
from medmost.operations.base import Request
from medmost.web.guards import Asked
from medmost.web.params import NOTHING, Ports, paginate
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import screen

USERS: Final = {"right": Right.USERS}


async def _users(
    request: Asked,
    ports: ConsolePorts,
    trouble: MedmostError | None = None,
    entered: Mapping[str, str] = NOTHING,
) -> Response[str]:
    """`entered`: what a refused form held."""
    accounts = await ports.run(ListUsers())
    rows, more = paginate(accounts, lambda one: one.name, request.query_params.get("after", ""))
    return screen(
        request, "users.html", rows=rows, more=more, roles=list(Role), trouble=trouble, entered=entered
    )


@get("/users", include_in_schema=False, opt=USERS)
async def users(request: Asked, ports: Ports) -> Response[str]:
    return await _users(request, ports)


@post("/users", include_in_schema=False, opt=USERS | {"grave": True}, status_code=200)
async def user_act(request: Asked, ports: Ports) -> Response[str] | Redirect:
    """Adds, shuts out, lets in again, gives another role or password."""
    form = await request.form()
    names = ("name", "role", "password", "organization")
    entered: dict[str, Any] = {name: str(form.get(name, "")) for name in names}
    act, name = str(form.get("act", "")), entered["name"]
    wishes: dict[str, Request[dict[str, str]]] = {
        "add": AddUser(**entered),
        "passwd": SetPassword(name, entered["password"]),
        "role": SetRole(name, entered["role"]),
        "disable": DisableUser(name),
        "enable": DisableUser(name, enable=True),
        "forget_code": ForgetCode(name),
    }
    try:
        if act not in wishes:
            raise Fatal("MM-WEB-ACT", f"Нет такого действия: {act}", f"there is no such act: {act}")
        await ports.run(wishes[act])
    except MedmostError as error:
        return await _users(request, ports, error, entered)
    return Redirect("/users?said=user", status_code=303)
