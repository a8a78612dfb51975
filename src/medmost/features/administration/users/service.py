"""Handlers for the `user.*` operations. Every change to an account is recorded in the journal."""

import re
from datetime import UTC, datetime

from medmost.app import App
from medmost.auth import passwords, provider_accounts
from medmost.auth import store as accounts
from medmost.auth.roles import Role
from medmost.domain.errors import Fatal
from medmost.domain.values import normalize, parse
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
from medmost.operations.effects import Effect, Loss
from medmost.store.history import clinic_activity, journal
from medmost.store.records import pairs
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.translation import gettext as _

NAME = re.compile(r"[a-z][a-z0-9._-]{1,31}")
MAX_LOGIN_LENGTH = 256


def account_effect(
    tx: Transaction, app: App, request: SetRole | SetPassword | ResetSecondFactor | DisableUser
) -> Effect:
    """Return the part of an account that a request replaces. Only `SetRole` accepts an unknown user."""
    name = request.name
    account = accounts.by_name(tx, name)
    if isinstance(request, SetRole):
        return Effect((f"role {name} {account.role} {account.organization}" if account else "new account",))
    if account is None:
        raise _unknown_user(name)
    if isinstance(request, DisableUser):
        is_done = request.enable == (account.disabled_at is None)
        return Effect(() if is_done else (f"access {name} {account.disabled_at}",))
    if isinstance(request, SetPassword):
        _require_local_account(tx, name)
        secret = account.password
        loss = Loss("password", _("The current password stops working, and the user's sessions end."))
    elif account.second_factor is None and not request.from_cli:  # a command still ends the sessions
        return Effect()
    else:
        secret = repr(account.second_factor)
        text = _("The user's authenticator key, passkeys and recovery codes are deleted. The sessions end.")
        loss = Loss("second factor", text)
    return Effect((f"secret {name} {app.context.cipher.blind('account', secret).hex()}",), losses=(loss,))


async def add_user(app: App, request: AddUser) -> dict[str, str]:
    """Create an account. Raise `Fatal` for a duplicate or invalid name, unknown role or weak password."""
    name = request.name
    role = _parse_role(request.role)
    _require_clerk_for_clinic(role, request.organization)
    organization = request.organization.strip() or accounts.default_organization(role)
    if not NAME.fullmatch(name):
        raise Fatal(
            "MM-USER-NAME",
            _(
                "a name must start with a letter and have 2 to 32 characters: "
                "lowercase Latin letters, digits, dots, hyphens or underscores"
            ),
        )
    password = await passwords.check_strength(request.password, name)
    account = accounts.UserAccount(
        name=name,
        role=role,
        password=await passwords.hash_password(password),
        created_at=app.context.clock.now(),
        created_by=request.actor,
        organization="" if organization == ALL_ORGANIZATIONS else organization,
        snils=_encrypted_snils(app, name, role, request.snils),
    )

    def write(tx: Transaction) -> None:
        lock_exclusive(tx)  # two accounts may get the same SNILS at the same time
        if not accounts.add(tx, account):
            raise _name_taken(name)
        _require_unique_snils(tx, app, name)
        _write_journal_entry(tx, app, "user.add", request.actor, user=name, role=role.value)

    await app.database.write(write)
    return {"added": name, "role": role.value} | await _clinic_warning(app, account.organization)


async def set_password(app: App, request: SetPassword) -> dict[str, str]:
    """Set a password. Raise `Fatal` for a weak password, an unknown user or an OpenID user."""
    name = request.name
    password_hash = await passwords.hash_password(await passwords.check_strength(request.password, name))

    def write(tx: Transaction) -> None:
        request.confirm(account_effect(tx, app, request))
        accounts.set_password(tx, name, password_hash)
        _write_journal_entry(tx, app, "user.passwd", request.actor, user=name)

    await app.database.write(write)
    return {"changed": name}


async def reset_second_factor(app: App, request: ResetSecondFactor) -> dict[str, str]:
    """Remove a user's second factor. Raise `Fatal` (MM-USER-NONE) if the user does not exist.

    If the role requires a second factor, the user must set up a new one at the next sign-in.
    """

    def write(tx: Transaction) -> None:
        if not request.confirm(account_effect(tx, app, request)):
            return
        accounts.set_second_factor(tx, request.name, None)
        accounts.end_sessions(tx, request.name)
        _write_journal_entry(tx, app, "user.forget-code", request.actor, user=request.name)

    await app.database.write(write)
    return {"changed": request.name}


