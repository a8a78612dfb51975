"""Before any handler: who asks, may he, and did the act come from one of our own pages."""

from __future__ import annotations

import hmac
from typing import Any, Final
from urllib.parse import urlsplit

import structlog
from litestar import Request
from litestar.connection import ASGIConnection
from litestar.exceptions import NotAuthorizedException, PermissionDeniedException
from litestar.handlers import BaseRouteHandler

from medmost.auth.roles import Right, SignedInUser
from medmost.auth.sessions import Auth
from medmost.auth.view_limits import CARDS
from medmost.domain.errors import Fatal
from medmost.i18n.names import Lang

log = structlog.get_logger("medmost.console")
SAFE: Final = ("GET", "HEAD", "OPTIONS")
CSRF_FIELD, CSRF_HEADER = "_csrf", "x-csrf-token"
Asked = Request[Any, Any, Any]


def language_cookie(secure: bool) -> str:
    """Returns the cookie's name; browsers take the prefix by https only."""
    return "__Host-lang" if secure else "lang"


def page_language(request: Asked) -> Lang:
    """`?lang=`, else what was chosen last; a browser's own language says little about a Moscow operator."""
    wish = request.query_params.get("lang") or request.cookies.get(
        language_cookie(request.app.state.gate.secure)
    )
    return "en" if wish == "en" else "ru"


def signed_in(request: Asked) -> SignedInUser | None:
    """Who asks; None on pages that are open to everybody."""
    found = request.scope.get("user")
    return found if isinstance(found, SignedInUser) else None


def address_of(request: Asked) -> str:
    """Where somebody sits.

    By https there is a proxy in front, which writes that at the end of `X-Forwarded-For`.
    """
    forwarded = request.headers.get("x-forwarded-for", "") if request.app.state.gate.secure else ""
    return forwarded.rpartition(",")[2].strip() or (request.client.host if request.client else "")


async def guard(connection: ASGIConnection[Any, Any, Any, Any], handler: BaseRouteHandler) -> None:
    """A route says in `opt` which right it asks for;
    one that says nothing is closed, except the API's description.

    `opt["by_itself"]`, or a header of that name: the page asks by itself, which keeps no session alive.
    `opt["grave"]`: the act asks for somebody who has just shown who it is. `opt["own"]`: it is about one's
    own sign-in, which is open before a second factor was set up, too. Programs send the session's token as a
    bearer's.
    """
    right = handler.opt.get("right", Right.OPEN if connection.url.path == "/api/openapi.json" else None)
    if right == Right.OPEN:
        return
    gate: Auth = connection.app.state.gate
    token = connection.cookies.get(gate.cookie) or _bearer(connection)
    by_itself = handler.opt.get("by_itself") or connection.headers.get("x-by-itself")
    signed = await gate.who(token, person=not by_itself) if token else None
    if signed is None:
        raise NotAuthorizedException
    connection.scope["user"] = signed
    if right is None or not signed.may(right):
        log.warning("a role is refused", role=signed.role.value, route=connection.scope["path_template"])
        raise PermissionDeniedException
    if signed.needs_code and not signed.has_code and not handler.opt.get("own"):
        raise Fatal(
            "MM-WEB-FACTOR",
            "Ваша роль входит с кодом из приложения: настройте его на странице /own",
            "your role signs in with a code of an application: set it up at /own",
        )
    if connection.scope["path_template"] in CARDS:
        await gate.open_card(signed, connection.url.path, by_program=gate.cookie not in connection.cookies)
    if handler.opt.get("grave") and not signed.fresh:
        raise Fatal(
            "MM-WEB-PROVE",
            "Для этого действия ещё раз подтвердите, что это вы: /sign-in/again",
            "this act asks once more who you are: /sign-in/again",
        )


def _bearer(connection: ASGIConnection[Any, Any, Any, Any]) -> str | None:
    scheme, _, token = connection.headers.get("authorization", "").partition(" ")
    return token.strip() if scheme.lower() == "bearer" and token.strip() else None


async def check_origin(request: Asked) -> None:
    """Raises Fatal MM-WEB-CSRF for an act that a page of somebody else has sent in a signed-in person's name.

    Routes that are open have means of their own (webhooks are signed); a form there says so by `opt["form"]`.
    """
    if request.method in SAFE:
        return
    opt = request.route_handler.opt
    if opt.get("right") == Right.OPEN:
        if opt.get("form") and not same_origin(request):
            raise _foreign()
        return
    signed = signed_in(request)
    if signed is not None and request.app.state.gate.cookie not in request.cookies:
        return  # a program's token goes with no request by itself, so that nobody can send one in its name
    text = request.headers.get(CSRF_HEADER)
    if text is None and "form" in request.headers.get("content-type", ""):
        text = str((await request.form()).get(CSRF_FIELD, ""))
    mark = (text or "").encode()  # as bytes: text beyond ASCII cannot be compared so
    if signed is None or not same_origin(request) or not hmac.compare_digest(mark, signed.csrf.encode()):
        raise _foreign()


def same_origin(request: Asked) -> bool:
    """Browsers tell where an act comes from (Fetch Metadata, Origin); programs have no cookies."""
    site = request.headers.get("sec-fetch-site")
    if site is not None:
        return site in ("same-origin", "none")
    origin = request.headers.get("origin")
    return origin is None or urlsplit(origin).netloc == request.headers.get("host")


def _foreign() -> Fatal:
    return Fatal(
        "MM-WEB-CSRF",
        "Действие пришло не со страницы пульта или страница устарела: откройте её снова",
        "the act did not come from a page of the console, or the page is too old: open it again",
    )


def way_back(wish: str) -> str:
    """Where to go after sign-in: only a path of our own."""
    parts = urlsplit(wish)
    own = wish.startswith("/") and not wish.startswith("//") and "\\" not in wish and not parts.netloc
    return wish if own and parts.path != "/sign-in" else "/"
