"""`medmost user …`: who may sign in to the console."""

from __future__ import annotations

import sys
from typing import Annotated, Any

import typer

from medmost.auth.roles import Role
from medmost.features.users.schemas import AddUser, DisableUser, ForgetCode, ListUsers, SetPassword, SetRole
from medmost.terminal.execute import act, ask
from medmost.terminal.formatting import at, table, words
from medmost.terminal.options import Config, Json
from medmost.terminal.output import err, out, say, tell

app = typer.Typer()


RoleOption = Annotated[str | None, typer.Option("--role", help=", ".join(Role))]


@app.command("add")
def add(
    name: str,
    role: RoleOption = None,
    config: Config = None,
    json: Json = False,
    organization: Annotated[
        str, typer.Option("--organization", help="OID: регистратор видит только её записи")
    ] = "",
) -> None:
    """Новый пользователь; пароль спрашивается, а без терминала читается из первой строки ввода."""
    role = role or _role_of(name)
    request = AddUser(name=name, role=role, password=_password(), organization=organization)
    act(config, request, json)


@app.command("passwd")
def passwd(name: str, config: Config = None, json: Json = False) -> None:
    """Другой пароль; все сеансы пользователя завершаются."""
    act(config, SetPassword(name=name, password=_password()), json)


@app.command("forget-code")
def forget_code(name: str, config: Config = None, json: Json = False) -> None:
    """Входить без кода из приложения: телефон потерян; все сеансы пользователя завершаются."""
    act(config, ForgetCode(name=name), json)


@app.command("role")
def role_(
    name: str, role: Annotated[str, typer.Argument()], config: Config = None, json: Json = False
) -> None:
    """Другая роль: действует со следующего запроса."""
    act(config, SetRole(name=name, role=role), json)


@app.command("disable")
def disable(
    name: str,
    config: Config = None,
    json: Json = False,
    enable: Annotated[bool, typer.Option("--enable", help="включить снова")] = False,
) -> None:
    """Больше не впускать."""
    act(config, DisableUser(name=name, enable=enable), json)


@app.command("list")
def list_(config: Config = None, json: Json = False) -> None:
    """Кто может войти и с какой ролью."""
    ask(config, ListUsers(), json, _show, at_terminal=print_users)


def _role_of(name: str) -> str:
    """Asks for the role; without a terminal it is the least one, and stderr says how to give another."""
    if sys.stdin.isatty():
        return str(typer.prompt(f"{say('Роль', 'Role')} ({', '.join(Role)})", default=Role.VIEWER.value))
    ru = f"Роль не указана: {name} может только смотреть (viewer). Другую даст medmost user role {name} РОЛЬ"
    en = f"No role was given: {name} may only look (viewer). medmost user role {name} ROLE gives another"
    err.print(say(ru, en))
    return Role.VIEWER.value


def _password() -> str:
    if sys.stdin.isatty():
        return str(typer.prompt(say("Пароль", "Password"), hide_input=True, confirmation_prompt=True))
    return sys.stdin.readline().removeprefix("\ufeff").rstrip("\r\n")


def _show(rows: list[dict[str, Any]]) -> None:
    if not rows:
        tell(
            "Пользователей нет: medmost user add ИМЯ --role admin",
            "There are no users: medmost user add NAME --role admin",
        )
    for one in rows:
        shut = say("отключён", "disabled") if one["disabled"] else ""
        out.print(f"{one['name']:20} {one['role']:14} {one['since']} {one['by']} {shut}".rstrip())


def print_users(rows: list[dict[str, Any]]) -> None:
    """Who may sign in, and as what."""
    if not rows:
        ru = "Пользователей нет: medmost user add ИМЯ --role admin"
        tell(ru, "There are no users: medmost user add NAME --role admin")
        return
    text = words()
    listed = table(say("имя", "name"), say("роль", "role"), say("добавлен", "added"), say("кем", "by"), "")
    for user in rows:
        shut = say("отключён", "disabled") if user["disabled"] else ""
        role = f"{text.get('role_' + user['role'], user['role'])} ({user['role']})"
        listed.add_row(user["name"], role, at(user["since"]), user["by"], shut)
    out.print(listed)
