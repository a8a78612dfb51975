"""Create the accounts of OpenID users, at their first sign-in or in advance.

An account that is prepared in advance has a placeholder in place of the provider's subject. It is matched by
the login name, which is not a secure identifier, so it never grants a role or all organizations.
"""

import re
from collections.abc import Iterator
from functools import partial
from typing import Final

from medmost.auth import store as accounts
from medmost.auth.store import UserAccount
from medmost.store.transaction import Transaction

MAX_NAME_SUFFIX: Final = 10_000
_PLACEHOLDER_PREFIX: Final = "expected "
"""A real subject starts with the issuer's URL."""


def create(tx: Transaction, login: str, role: str, *, subject: str, by: str, at: float) -> UserAccount:
    """Create an account without a password, under the first free name that resembles `login`."""
    account = partial(
        UserAccount,
        role=role,
        password="",
        created_at=at,
        created_by=by,
        subject=subject,
        organization=accounts.default_organization(role),
    )
    candidates = (account(name=name) for name in _candidate_names(login))
    return next(candidate for candidate in candidates if accounts.add(tx, candidate))


def prepare(tx: Transaction, login: str, role: str, *, by: str, at: float) -> UserAccount:
    """Return the account that awaits the first sign-in of `login`, and create it if there is none."""
    subject = _PLACEHOLDER_PREFIX + login.strip().casefold()
    return accounts.by_subject(tx, subject) or create(tx, login, role, subject=subject, by=by, at=at)


def expected_login(account: UserAccount) -> str:
    """Return the login name whose first sign-in an account awaits, or an empty string."""
    subject = account.subject or ""
    return subject.removeprefix(_PLACEHOLDER_PREFIX) if subject.startswith(_PLACEHOLDER_PREFIX) else ""


def claim(tx: Transaction, login: str, subject: str) -> UserAccount | None:
    """Bind the account that was prepared for `login` to a subject. One of the names may omit the domain."""
    login = login.strip().casefold()
    prepared = {name: account for account in accounts.list_accounts(tx) if (name := expected_login(account))}
    with_domain = [name for name in prepared if name.partition("@")[0] == login]
    for name in (login, login.partition("@")[0], *with_domain):
        if name in prepared:
            accounts.set_subject(tx, prepared[name].name, subject)
            return accounts.by_subject(tx, subject)
    return None


def _candidate_names(preferred: str) -> Iterator[str]:
    """Yield a valid account name derived from `preferred`, then numbered variants to try if it is taken."""
    base = (
        re.sub(r"[^a-z0-9._-]+", "-", preferred.lower().partition("@")[0]).strip("-._0123456789")[:24]
        or "person"
    )
    yield base
    yield from (f"{base}.{number}" for number in range(2, MAX_NAME_SUFFIX))