async def set_role(app: App, request: SetRole) -> dict[str, str]:
    """Set a user's role, SNILS and organization. An OpenID user's role must be the current one.

    With OpenID, a clerk's organization for an unknown user prepares the account for the first sign-in.
    """
    role = _parse_role(request.role)
    snils = _encrypted_snils(app, request.name, role, request.snils)
    _require_clerk_for_clinic(role, request.organization)
    organization = _parse_organization(request.organization)
    is_login = 0 < len(request.name.strip()) <= MAX_LOGIN_LENGTH and request.name.isprintable()

    def is_unchanged(account: accounts.UserAccount) -> bool:
        stored, entered = (_decrypted_snils(app, account.name, value) for value in (account.snils, snils))
        return account.role == role and organization in (None, account.organization) and stored == entered

    def write(tx: Transaction) -> tuple[str, accounts.UserAccount]:
        """Return the previous role and the saved account."""
        lock_exclusive(tx)  # two accounts may get the same SNILS at the same time
        account = accounts.by_name(tx, request.name)
        if account is not None and is_unchanged(account):
            request.confirm(Effect())
            return account.role, account
        if account is not None and request.is_new:
            raise _name_taken(account.name)
        request.confirm(account_effect(tx, app, request))
        if account is None and organization and is_login and app.config.openid.issuer:
            now = app.context.clock.now()
            account = provider_accounts.prepare(tx, request.name, role, by=request.actor, at=now)
        if account is None:
            raise _unknown_user(request.name)
        if account.role != role:
            _require_local_account(tx, account.name)
            _require_another_administrator(tx, account.name)
        accounts.set_role(tx, account, role, snils)
        _require_unique_snils(tx, app, account.name)
        details = {"user": account.name, "role": role.value}
        if organization is not None:
            accounts.set_organization(tx, account.name, organization)
        saved = accounts.by_name(tx, account.name) or account
        if organization is not None or (account.organization and not saved.organization):
            details["organization"] = saved.organization or ALL_ORGANIZATIONS
        _write_journal_entry(tx, app, "user.role", request.actor, **details)
        return account.role, saved

    previous_role, account = await app.database.write(write)
    login = provider_accounts.expected_login(account)
    result = {"changed": account.name, "role": role.value} | ({"expected_login": login} if login else {})
    if previous_role == Role.CLERK and role is not Role.CLERK:
        result[LIMIT_ENDED] = account.name
    is_unassigned = role is Role.CLERK and account.organization == accounts.NO_ORGANIZATION
    return result | await _clinic_warning(app, account.organization if is_unassigned else organization)


async def _clinic_warning(app: App, oid: str | None) -> dict[str, str]:
    """Report a missing clinic, or an unknown one. That is still saved, because its records may follow."""
    if not oid:
        return {}
    if oid == accounts.NO_ORGANIZATION:
        return {MISSING_ORGANIZATION: oid}

    def is_known(tx: Transaction) -> bool:
        key = app.context.cipher.blind("key organization", oid)
        is_in_directory = bool(pairs.ids_by_keys(tx, "organization", [key]))
        return is_in_directory or oid in clinic_activity.totals(tx, app.context.clock.now())

    return {} if await app.database.read(is_known) else {UNKNOWN_ORGANIZATION: oid}


async def disable_user(app: App, request: DisableUser) -> dict[str, str]:
    """Disable or enable an account. Raise `Fatal` (MM-USER-SELF) if users try to disable themselves."""
    name = request.name
    enable = request.enable
    if name == request.actor and not enable:
        raise Fatal("MM-USER-SELF", _("you cannot disable your own account"))

    def write(tx: Transaction) -> None:
        if not request.confirm(account_effect(tx, app, request)):
            return
        if not enable and not request.from_cli:  # a command must be able to lock out any account
            _require_another_administrator(tx, name)
        accounts.disable(tx, name, None if enable else app.context.clock.now())
        _require_unique_snils(tx, app, name)
        _write_journal_entry(tx, app, "user.enable" if enable else "user.disable", request.actor, user=name)

    await app.database.write(write)
    return {"enabled" if enable else "disabled": name}


