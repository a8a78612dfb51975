"""The `medmost user` commands, which manage console accounts."""

import sys
from pathlib import Path
from typing import Annotated

import typer

from medmost.auth.roles import Role
from medmost.auth.store import NO_ORGANIZATION
from medmost.features.administration.users.schemas import (
    ALL_ORGANIZATIONS,
    LIMIT_ENDED,
    MISSING_ORGANIZATION,
    UNKNOWN_ORGANIZATION,
    Account,
    AddUser,
    DisableUser,
    ListUsers,
    ResetSecondFactor,
    SetPassword,
    SetRole,
)
from medmost.i18n.choices import ROLE_LABELS
from medmost.terminal.execute import finish, perform, run_and_confirm, run_and_print
from medmost.terminal.formatting import at, table
from medmost.terminal.options import Config, Json
from medmost.terminal.output import err, lang, localized, out
from medmost.terminal.results import print_confirmation
from medmost.translation import gettext as _

app = typer.Typer()

NameArgument = Annotated[str, typer.Argument(help="user name")]
SnilsOption = Annotated[
    str, typer.Option("--snils", help="a doctor's SNILS; the doctor sees only their own documents")
]
OrganizationOption = Annotated[
    str,
    typer.Option("--organization", help="OID of the clinic whose lists a clerk can see, or all"),
]
RoleOption = Annotated[
    str | None,
    typer.Option(
        "--role",
        help="admin (users and stages), doctor (signs), operator (tasks), senior (also approves), "
        "link-officer (consents), clerk (double entry), security and auditor (the journal), viewer (reads)",
    ),
]


@app.command("add")
def add(
    *,
    name: NameArgument,
    role: RoleOption = None,
    config: Config = None,
    json: Json = False,
    organization: OrganizationOption = "",
    snils: SnilsOption = "",
) -> None:
    """Create a user.

    The password is prompted for in a terminal, or read from the first line of standard input.
    """
    role = role or _prompt_role(name)
    request = AddUser(name=name, role=role, password=_read_password(), organization=organization, snils=snils)
    _save_user(config, request, json)


@app.command("passwd")
def passwd(name: NameArgument, config: Config = None, json: Json = False) -> None:
    """Change a user's password and end their sessions."""
    run_and_confirm(config, SetPassword(name=name, password=_read_password()), json)


@app.command("forget-code")
def forget_code(name: NameArgument, config: Config = None, json: Json = False) -> None:
    """Reset the second factor of a user who has lost their phone, and end their sessions."""
    run_and_confirm(config, ResetSecondFactor(name=name), json)


@app.command("role")
def role_(
    *,
    name: NameArgument,
    role: Annotated[str, typer.Argument(help="new role, such as operator")],
    config: Config = None,
    json: Json = False,
    snils: SnilsOption = "",
    organization: OrganizationOption = "",
) -> None:
    """Change a user's role, organization or SNILS, effective from their next request."""
    _save_user(config, SetRole(name=name, role=role, snils=snils, organization=organization), json)


@app.command("disable")
def disable(
    name: NameArgument,
    config: Config = None,
    json: Json = False,
    enable: Annotated[bool, typer.Option("--enable", help="enable the account again")] = False,
) -> None:
    """Disable an account."""
    run_and_confirm(config, DisableUser(name=name, enable=enable), json)


@app.command("list")
def list_(config: Config = None, json: Json = False) -> None:
    """List users and their roles."""
    run_and_print(config, ListUsers(), json, print_users)


def _save_user(config: Path | None, request: AddUser | SetRole, json: bool) -> None:
    """Save an account, and explain on stderr what its clinic limits and from when."""
    exit_code, result = perform(config, request)
    if LIMIT_ENDED in result:
        err.print(_("The user is no longer a clerk, and now sees all clinics."), style="yellow")
    if request.role == Role.CLERK and request.organization.strip() not in ("", ALL_ORGANIZATIONS):
        message = _("The clinic limits lists and figures. A search still finds the patients of all clinics.")
        err.print(message)
    if MISSING_ORGANIZATION in result:
        message = _(
            "The clerk sees no patients until you assign a clinic, or all: "
            "medmost user role {name} clerk --organization OID"
        )
        err.print(message.format(name=request.name), style="yellow")
    if UNKNOWN_ORGANIZATION in result:
        message = _(
            "The user is saved, but no known clinic has this OID, so the user sees no bookings to enter. "
            "Check the OID in the list of clinics."
        )
        err.print(message, style="yellow")
    if login := result.get("expected_login"):
        message = _(
            "The clinic will apply when {login} first signs in through OpenID. "
            "If this user has signed in before, use the name from `medmost user list` instead."
        )
        err.print(message.format(login=login), style="yellow")
    finish((exit_code, result), json, at_terminal=print_confirmation)


def _prompt_role(name: str) -> str:
    """Prompt for a role. Without a terminal, use `viewer` and explain on stderr how to change it."""
    if sys.stdin.isatty():
        return str(typer.prompt(f"{localized(_('Role'))} ({', '.join(Role)})", default=Role.VIEWER.value))
    err.print(
        _(t"No role specified: {name} is read-only (viewer). To change it: medmost user role {name} ROLE")
    )
    return Role.VIEWER.value


def _read_password() -> str:
    if not sys.stdin.isatty():
        return sys.stdin.readline().removeprefix("\ufeff").rstrip("\r\n")
    while True:  # Typer's `confirmation_prompt` reports a mismatch only in English
        password = str(typer.prompt(localized(_("Password")), hide_input=True))
        if password == typer.prompt(localized(_("Repeat the password")), hide_input=True):
            return password
        err.print(_("The passwords do not match. Try again."))


def print_users(rows: list[Account]) -> None:
    """Print the accounts and their roles as a table."""
    if not rows:
        out.print(_("There are no users: medmost user add NAME --role admin"))
        return
    users_table = table(_("name"), _("role"), _("added"), _("by"), "")
    for user in rows:
        status = localized(_("disabled")) if user.disabled else ""
        if user.expected_login and not user.disabled:
            status = localized(_(t"awaits the first OpenID sign-in of {user.expected_login}"))
        if user.locked and not user.disabled:
            status = localized(_("locked: set the role clerk, or confirm with --organization all"))
        role = f"{ROLE_LABELS[lang()].get(user.role, user.role)} ({user.role})"
        if user.organization == NO_ORGANIZATION:
            role += ", " + localized(_("no clinic is assigned"))
        elif user.organization:
            role += ", " + localized(_(t"double entry: {user.organization}"))
        if user.snils:
            role += ", " + localized(_(t"SNILS {user.snils}"))
        users_table.add_row(user.name, role, at(user.since), user.by, status)
    out.print(users_table)
