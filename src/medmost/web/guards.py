"""Checks that run before every handler: authentication, authorization and CSRF protection."""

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
from medmost.auth.view_limits import RECORD_ROUTES
from medmost.domain.errors import Fatal
from medmost.i18n.names import Lang
from medmost.translation import gettext as _

log = structlog.get_logger("medmost.console")
SAFE_METHODS: Final = ("GET", "HEAD", "OPTIONS")
CSRF_FIELD = "_csrf"
CSRF_HEADER = "x-csrf-token"
WebRequest = Request[Any, Any, Any]


def content_security_policy(*script_sources: str) -> str:
    """Return the console's content security policy, with any further sources of scripts."""
    scripts = " ".join(["'self'", *script_sources])
    return (
        f"default-src 'none'; script-src {scripts}; style-src 'self'; img-src 'self'; font-src 'self'; "
        "connect-src 'self'; form-action 'self'; base-uri 'none'; object-src 'none'; frame-ancestors 'none'"
    )


def language_cookie(secure: bool) -> str:
    """Return the name of the language cookie. Browsers accept the `__Host-` prefix only over HTTPS."""
    return "__Host-lang" if secure else "lang"


def page_language(request: WebRequest) -> Lang:
    """Return the page language from `?lang=` or the language cookie. The default is Russian.

    Accept-Language is ignored because it is a poor indicator of a Moscow operator's preference.
    """
    requested = request.query_params.get("lang") or request.cookies.get(
        language_cookie(request.app.state.auth.secure)
    )
    return "en" if requested == "en" else "ru"


def optional_user(request: WebRequest) -> SignedInUser | None:
    """Return the current user, or None on public routes."""
    user = request.scope.get("user")
    return user if isinstance(user, SignedInUser) else None


def client_address(request: WebRequest) -> str:
    """Return the client's IP address.

    A reverse proxy appends the address to `X-Forwarded-For`. The header is ignored unless the peer is a
    trusted proxy.
    """
    state = request.app.state
    forwarded = ",".join(request.headers.getall("x-forwarded-for", []))
    return str(state.proxies.client_address(request.client.host if request.client else "", forwarded))


async def guard(connection: ASGIConnection[Any, Any, Any, Any], handler: BaseRouteHandler) -> None:
    """Authenticate the request and enforce the permission in the route's `opt["right"]`.

    A route that declares no permission rejects all users, except for the OpenAPI document. Browsers send the
    session token in a cookie, and API clients send it as a bearer token. Routes can also set:

    `opt["automatic"]`: The page sends this request automatically, so it does not reset the session's idle
    timeout. The `X-By-Itself` header has the same effect.

    `opt["sensitive"]`: The action requires recent authentication.

    `opt["own"]`: The route manages the user's own sign-in, so it is available before a required second factor
    is configured.
    """
    right = handler.opt.get("right", Right.OPEN if connection.url.path == "/api/openapi.json" else None)
    if right == Right.OPEN:
        return
    auth: Auth = connection.app.state.auth
    token = connection.cookies.get(auth.cookie) or _bearer_token(connection)
    is_automatic = handler.opt.get("automatic") or connection.headers.get("x-by-itself")
    user = await auth.authenticate(token, person=not is_automatic) if token else None
    if user is None:
        raise NotAuthorizedException
    connection.scope["user"] = user
    if right is None or not user.may(right):
        log.warning("access denied for role", role=user.role.value, route=connection.scope["path_template"])
        raise PermissionDeniedException
    if user.needs_code and not user.has_code and not handler.opt.get("own"):
        raise Fatal(
            "MM-WEB-FACTOR", _("your role requires a code from an authenticator app: set it up at /own")
        )
    if connection.scope["path_template"] in RECORD_ROUTES:
        await auth.count_record_view(
            user, connection.url.path, by_program=auth.cookie not in connection.cookies
        )
    if handler.opt.get("sensitive") and not user.fresh:
        raise Fatal("MM-WEB-PROVE", _("this action requires you to confirm your identity: /sign-in/again"))


def _bearer_token(connection: ASGIConnection[Any, Any, Any, Any]) -> str | None:
    scheme, __, token = connection.headers.get("authorization", "").partition(" ")
    return token.strip() if scheme.lower() == "bearer" and token.strip() else None


async def check_origin(request: WebRequest) -> None:
    """Reject cross-site request forgery.

    Public routes use their own protection, such as webhook signatures. A public route that handles a form
    enables the origin check with `opt["form"]`.

    Raises:
        Fatal MM-WEB-CSRF: The request comes from another site, or its CSRF token is invalid.
    """
    if request.method in SAFE_METHODS:
        return
    opt = request.route_handler.opt
    if opt.get("right") == Right.OPEN:
        if opt.get("form") and not same_origin(request):
            raise _csrf_error()
        return
    user = optional_user(request)
    if user is not None and request.app.state.auth.cookie not in request.cookies:
        return  # browsers never attach a bearer token automatically, so it cannot be used for CSRF
    submitted = request.headers.get(CSRF_HEADER)
    if submitted is None and "form" in request.headers.get("content-type", ""):
        submitted = str((await request.form()).get(CSRF_FIELD, ""))
    token = (submitted or "").encode()  # `compare_digest` rejects non-ASCII strings
    if user is None or not same_origin(request) or not hmac.compare_digest(token, user.csrf.encode()):
        raise _csrf_error()


def same_origin(request: WebRequest) -> bool:
    """Return whether the request is same-origin according to its Fetch Metadata or Origin header.

    A request with neither header is accepted. It comes from a program, which has no browser cookies.
    """
    site = request.headers.get("sec-fetch-site")
    if site is not None:
        return site in ("same-origin", "none")
    origin = request.headers.get("origin")
    return origin is None or urlsplit(origin).netloc == request.headers.get("host")


def _csrf_error() -> Fatal:
    return Fatal(
        "MM-WEB-CSRF",
        _("the request did not come from a console page, or the page has expired: open it again"),
    )


def safe_redirect_target(target: str) -> str:
    """Return `target` if it is a local path that is safe to redirect to after sign-in, otherwise `/`."""
    parts = urlsplit(target)
    is_local = (
        target.startswith("/") and not target.startswith("//") and "\\" not in target and not parts.netloc
    )
    return target if is_local and parts.path != "/sign-in" else "/"
