"""People of the console: added, given another password or role, shut out. Each act is in the journal."""

from __future__ import annotations

import re
from datetime import UTC, datetime

from medmost.app import App
from medmost.auth import passwords
from medmost.auth import store as accounts
from medmost.auth.roles import Role
from medmost.domain.errors import Fatal
from medmost.features.users.schemas import (
    Account,
    AddUser,
    DisableUser,
    ForgetCode,
    ListUsers,
    SetPassword,
    SetRole,
)
from medmost.store.history import journal
from medmost.store.transaction import Transaction

NAME = re.compile(r"[a-z][a-z0-9._-]{1,31}")


async def add_user(app: App, request: AddUser) -> dict[str, str]:
    """Raises Fatal for a name that is taken or malformed, an unknown role, a weak password."""
    name, role = request.name, _role(request.role)
    if not NAME.fullmatch(name):
        raise Fatal(
            "MM-USER-NAME",
            "Имя — 2–32 знака: строчные латинские буквы, цифры, точка, дефис, подчёркивание; первая — буква",
            "a name has 2 to 32 characters: small Latin letters, digits, dot, dash, "
            "underscore; a letter first",
        )
    password = await passwords.check_strength(request.password, name)
    account = accounts.Account(
        name=name, role=role, password=await passwords.hashed(password),
        created_at=app.context.clock.now(), created_by=request.actor, organization=request.organization,
    )  # fmt: skip

    def write(tx: Transaction) -> None:
        if not accounts.add(tx, account):
            raise Fatal("MM-USER-TAKEN", f"Имя {name} занято", f"the name {name} is taken")
        _note(tx, app, "user.add", request.actor, user=name, role=role.value)

    await app.database.write(write)
    return {"added": name, "role": role.value}


async def set_password(app: App, request: SetPassword) -> dict[str, str]:
    """Raises Fatal as `add_user` does, and MM-USER-OPENID."""
    name = request.name
    kept = await passwords.hashed(await passwords.check_strength(request.password, name))

    def write(tx: Transaction) -> None:
        _not_a_guest(tx, name)
        if not accounts.set_password(tx, name, kept):
            raise _nobody(name)
        _note(tx, app, "user.passwd", request.actor, user=name)

    await app.database.write(write)
    return {"changed": name}


async def forget_code(app: App, request: ForgetCode) -> dict[str, str]:
    """Raises Fatal MM-USER-NONE.

    Where the role needs a second factor, the next sign-in leads to a new one.
    """

    def write(tx: Transaction) -> None:
        if not accounts.set_second_factor(tx, request.name, None):
            raise _nobody(request.name)
        accounts.end_sessions(tx, request.name)
        _note(tx, app, "user.forget-code", request.actor, user=request.name)

    await app.database.write(write)
    return {"changed": request.name}


async def set_role(app: App, request: SetRole) -> dict[str, str]:
    """Raises Fatal MM-USER-OPENID, and for a role or name that is none."""
    name, role = request.name, _role(request.role)

    def write(tx: Transaction) -> None:
        _not_a_guest(tx, name)
        if not accounts.set_role(tx, name, role):
            raise _nobody(name)
        _note(tx, app, "user.role", request.actor, user=name, role=role.value)

    await app.database.write(write)
    return {"changed": name, "role": role.value}


async def disable_user(app: App, request: DisableUser) -> dict[str, str]:
    """Shuts an account out, or lets it in again. Raises Fatal MM-USER-SELF: nobody shuts himself out."""
    name, enable = request.name, request.enable
    if name == request.actor and not enable:
        raise Fatal("MM-USER-SELF", "Себя отключить нельзя", "nobody can disable his own account")

    def write(tx: Transaction) -> None:
        if not accounts.disable(tx, name, None if enable else app.context.clock.now()):
            raise _nobody(name)
        _note(tx, app, "user.enable" if enable else "user.disable", request.actor, user=name)

    await app.database.write(write)
    return {"enabled" if enable else "disabled": name}


async def list_users(app: App, _: ListUsers) -> list[Account]:
    """Returns every account, shut-out ones included."""
    return [
        Account(
            name=account.name, role=account.role,
            since=datetime.fromtimestamp(account.created_at, UTC).strftime("%Y-%m-%dT%H:%M:%SZ"),
            by=account.created_by, disabled=account.disabled_at is not None,
            organization=account.organization,
        )
        for account in await app.database.read(accounts.listed)
    ]  # fmt: skip


def _not_a_guest(tx: Transaction, name: str) -> None:
    """Raises Fatal MM-USER-OPENID: a password here would let in whom the organisation has shut out there."""
    account = accounts.by_name(tx, name)
    if account is not None and account.subject is not None:
        raise Fatal(
            "MM-USER-OPENID",
            f"{name} входит через поставщика OpenID, и роль даёт он: "
            "здесь можно только отключить. На день без "
            "поставщика заведите отдельное имя",
            f"{name} signs in through the OpenID provider, which gives the role: "
            "here you can only disable. For a day "
            "without the provider add a name of its own",
        )


def _note(tx: Transaction, app: App, act: str, actor: str, **about: str) -> None:
    journal.append(tx, app.context.writer, app.context.clock.now(), {"act": act, "actor": actor, **about}, [])


def _role(role: str) -> Role:
    if role not in tuple(Role):
        allowed = ", ".join(Role)
        raise Fatal(
            "MM-USER-ROLE", f"Нет такой роли: {role}; есть {allowed}", f"no role {role}; there are {allowed}"
        )
    return Role(role)


def _nobody(name: str) -> Fatal:
    return Fatal("MM-USER-NONE", f"Нет пользователя {name}", f"there is no user {name}")
