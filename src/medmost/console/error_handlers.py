"""Errors as problem+json (RFC 9457) with a stable code, in Russian or English; a page for a browser."""

from __future__ import annotations

import re
from typing import Any, Final
from urllib.parse import urlencode, urlsplit

import structlog
from litestar import Response
from litestar.exceptions import HTTPException
from litestar.response import Redirect

from medmost.domain.errors import MedmostError
from medmost.i18n.names import Lang
from medmost.web.guards import Asked, page_language
from medmost.web.rendering import screen
from medmost.web.responses import PROBLEM_JSON, status_of

log = structlog.get_logger("medmost.console")
_KNOWN: Final[dict[int, tuple[str, str, str]]] = {
    400: (
        "MM-WEB-REQUEST",
        "Запрос составлен неверно: сверьтесь с /api/openapi.json.",
        "The request is malformed.",
    ),
    401: ("MM-WEB-SIGNATURE", "Подпись не подошла или устарела.", "The signature is wrong or too old."),
    403: ("MM-WEB-FORBIDDEN", "Вашей роли это не разрешено.", "Your role may not do this."),
    404: ("MM-WEB-NOT-FOUND", "Такого адреса здесь нет.", "There is nothing at this address."),
    405: ("MM-WEB-METHOD", "Этот адрес отвечает на другой метод.", "This address answers another method."),
    413: ("MM-WEB-TOO-LARGE", "Тело запроса больше 1 МБ.", "The body is larger than 1 MB."),
    500: (
        "MM-WEB-INTERNAL",
        "Внутренняя ошибка: подробности в журнале работы.",
        "Internal error: see the logs.",
    ),
    503: ("MM-WEB-NOT-READY", "Сейчас работать нельзя.", "Not able to work now."),
}
_SIGN_IN: Final = ("MM-WEB-SIGN-IN", "Сначала войдите: /sign-in.", "Sign in first: /sign-in.")
_WISH: Final = re.compile(r"(ru|en)(?:-[\w-]+)?(?:\s*;\s*q=([01](?:\.\d{0,3})?))?", re.IGNORECASE)
"""A language that we speak, and its weight."""
_TITLES: Final[dict[Lang, str]] = {"ru": "Запрос не выполнен", "en": "The request was not carried out"}


def asked_language(request: Asked) -> Lang:
    """`?lang=`, else what Accept-Language prefers of the two, else Russian."""
    wish = request.query_params.get("lang")
    if wish in ("ru", "en"):
        return "en" if wish == "en" else "ru"
    wishes = [_WISH.fullmatch(part.strip()) for part in request.headers.get("accept-language", "").split(",")]
    spoken = [(found[1].lower(), float(found[2] or 1)) for found in wishes if found]
    language, weight = max(spoken, key=lambda one: one[1], default=("ru", 1.0))
    return "en" if language == "en" and weight else "ru"


def problem(request: Asked, status: int, code: str, detail: str, **more: Any) -> Response[dict[str, Any]]:
    lang = asked_language(request)
    content = {
        "type": "about:blank",
        "title": _TITLES[lang],
        "status": status,
        "code": code,
        "detail": detail,
        **more,
    }
    return Response(content, status_code=status, media_type=PROBLEM_JSON, headers={"content-language": lang})


def plain_problem(request: Asked, status: int, **more: Any) -> Response[dict[str, Any]]:
    """The problem that a status stands for by itself."""
    code, ru, en = _words(request, status)
    return problem(request, status, code, en if asked_language(request) == "en" else ru, **more)


def _words(request: Asked, status: int) -> tuple[str, str, str]:
    if status == 401 and not request.url.path.startswith("/hooks/"):
        return _SIGN_IN
    return _KNOWN.get(status) or _KNOWN[500 if status >= 500 else 400]


def _by_browser(request: Asked) -> bool:
    """A person looks; else a program asks."""
    program = request.url.path.startswith(("/api/", "/hooks/", "/health/"))
    return "text/html" in request.headers.get("accept", "") and not program


def _answer(request: Asked, status: int) -> Response[Any]:
    if not _by_browser(request):
        return plain_problem(request, status)
    if status == 401 and request.method == "GET":
        where = request.url.path + (f"?{request.url.query}" if request.url.query else "")
        return Redirect(f"/sign-in?{urlencode({'next': where})}", status_code=303)
    code, ru, en = _words(request, status)
    lang = page_language(request)
    return screen(
        request,
        "error.html",
        status_code=status,
        code=code,
        detail=en if lang == "en" else ru,
        back=_back(request),
    )


def on_http(request: Asked, error: HTTPException) -> Response[Any]:
    answer = _answer(request, error.status_code)
    answer.headers.update(error.headers or {})  # 405 names the methods that are allowed
    return answer


def on_medmost(request: Asked, error: MedmostError) -> Response[Any]:
    status = status_of(error)
    log.warning("request failed", code=error.code)
    if _by_browser(request):
        if error.code == "MM-WEB-PROVE":
            return Redirect(f"/sign-in/again?{urlencode({'next': _page_of(request)})}", status_code=303)
        if error.code == "MM-WEB-FACTOR" and request.method == "GET":
            return Redirect("/own", status_code=303)
        if error.code == "MM-WEB-READING":
            return Redirect(f"/own/reading?{urlencode({'next': _page_of(request)})}", status_code=303)
        detail = error.en if page_language(request) == "en" else error.ru
        return screen(
            request, "error.html", status_code=status, code=error.code, detail=detail, back=_back(request)
        )
    return problem(request, status, error.code, error.en if asked_language(request) == "en" else error.ru)


def _back(request: Asked) -> str:
    """The page whose act was refused; the overview where a page itself was."""
    return _page_of(request) if request.method != "GET" else "/"


def _page_of(request: Asked) -> str:
    """The page that asked for an act, so that the person finds the way back to it."""
    if request.method == "GET":
        return request.url.path
    came = urlsplit(request.headers.get("referer", ""))
    return came.path + (f"?{came.query}" if came.query else "") or "/"


def on_recursion(request: Asked, error: RecursionError) -> Response[Any]:
    """Answers 400 where a body has too many levels to be read; any other endless call is an error of ours."""
    return _answer(request, 400) if "deserializing" in str(error) else on_other(request, error)


def on_other(request: Asked, error: Exception) -> Response[Any]:
    log.error("request failed", code="MM-WEB-INTERNAL", exc_info=error)
    return _answer(request, 500)
