"""Exception handlers.

API clients receive problem+json (RFC 9457) with a stable error code, in Russian or English. Browsers receive
an error page or a redirect.
"""

import re
from typing import Any, Final
from urllib.parse import urlencode

import structlog
from litestar import Response
from litestar.exceptions import HTTPException
from litestar.response import Redirect

from medmost.domain.errors import MedmostError
from medmost.i18n.names import Lang
from medmost.operations.effects import Unconfirmed
from medmost.translation import Message
from medmost.translation import gettext as _
from medmost.web.forms import originating_page
from medmost.web.guards import WebRequest, page_language
from medmost.web.rendering import render_screen, render_unconfirmed
from medmost.web.responses import PROBLEM_JSON, status_of

log = structlog.get_logger("medmost.console")
_ERRORS_BY_STATUS: Final[dict[int, tuple[str, Message]]] = {
    400: (
        "MM-WEB-REQUEST",
        _("The request is malformed."),
    ),
    401: ("MM-WEB-SIGNATURE", _("The signature is invalid or has expired.")),
    403: ("MM-WEB-FORBIDDEN", _("Your role does not allow this action.")),
    404: ("MM-WEB-NOT-FOUND", _("There is nothing at this address.")),
    405: (
        "MM-WEB-METHOD",
        _("This method is not allowed at this address."),
    ),
    413: (
        "MM-WEB-TOO-LARGE",
        _("The body is too large: the limit is 1 MB for webhooks and SOAP, and 10 MB for other requests."),
    ),
    500: (
        "MM-WEB-INTERNAL",
        _("Internal error: see the logs."),
    ),
    503: ("MM-WEB-NOT-READY", _("The service is temporarily unavailable.")),
}
_SIGN_IN: Final = ("MM-WEB-SIGN-IN", _("Sign in first: /sign-in."))
_ACCEPT_LANGUAGE_ENTRY: Final = re.compile(
    r"(ru|en)(?:-[\w-]+)?(?:\s*;\s*q=([01](?:\.\d{0,3})?))?", re.IGNORECASE
)
"""Matches a supported language and its quality value in an Accept-Language entry."""


def requested_language(request: WebRequest) -> Lang:
    """Return the language from `?lang=` or Accept-Language, in that order. The default is Russian."""
    requested = request.query_params.get("lang")
    if requested in ("ru", "en"):
        return "en" if requested == "en" else "ru"
    matches = [
        _ACCEPT_LANGUAGE_ENTRY.fullmatch(part.strip())
        for part in request.headers.get("accept-language", "").split(",")
    ]
    supported = [(match[1].lower(), float(match[2] or 1)) for match in matches if match]
    language, weight = max(supported, key=lambda entry: entry[1], default=("ru", 1.0))
    return "en" if language == "en" and weight else "ru"


def problem(
    request: WebRequest, status: int, code: str, detail: str, **extensions: Any
) -> Response[dict[str, Any]]:
    """Build a problem+json response. Extra keyword arguments become extension members."""
    lang = requested_language(request)
    content = {
        "type": "about:blank",
        "title": _("The request failed").text(lang),
        "status": status,
        "code": code,
        "detail": detail,
        **extensions,
    }
    return Response(content, status_code=status, media_type=PROBLEM_JSON, headers={"content-language": lang})


def default_problem(request: WebRequest, status: int, **extensions: Any) -> Response[dict[str, Any]]:
    """Build a problem+json response with the default code and message for an HTTP status."""
    code, message = _default_error(request, status)
    return problem(request, status, code, message.text(requested_language(request)), **extensions)


def _default_error(request: WebRequest, status: int) -> tuple[str, Message]:
    if status == 401 and not request.url.path.startswith("/hooks/"):
        return _SIGN_IN
    if status == 413 and request.url.path == "/links/upload":
        return "MM-WEB-TOO-LARGE", _(
            "The file is larger than 10 MB. Split the list, or use medmost link import."
        )
    return _ERRORS_BY_STATUS.get(status) or _ERRORS_BY_STATUS[500 if status >= 500 else 400]


def _is_browser_request(request: WebRequest) -> bool:
    """Return whether the request comes from a browser that expects an HTML page."""
    is_api_path = request.url.path.startswith(("/api/", "/hooks/", "/health/"))
    return "text/html" in request.headers.get("accept", "") and not is_api_path


def _error_response(request: WebRequest, status: int) -> Response[Any]:
    if not _is_browser_request(request):
        return default_problem(request, status)
    if status == 401 and request.method == "GET":
        next_url = request.url.path + (f"?{request.url.query}" if request.url.query else "")
        language = {"lang": page_language(request)} if "lang" in request.query_params else {}
        return Redirect(f"/sign-in?{urlencode({'next': next_url} | language)}", status_code=303)
    code, message = _default_error(request, status)
    lang = page_language(request)
    return render_screen(
        request,
        "error.html",
        status_code=status,
        code=code,
        detail=message.text(lang),
        back_url=_back_link(request),
    )


def on_http(request: WebRequest, error: HTTPException) -> Response[Any]:
    response = _error_response(request, error.status_code)
    response.headers.update(error.headers or {})  # for example, the Allow header of a 405
    return response


def on_medmost(request: WebRequest, error: MedmostError) -> Response[Any]:
    status = status_of(error)
    log.warning("request failed", code=error.code)
    if _is_browser_request(request):
        if isinstance(error, Unconfirmed):
            return render_unconfirmed(request, error)
        if error.code == "MM-WEB-PROVE":
            return Redirect(
                f"/sign-in/again?{urlencode({'next': originating_page(request)})}", status_code=303
            )
        if error.code == "MM-WEB-FACTOR" and request.method == "GET":
            return Redirect("/own", status_code=303)
        if error.code == "MM-WEB-READING":
            return Redirect(f"/own/reading?{urlencode({'next': originating_page(request)})}", status_code=303)
        detail = error.en if page_language(request) == "en" else error.ru
        return render_screen(
            request,
            "error.html",
            status_code=status,
            code=error.code,
            detail=detail,
            back_url=_back_link(request),
        )
    return problem(request, status, error.code, error.en if requested_language(request) == "en" else error.ru)


def _back_link(request: WebRequest) -> str:
    """Return the target of an error page's back link: the submitting page, or the overview after a GET."""
    return originating_page(request) if request.method != "GET" else "/"


def on_recursion(request: WebRequest, error: RecursionError) -> Response[Any]:
    """Respond with 400 if the body is nested too deeply to parse. Any other RecursionError is a bug."""
    return _error_response(request, 400) if "deserializing" in str(error) else on_other(request, error)


def on_other(request: WebRequest, error: Exception) -> Response[Any]:
    log.error("request failed", code="MM-WEB-INTERNAL", exc_info=error)
    return _error_response(request, 500)
