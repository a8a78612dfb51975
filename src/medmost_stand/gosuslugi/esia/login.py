"""The user-facing ESIA pages: login, consent, logout and the list of granted consents.

The pages are the simulator's own design.
"""

import hmac
from typing import Any
from urllib.parse import urlsplit

from aiohttp import web

from medmost_stand.gosuslugi.esia.authorize import (
    BROWSER_COOKIE,
    SESSION_COOKIE,
    Authorization,
    Parts,
    redirect,
    redirect_with_error,
)
from medmost_stand.gosuslugi.esia.errors import EsiaError
from medmost_stand.gosuslugi.esia.grants import AuthorizationRequest, LoginSession
from medmost_stand.gosuslugi.esia.pages import style
from medmost_stand.gosuslugi.esia.permissions import Permission
from medmost_stand.gosuslugi.esia.persons import is_verified
from medmost_stand.gosuslugi.esia.scopes import PERSON_SCOPES
from medmost_stand.server.call import Call

CONSENTS = "/settings/third-party/agreements/acting"
PORTAL_COOKIE = "citizen"
"""The cookie of the portal's session, which ends if the ESIA session ends or is replaced."""
_MAX_LISTED_USERS = 8
_EXPIRED_MESSAGE = ("Запрос на вход устарел", "Вернитесь на сайт, с которого пришли, и войдите заново.")


class LoginHandlers:
    """Request handlers of the pages.

    A pending authorization request is identified by its random ID and the cookie of the browser that sent
    it.
    """

    def __init__(self, parts: Parts, authorization: Authorization) -> None:
        self._parts = parts
        self._authorization = authorization

    async def login_page(self, call: Call) -> web.Response:
        """Render the login form. Without an authorization request, login leads to the list of consents."""
        request_id = call.request.query.get("request", "")
        if request_id and self._pending_request(call, request_id) is None:
            return self._parts.pages.render_message(*_EXPIRED_MESSAGE, 400)
        return self._render_form(call, request_id)

    async def login(self, call: Call) -> web.Response:
        """Log in with a username and password, or as one of the users listed on the form."""
        form = await call.form()
        request_id = str(form.get("request", ""))
        auth_request = self._pending_request(call, request_id)
        if request_id and auth_request is None:
            return self._parts.pages.render_message(*_EXPIRED_MESSAGE, 400)
        person = self._authenticate(
            str(form.get("person", "")), str(form.get("login", "")), str(form.get("password", ""))
        )
        if person is None:
            return self._render_form(call, request_id, failed=True, login=str(form.get("login", "")))
        self._parts.state.reserve_patient(person)
        cookie = self._parts.grants.log_in(person["oid"])
        if auth_request is None:
            response = redirect(CONSENTS)
        else:
            response = self._authorization.proceed(
                request_id, auth_request, self._parts.grants.session(cookie)
            )
        response.set_cookie(SESSION_COOKIE, cookie, httponly=True, samesite="Lax", path="/")
        response.del_cookie(PORTAL_COOKIE, path="/")
        return response

    async def consent_page(self, call: Call) -> web.Response:
        """Render a description of the access that the client requests."""
        request_id = call.request.query.get("request", "")
        auth_request = self._pending_request(call, request_id)
        session = self._session(call)
        person = None if session is None else self._parts.person(session.oid)
        if auth_request is None or person is None:
            return self._parts.pages.render_message(*_EXPIRED_MESSAGE, 400)
        return self._parts.pages.render(
            "consent.html",
            request=request_id,
            system=self._client_name(auth_request.client),
            person=person,
            scopes=[PERSON_SCOPES[scope] for scope in auth_request.scopes],
            permissions=[_describe_permission(permission) for permission in auth_request.permissions],
        )

    async def consent(self, call: Call) -> web.Response:
        """Handle the user's decision. The client receives a code or the error ESIA-007004."""
        form = await call.form()
        request_id = str(form.get("request", ""))
        auth_request = self._pending_request(call, request_id)
        session = self._session(call)
        if auth_request is None or session is None:
            return self._parts.pages.render_message(*_EXPIRED_MESSAGE, 400)
        if form.get("answer") != "allow":
            self._parts.grants.remove_request(request_id)
            return redirect_with_error(auth_request, EsiaError("ESIA-007004"))
        self._parts.grants.consent(auth_request, session)
        await self._parts.state.system.storage.committed()
        return self._authorization.proceed(request_id, auth_request, session)

    async def logout(self, call: Call) -> web.Response:
        """Handle `GET /idp/ext/Logout`.

        End the sessions of ESIA and the portal, and redirect to `redirect_url` if it has the same origin as
        one of the client's registered URIs.
        """
        request = call.request
        self._parts.grants.log_out(request.cookies.get(SESSION_COOKIE, ""))
        system = self._parts.partners.by_mnemonic(request.query.get("client_id", ""))
        redirect_url = request.query.get("redirect_url", "")
        if system is not None and redirect_url and _has_registered_origin(redirect_url, system.redirects):
            response = redirect(redirect_url)
        else:
            response = self._parts.pages.render_message("Вы вышли", "Сеанс на Госуслугах завершён.")
        response.del_cookie(SESSION_COOKIE, path="/")
        response.del_cookie(PORTAL_COOKIE, path="/")
        return response

    async def consents_page(self, call: Call) -> web.Response:
        """Render the user's consents for each client."""
        session = self._session(call)
        if session is None:
            return redirect("/idp/login")
        consents = [
            {
                "client": grant.client,
                "system": self._client_name(grant.client),
                "scopes": [PERSON_SCOPES[scope] for scope in grant.scopes],
            }
            for grant in self._parts.grants.consents_of(session.oid)
        ]
        return self._parts.pages.render("consents.html", consents=consents, csrf_token=_csrf_token(call))

    async def withdraw(self, call: Call) -> web.Response:
        """Withdraw a consent, which also revokes the client's refresh tokens for this user."""
        form = await call.form()
        session = self._session(call)
        if session is None or not hmac.compare_digest(
            str(form.get("mark", "")).encode(), _csrf_token(call).encode()
        ):
            return redirect("/idp/login")
        self._parts.grants.withdraw(str(form.get("client", "")), session.oid)
        await self._parts.state.system.storage.committed()
        return redirect(CONSENTS)

    async def style(self, _: Call) -> web.Response:
        """Return the stylesheet."""
        return web.Response(text=style(), content_type="text/css", headers={"Cache-Control": "max-age=3600"})

    def _pending_request(self, call: Call, request_id: str) -> AuthorizationRequest | None:
        return self._parts.grants.get_request(request_id, call.request.cookies.get(BROWSER_COOKIE, ""))

    def _session(self, call: Call) -> LoginSession | None:
        return self._parts.grants.session(call.request.cookies.get(SESSION_COOKIE, ""))

    def _client_name(self, client: str) -> str:
        system = self._parts.partners.by_mnemonic(client)
        return client if system is None else system.name

    def _render_form(
        self, call: Call, request_id: str, *, failed: bool = False, login: str = ""
    ) -> web.Response:
        auth_request = self._pending_request(call, request_id)
        citizens = self._parts.state.population.citizens
        today = self._parts.state.clock.now().date()
        accounts = [citizen for citizen in citizens if is_verified(citizen, today)][: _MAX_LISTED_USERS - 1]
        accounts += [citizen for citizen in citizens if not citizen["trusted"]][
            : _MAX_LISTED_USERS - len(accounts)
        ]
        system = "" if auth_request is None else self._client_name(auth_request.client)
        status = 401 if failed else 200
        return self._parts.pages.render(
            "login.html",
            status,
            request=request_id,
            system=system,
            failed=failed,
            login=login,
            accounts=accounts,
        )

    def _authenticate(self, selected_login: str, login: str, password: str) -> dict[str, Any] | None:
        population = self._parts.state.population
        if selected_login:
            return population.by_login(selected_login)
        for person in population.accounts():
            matches = _matches_login(person, login.strip())
            if matches and hmac.compare_digest(person["password"].encode(), password.encode()):
                # A child can share a parent's phone and email, so the password identifies the account.
                return person
        return None


