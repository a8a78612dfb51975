"""Pages for signing in and out, with a password, a passkey or the organization's OpenID provider."""

import math
from typing import Any, Final
from urllib.parse import urlencode

from litestar import Response, get, post
from litestar.datastructures import Cookie
from litestar.exceptions import NotFoundException
from litestar.response import Redirect

from medmost.auth.oidc import ATTEMPT_TTL_SECONDS, Provider
from medmost.auth.roles import OPEN, OWN, SignedInUser
from medmost.auth.sessions import MAX_SESSION_SECONDS
from medmost.domain.errors import Fatal, MedmostError, Refused
from medmost.i18n.labels import Label
from medmost.translation import gettext as _
from medmost.web.cookies import LOGOUT_MEMORY_SECONDS, BrowserCookie
from medmost.web.guards import (
    WebRequest,
    client_address,
    optional_user,
    page_language,
    safe_redirect_target,
    same_origin,
)
from medmost.web.menu import start_page
from medmost.web.params import Ports
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import page, render_screen

_WRONG_CREDENTIALS: Final = Label(
    "Incorrect name, password or authenticator code. Each code works only once."
)
_CLEAR_SITE_DATA: Final = {"clear-site-data": '"cache", "storage"'}
"""A header that makes the browser clear its cached pages and storage."""
_ATTEMPT: Final = BrowserCookie("medmost_openid", int(ATTEMPT_TTL_SECONDS))
"""The cookie that tracks an OpenID sign-in in progress."""
_USES_PROVIDER: Final = BrowserCookie("medmost_provider", LOGOUT_MEMORY_SECONDS)
"""The cookie of a browser that may have a session at the provider."""
_LOGGED_OUT_AT: Final = BrowserCookie("medmost_logout", LOGOUT_MEMORY_SECONDS)


def _render_form(
    request: WebRequest,
    ports: ConsolePorts,
    next_url: str,
    *,
    name: str = "",
    error_message: str = "",
    status_code: int = 200,
    offers_sign_out: bool = False,
) -> Response[str]:
    return page(
        "sign_in.html",
        page_language(request),
        status_code=status_code,
        next_url=next_url,
        error=error_message,
        name=name,
        support=ports.support,
        offers_sign_out=offers_sign_out,
        has_provider=ports.provider is not None,
        has_passkeys=ports.auth.passkeys.is_supported,
    )


@get("/sign-in", include_in_schema=False, opt=OPEN)
async def sign_in_page(request: WebRequest, ports: Ports) -> Response[str]:
    return _render_form(request, ports, safe_redirect_target(request.query_params.get("next", "/")))


@get("/sign-in/passkey", include_in_schema=False, opt=OPEN)
async def passkey_options(ports: Ports) -> dict[str, Any]:
    """Return the WebAuthn options for signing in with a passkey."""
    return ports.auth.passkeys.authentication_options()


