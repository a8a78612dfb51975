"""Database access for console accounts and sessions."""

from typing import Final

import msgspec

from medmost.auth.roles import Role
from medmost.store.rows import insert, insert_once, select_rows
from medmost.store.transaction import Transaction

NO_ORGANIZATION: Final = "none"
"""The organization of a clerk who has not been assigned one. No record has this OID."""


class UserAccount(msgspec.Struct, frozen=True, kw_only=True):
    """A console account.

    Attributes:
        password: An Argon2id hash in PHC format, or empty if the user signs in through an OpenID provider.
        disabled_at: When the account was disabled, or None if it is enabled.
        subject: The user's identifier at the OpenID provider.
        organization: OID of the only clinic whose lists and figures a clerk can view. Empty means all.
    """

    name: str
    role: str
    password: str
    created_at: float
    created_by: str
    disabled_at: float | None = None
    subject: str | None = None
    organization: str = ""
    second_factor: bytes | None = None  # encrypted
    snils: bytes | None = None  # of a doctor; encrypted

    @property
    def is_locked(self) -> bool:
        """Whether an earlier release has stored a clinic for a role that cannot be limited to one."""
        return bool(self.organization) and self.role != Role.CLERK

    @property
    def is_active(self) -> bool:
        """Whether the account can have a session."""
        return self.disabled_at is None and not self.is_locked


class UserSession(msgspec.Struct, frozen=True, kw_only=True):
    """A signed-in browser session. Times are Unix timestamps.

    Attributes:
        digest: SHA-256 of the session token.
        proved_at: When the user last authenticated.
    """

    digest: bytes
    name: str
    csrf: str
    created_at: float
    seen_at: float
    proved_at: float | None = None


def default_organization(role: str) -> str:
    """Return the limit of a user who gets this role without an organization."""
    return NO_ORGANIZATION if role == Role.CLERK else ""


def add(tx: Transaction, account: UserAccount) -> bool:
    """Insert an account. Return False if the name already exists."""
    return insert_once(tx, "account", **msgspec.structs.asdict(account))


def by_name(tx: Transaction, name: str) -> UserAccount | None:
    return next(iter(select_rows(tx, UserAccount, "account", "WHERE name = ?", (name,))), None)


def by_subject(tx: Transaction, subject: str) -> UserAccount | None:
    """Return the account with this OpenID subject, regardless of its current name."""
    return next(iter(select_rows(tx, UserAccount, "account", "WHERE subject = ?", (subject,))), None)


def list_accounts(tx: Transaction) -> list[UserAccount]:
    return select_rows(tx, UserAccount, "account", "ORDER BY name")


def set_password(tx: Transaction, name: str, password: str) -> None:
    """Store a password hash and end the account's sessions."""
    tx.execute("UPDATE account SET password = ? WHERE name = ?", (password, name))
    end_sessions(tx, name)


def set_role(tx: Transaction, account: UserAccount, role: str, snils: bytes | None = None) -> None:
    """Change the role, effective from the next request.

    A clerk's limit ends with the role. A locked account keeps its clinic as a clerk, and stays locked in any
    other role that can see the clinics' records or reports.
    """
    tx.execute("UPDATE account SET role = ?, snils = ? WHERE name = ?", (role, snils, account.name))
    keeps_clinic = account.is_locked and role not in (Role.ADMIN, Role.DOCTOR)
    if role != account.role and not keeps_clinic:
        set_organization(tx, account.name, default_organization(role))


def set_organization(tx: Transaction, name: str, organization: str) -> None:
    """Limit a clerk to one organization from its next request. An empty OID lifts the limit."""
    tx.execute("UPDATE account SET organization = ? WHERE name = ?", (organization, name))


def set_subject(tx: Transaction, name: str, subject: str) -> None:
    tx.execute("UPDATE account SET subject = ? WHERE name = ?", (subject, name))


def set_second_factor(tx: Transaction, name: str, factor: bytes | None) -> None:
    """Store or clear the encrypted second factor."""
    tx.execute("UPDATE account SET second_factor = ? WHERE name = ?", (factor, name))


def use_second_factor(tx: Transaction, account: UserAccount, updated_factor: bytes) -> bool:
    """Store the updated second factor after a code was used.

    This is a compare-and-swap. Return False if the factor has changed since `account` was read, for example
    because a concurrent sign-in used a code.
    """
    query = "UPDATE account SET second_factor = ? WHERE name = ? AND second_factor = ?"
    return tx.execute(query, (updated_factor, account.name, account.second_factor)).rowcount == 1


def disable(tx: Transaction, name: str, at: float | None) -> None:
    """Disable an account, or enable it if `at` is None, and end all of its sessions."""
    tx.execute("UPDATE account SET disabled_at = ? WHERE name = ?", (at, name))
    end_sessions(tx, name)


def create_session(tx: Transaction, session: UserSession) -> None:
    insert(tx, "console_session", **msgspec.structs.asdict(session))


def session(tx: Transaction, digest: bytes) -> tuple[UserSession, UserAccount] | None:
    """Return a session and its account, or None if either is missing or the account is not active."""
    stored = next(iter(select_rows(tx, UserSession, "console_session", "WHERE digest = ?", (digest,))), None)
    if stored is None:
        return None
    account = by_name(tx, stored.name)
    return (stored, account) if account is not None and account.is_active else None


def touch(tx: Transaction, digest: bytes, at: float) -> None:
    tx.execute("UPDATE console_session SET seen_at = ? WHERE digest = ?", (at, digest))


def mark_reauthenticated(tx: Transaction, digest: bytes, at: float) -> None:
    tx.execute("UPDATE console_session SET proved_at = ? WHERE digest = ?", (at, digest))


def end_session(tx: Transaction, digest: bytes) -> None:
    tx.execute("DELETE FROM console_session WHERE digest = ?", (digest,))


def end_sessions(tx: Transaction, name: str, but: bytes = b"") -> None:
    """End all sessions of an account, except the session whose digest is `but`."""
    tx.execute("DELETE FROM console_session WHERE name = ? AND digest <> ?", (name, but))


def delete_expired_sessions(tx: Transaction, created_before: float, idle_before: float) -> None:
    """Delete expired sessions."""
    tx.execute(
        "DELETE FROM console_session WHERE created_at < ? OR seen_at < ?", (created_before, idle_before)
    )
