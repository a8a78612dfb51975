"""People who sign in to the console, and their sessions."""

from __future__ import annotations

import msgspec

from medmost.store.rows import insert, insert_once, rows_of
from medmost.store.transaction import Transaction


class Account(msgspec.Struct, frozen=True, kw_only=True):
    """`password` is an Argon2id hash in PHC form,
    empty where an OpenID provider lets this person in (`subject`).

    `disabled_at` is set where the account lets nobody in.
    `organization`: OID of the only one whose double entry a clerk sees; empty: all.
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


class Session(msgspec.Struct, frozen=True, kw_only=True):
    """A browser that is signed in; `digest` is SHA-256 of its cookie. Times are seconds since 1970.

    `proved_at`: when the person last showed who it is.
    """

    digest: bytes
    name: str
    csrf: str
    created_at: float
    seen_at: float
    proved_at: float | None = None


def add(tx: Transaction, account: Account) -> bool:
    """False where somebody has that name already."""
    return insert_once(tx, "account", **msgspec.structs.asdict(account))


def by_name(tx: Transaction, name: str) -> Account | None:
    return next(iter(rows_of(tx, Account, "account", "WHERE name = ?", (name,))), None)


def by_subject(tx: Transaction, subject: str) -> Account | None:
    """Whom an OpenID provider knows by this subject, whatever the name is now."""
    return next(iter(rows_of(tx, Account, "account", "WHERE subject = ?", (subject,))), None)


def listed(tx: Transaction) -> list[Account]:
    return rows_of(tx, Account, "account", "ORDER BY name")


def set_password(tx: Transaction, name: str, password: str) -> bool:
    """Ends every session of that name. False where there is no such account."""
    done = tx.execute("UPDATE account SET password = ? WHERE name = ?", (password, name)).rowcount == 1
    end_sessions(tx, name)
    return done


def set_role(tx: Transaction, name: str, role: str) -> bool:
    """From the next request on. False where there is no such account."""
    return tx.execute("UPDATE account SET role = ? WHERE name = ?", (role, name)).rowcount == 1


def set_second_factor(tx: Transaction, name: str, factor: bytes | None) -> bool:
    """False where there is no such account."""
    return tx.execute("UPDATE account SET second_factor = ? WHERE name = ?", (factor, name)).rowcount == 1


def use_second_factor(tx: Transaction, account: Account, after: bytes) -> bool:
    """Keeps the factor after a code; False where another sign-in has used one since `account` was read."""
    told = "UPDATE account SET second_factor = ? WHERE name = ? AND second_factor = ?"
    return tx.execute(told, (after, account.name, account.second_factor)).rowcount == 1


def disable(tx: Transaction, name: str, at: float | None) -> bool:
    """Lets nobody in under that name any more, or again with None; ends every session of it."""
    done = tx.execute("UPDATE account SET disabled_at = ? WHERE name = ?", (at, name)).rowcount == 1
    end_sessions(tx, name)
    return done


def begin_session(tx: Transaction, session: Session) -> None:
    insert(tx, "console_session", **msgspec.structs.asdict(session))


def session(tx: Transaction, digest: bytes) -> tuple[Session, Account] | None:
    """The session and whose it is; None where it has ended or its account lets nobody in."""
    found = next(iter(rows_of(tx, Session, "console_session", "WHERE digest = ?", (digest,))), None)
    if found is None:
        return None
    account = by_name(tx, found.name)
    return None if account is None or account.disabled_at is not None else (found, account)


def touch(tx: Transaction, digest: bytes, at: float) -> None:
    tx.execute("UPDATE console_session SET seen_at = ? WHERE digest = ?", (at, digest))


def prove(tx: Transaction, digest: bytes, at: float) -> None:
    tx.execute("UPDATE console_session SET proved_at = ? WHERE digest = ?", (at, digest))


def end_session(tx: Transaction, digest: bytes) -> None:
    tx.execute("DELETE FROM console_session WHERE digest = ?", (digest,))


def end_sessions(tx: Transaction, name: str, but: bytes = b"") -> None:
    """Ends all sessions of a name; `but`: the digest of one that goes on."""
    tx.execute("DELETE FROM console_session WHERE name = ? AND digest <> ?", (name, but))


def forget_sessions(tx: Transaction, created_before: float, seen_before: float) -> None:
    """Those that nobody can use any more."""
    tx.execute(
        "DELETE FROM console_session WHERE created_at < ? OR seen_at < ?", (created_before, seen_before)
    )