@post("/sign-in", include_in_schema=False, opt=OPEN | {"form": True}, status_code=200)
async def sign_in(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    """Sign the user in. An unknown name and a wrong password produce the same 401 response."""
    form = await request.form()
    name = str(form.get("name", "")).strip().lower()
    next_url = safe_redirect_target(str(form.get("next", "/")))
    error_message = _WRONG_CREDENTIALS.text(page_language(request))
    status = 401
    try:
        password = str(form.get("password", ""))
        second_factor_code = str(form.get("code", ""))
        token = await ports.auth.sign_in(name, password, client_address(request), second_factor_code)
    except (Fatal, Refused) as error:
        token = None
        error_message = error.en if page_language(request) == "en" else error.ru
        status = 403 if isinstance(error, Refused) else 429
    if token is None:
        return _render_form(
            request, ports, next_url, name=name, error_message=error_message, status_code=status
        )
    if (previous_user := await _current_user(request, ports)) is not None:
        await ports.auth.sign_out(previous_user)
    destination = await _destination(ports, token, next_url)
    return Redirect(destination, status_code=303, cookies=[session_cookie(ports, token)])


async def _destination(ports: ConsolePorts, token: str, requested: str) -> str:
    """Return the requested page or, if the user only opened the console, the start page of their role."""
    user = await ports.auth.authenticate(token) if requested == "/" else None
    return requested if user is None else start_page(user, (await ports.conditions()).unused_pages)


def session_cookie(ports: ConsolePorts, token: str) -> Cookie:
    """Return the session cookie. An empty token deletes the cookie."""
    return Cookie(
        ports.auth.cookie,
        value=token,
        path="/",
        httponly=True,
        secure=ports.auth.secure,
        samesite="lax",
        max_age=int(MAX_SESSION_SECONDS) if token else 0,
    )


@get("/sign-in/session", include_in_schema=False, opt=OWN | {"automatic": True})
async def session(request: WebRequest) -> dict[str, Any]:
    """Return the current user and CSRF token, for an open page whose original session has expired."""
    user = optional_user(request)
    assert user is not None, "the guard rejects anonymous requests"
    return {"name": user.name, "csrf": user.csrf, "fresh": user.fresh}


@post("/sign-out", include_in_schema=False, opt=OWN)
async def sign_out(request: WebRequest, ports: Ports) -> Response[Any]:
    user = optional_user(request)
    if user is not None:
        await ports.auth.sign_out(user)
    response = await _leave_provider(request, ports)
    response.set_cookie(session_cookie(ports, ""))
    response.headers.update(_CLEAR_SITE_DATA)
    return response


@get("/sign-in/openid/leave", include_in_schema=False, opt=OPEN)
async def leave_provider(request: WebRequest, ports: Ports) -> Response[Any]:
    """Sign out at the provider, if the console's session has expired or the sign-in was rejected."""
    if not same_origin(request) or await _current_user(request, ports) is not None:
        return Redirect("/sign-in", status_code=303)
    return await _leave_provider(request, ports)


async def _leave_provider(request: WebRequest, ports: ConsolePorts) -> Response[Any]:
    """Send the browser to the provider's logout if it has signed in there, or else to the sign-in page.

    The page refreshes to that URL, because the content security policy does not let a form redirect to it.
    """
    if ports.provider is None or not _USES_PROVIDER.read(request):
        return Redirect("/sign-in", status_code=303)
    logout_url, now = await ports.provider.logout()
    response = page("signed_out.html", page_language(request), logout_url=logout_url)
    response.set_cookie(_USES_PROVIDER.set(request, ""))
    response.set_cookie(_LOGGED_OUT_AT.set(request, str(math.ceil(now))))
    return response


# ---------------------------------------------------------------- reauthentication
@get("/sign-in/again", include_in_schema=False, opt=OWN)
async def reauthenticate_page(request: WebRequest, ports: Ports) -> Response[str]:
    next_url = safe_redirect_target(request.query_params.get("next", "/"))
    return render_screen(
        request, "reauthenticate.html", next_url=next_url, error="", has_provider=ports.provider is not None
    )


@post("/sign-in/again", include_in_schema=False, opt=OWN, status_code=200)
async def reauthenticate(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    """Reauthenticate before a sensitive action, so that an unattended session is not sufficient."""
    form = await request.form()
    user = optional_user(request)
    next_url = safe_redirect_target(str(form.get("next", "/")))
    assert user is not None, "the guard rejects anonymous requests"
    password = str(form.get("password", ""))
    second_factor_code = str(form.get("code", ""))
    if await ports.auth.reauthenticate(user, password, client_address(request), second_factor_code):
        return Redirect(next_url, status_code=303)
    return render_screen(
        request,
        "reauthenticate.html",
        status_code=400,
        next_url=next_url,
        error=_WRONG_CREDENTIALS.text(page_language(request)),
        has_provider=ports.provider is not None,
    )


# ---------------------------------------------------------------- OpenID
@get("/sign-in/openid", include_in_schema=False, opt=OPEN)
async def openid(request: WebRequest, ports: Ports) -> Redirect:
    """Redirect to the provider, and store the state of the sign-in in a cookie.

    A cross-site request cannot start a sign-in.
    """
    provider = _provider(ports)
    user = await _current_user(request, ports)
    next_url = safe_redirect_target(request.query_params.get("next", "/"))
    if not same_origin(request):
        return Redirect(f"/sign-in?{urlencode({'next': next_url})}", status_code=303)
    cookie, authorization_url = await provider.start_login(
        next_url, again=user is not None, logged_out_at=_LOGGED_OUT_AT.read_time(request)
    )
    return Redirect(
        authorization_url,
        status_code=303,
        cookies=[_ATTEMPT.set(request, cookie), _USES_PROVIDER.set(request, "1")],
    )


@get("/sign-in/openid/return", include_in_schema=False, opt=OPEN)
async def openid_return(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    """Handle the provider's callback. Sign the user in, or display the reason for the rejection."""
    provider = _provider(ports)
    query = request.query_params
    expired_cookie = _ATTEMPT.set(request, "")
    try:
        attempt = provider.read_attempt(_ATTEMPT.read(request), query.get("state", ""))
        if not query.get("code"):
            raise Refused("MM-OPENID-DECLINED", _("the sign-in was canceled"))
        identity = await provider.fetch_user(attempt, query["code"])
        user = await _current_user(request, ports) if attempt.again else None
        if user is not None:
            if not await ports.auth.reauthenticate_with_provider(user, identity):
                raise Refused("MM-OPENID-PROOF", _("the provider did not confirm your identity"))
            return Redirect(attempt.back, status_code=303, cookies=[expired_cookie])
        token = await ports.auth.sign_in_with_provider(identity)
    except MedmostError as error:
        error_message = error.en if page_language(request) == "en" else error.ru
        return _render_form(
            request,
            ports,
            "/",
            error_message=error_message,
            status_code=403 if isinstance(error, Refused) else 503,
            offers_sign_out=await _current_user(request, ports) is None,
        )
    destination = await _destination(ports, token, attempt.back)
    cookies = [expired_cookie, session_cookie(ports, token), _LOGGED_OUT_AT.set(request, "")]
    return Redirect(destination, status_code=303, cookies=cookies)


def _provider(ports: ConsolePorts) -> Provider:
    if ports.provider is None:
        raise NotFoundException
    return ports.provider


async def _current_user(request: WebRequest, ports: ConsolePorts) -> SignedInUser | None:
    token = request.cookies.get(ports.auth.cookie)
    return await ports.auth.authenticate(token) if token else None
