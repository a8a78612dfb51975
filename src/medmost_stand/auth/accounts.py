"""Test accounts, and HTTP Basic authentication for the registration endpoints."""

import binascii
import hmac
from collections.abc import Callable
from dataclasses import dataclass

from aiohttp import BasicAuth, web

from medmost_stand.data.rejection import RejectionReason, RequestRejected


@dataclass(frozen=True, slots=True)
class SimulatorAccount:
    """A test account. `role` determines which pages it can access."""

    login: str
    password: str
    name: str
    role: str


STAFF = (
    SimulatorAccount("registrar", "Demo-1", "Регистратор поликлиники", "clerk"),
    SimulatorAccount("integrator", "Demo-1", "Администратор интеграции", "integrator"),
)
"""Accounts for the EMIAS staff pages. The password is public because all data is synthetic."""


def find_staff_account(login: str) -> SimulatorAccount | None:
    """Return the EMIAS staff account with this login, or None if it does not exist."""
    return next((account for account in STAFF if account.login == login), None)


def basic(request: web.Request, find: Callable[[str], SimulatorAccount | None], role: str) -> str:
    """Authenticate a request by its `Authorization: Basic` header and return the login.

    Raises:
        RequestRejected: With status 401 if the credentials are invalid, or 403 if the account has another
        role.
    """
    try:
        credentials = BasicAuth.decode(request.headers.get("Authorization", ""), "utf-8")
    except ValueError, binascii.Error:
        raise _authentication_error("нужен заголовок Authorization: Basic с логином и паролем") from None
    account = find(credentials.login)
    if account is None or not hmac.compare_digest(account.password.encode(), credentials.password.encode()):
        raise _authentication_error("неверный логин или пароль")
    if account.role != role:
        raise RequestRejected(
            RejectionReason.NOT_ALLOWED, "Этой учётной записи регистрация систем не разрешена"
        )
    return account.login


def _authentication_error(reason: str) -> RequestRejected:
    headers = {"WWW-Authenticate": 'Basic realm="registration", charset="UTF-8"'}
    return RequestRejected(RejectionReason.CREDENTIALS_WRONG, f"Вход не выполнен: {reason}", headers=headers)