def _matches_login(person: dict[str, Any], login: str) -> bool:
    if not login:
        return False
    digits = _digits(login)
    numbers = (_digits(person["phone"] or ""), _digits(person["snils"] or ""))
    return login in (person["login"], person["email"]) or bool(digits and digits in numbers)


def _digits(text: str) -> str:
    """Return the 11 digits of a phone number or SNILS, or "" if the text is neither.

    The leading 8 of a phone number written as `8(…` is replaced with 7.
    """
    digits = "".join(char for char in text if char.isdigit())
    if any(char.isalpha() for char in text) or len(digits) != 11:
        return ""
    return "7" + digits[1:] if digits[0] == "8" and text.strip()[:2] == "8(" else digits


def _has_registered_origin(url: str, registered: tuple[str, ...]) -> bool:
    target = urlsplit(url)
    return any((target.scheme, target.netloc) == urlsplit(uri)[:2] for uri in registered)


def _describe_permission(permission: Permission) -> dict[str, object]:
    days = permission.minutes // 1440
    return {
        "title": permission.title,
        "responsible": permission.responsible,
        "term": f"{days} дн." if days else f"{permission.minutes} мин.",
        "scopes": [PERSON_SCOPES[scope] for scope in permission.scopes],
    }


def _csrf_token(call: Call) -> str:
    """Return the session's CSRF token, which prevents other sites from submitting the user's forms."""
    cookie = call.request.cookies.get(SESSION_COOKIE, "")
    return hmac.new(cookie.encode(), b"consents", "sha256").hexdigest()