async def list_users(app: App, _: ListUsers) -> list[Account]:
    """Return all accounts, including disabled ones."""
    return [
        Account(
            name=account.name,
            role=account.role,
            since=datetime.fromtimestamp(account.created_at, UTC).strftime("%Y-%m-%dT%H:%M:%SZ"),
            by=account.created_by,
            disabled=account.disabled_at is not None,
            locked=account.is_locked,
            organization=account.organization,
            snils=_decrypted_snils(app, account.name, account.snils),
            expected_login=provider_accounts.expected_login(account),
        )
        for account in await app.database.read(accounts.list_accounts)
    ]


def _encrypted_snils(app: App, name: str, role: Role, text: str) -> bytes | None:
    """Validate and encrypt a doctor's SNILS. Raise `Fatal` (MM-USER-SNILS) if it does not suit the role."""
    if role is not Role.DOCTOR:
        if text.strip():
            raise Fatal("MM-USER-SNILS", _("a SNILS can be set only for a doctor"))
        return None
    if not (snils := parse.snils(text)):
        raise Fatal("MM-USER-SNILS", _("a doctor's account requires a valid 11-digit SNILS"))
    return app.context.cipher.encrypt("account", name, None, snils.encode())


def _decrypted_snils(app: App, name: str, encrypted: bytes | None) -> str:
    return app.context.cipher.decrypt("account", name, None, encrypted).decode() if encrypted else ""


def _require_unique_snils(tx: Transaction, app: App, name: str) -> None:
    """Raise `Fatal` (MM-USER-SNILS) if this saved account and another are enabled and have the same SNILS."""
    account = accounts.by_name(tx, name)
    if account is None or account.snils is None or not account.is_active:
        return
    snils = _decrypted_snils(app, name, account.snils)
    for other in accounts.list_accounts(tx):
        if other.name != name and other.is_active and _decrypted_snils(app, other.name, other.snils) == snils:
            message = _("{name} already has this SNILS: check the number, or disable that account first")
            raise Fatal("MM-USER-SNILS", message.format(name=other.name))


def _require_clerk_for_clinic(role: Role, organization: str) -> None:
    if role is not Role.CLERK and organization.strip() not in ("", ALL_ORGANIZATIONS):
        message = _("only a clerk can be limited to a clinic: choose that role, or enter no clinic")
        raise Fatal("MM-USER-ORGANIZATION", message)


def _require_local_account(tx: Transaction, name: str) -> None:
    """Raise `Fatal` (MM-USER-OPENID) if an OpenID provider manages the account.

    A local password would let a user sign in after the organization disabled the user at the provider.
    """
    account = accounts.by_name(tx, name)
    if account is not None and account.subject is not None:
        raise Fatal(
            "MM-USER-OPENID",
            _(
                t"{name} signs in through the OpenID provider, which manages the password and the role. To "
                t"set an organization or a SNILS, specify the current role, {account.role}"
            ),
        )


def _require_another_administrator(tx: Transaction, name: str) -> None:
    """Raise `Fatal` (MM-USER-LAST) if this user is the only one who can manage accounts."""
    lock_exclusive(tx)  # two administrators may demote each other at the same time
    administrators = [
        account.name
        for account in accounts.list_accounts(tx)
        if account.role == Role.ADMIN
        and account.disabled_at is None
        and not provider_accounts.expected_login(account)
    ]
    if administrators == [name]:
        raise Fatal(
            "MM-USER-LAST", _(t"{name} is the only administrator: give this role to another user first")
        )


def _write_journal_entry(tx: Transaction, app: App, action: str, actor: str, **details: str) -> None:
    journal.append(
        tx, app.context.writer, app.context.clock.now(), {"act": action, "actor": actor, **details}, []
    )


def _parse_role(role: str) -> Role:
    if role not in tuple(Role):
        allowed = ", ".join(Role)
        raise Fatal("MM-USER-ROLE", _(t"unknown role {role}; allowed: {allowed}"))
    return Role(role)


def _parse_organization(text: str) -> str | None:
    """Return the OID to store, which is empty for all organizations, or None if `text` is blank."""
    text = text.strip()
    if not text:
        return None
    if text == ALL_ORGANIZATIONS:
        return ""
    if oid := normalize.oid(text):
        return oid
    raise Fatal("MM-USER-ORGANIZATION", _("expected an organization's OID, or `all` to lift the limit"))


def _name_taken(name: str) -> Fatal:
    return Fatal("MM-USER-TAKEN", _(t"the name {name} is taken"))


def _unknown_user(name: str) -> Fatal:
    return Fatal("MM-USER-NONE", _(t"user {name} does not exist"))
