"""Rendering and form handling for a system's web pages.

A system's templates override the shared ones. The pages use one style sheet, no scripts and no external
resources.
"""

from collections.abc import Awaitable, Callable
from functools import cache
from pathlib import Path
from urllib.parse import quote, urlsplit

from aiohttp import web
from jinja2 import ChoiceLoader, Environment, FileSystemLoader, StrictUndefined, select_autoescape

from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.server.api import Handler, Route
from medmost_stand.server.call import Call
from medmost_stand.server.sessions import Sessions

_SHARED_TEMPLATES = Path(__file__).parents[1] / "templates"
_HEADERS = {
    "Cache-Control": "no-store",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "same-origin",
    "Content-Security-Policy": "default-src 'none'; style-src 'self'; img-src data:; form-action 'self'; "
    "base-uri 'none'; frame-ancestors 'none'",
}
PAGE = {200: "Страница"}
REDIRECT = {303: "Действие выполнено, перенаправление на страницу"}
MISSING = {400: "Страница с описанием ошибки", 403: "Доступ запрещён", 404: "Такой записи нет"}
HTML = "text/html"
FORM = "application/x-www-form-urlencoded"
FIELDS = {"type": "object", "additionalProperties": {"type": "string"}}
Form = dict[str, str]


@cache  # all simulators in a process share the compiled templates
def _environment(template_directory: Path) -> Environment:
    return Environment(
        loader=ChoiceLoader([FileSystemLoader(template_directory), FileSystemLoader(_SHARED_TEMPLATES)]),
        autoescape=select_autoescape(),
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )


class PageRenderer:
    """The page renderer and form handler of one system."""

    def __init__(self, template_directory: Path, sessions: Sessions) -> None:
        self.sessions = sessions
        self._templates = _environment(template_directory)

    def render(self, call: Call, page: str, status: int = 200, **values: object) -> web.Response:
        """Render a page. If `values` contains `problem`, it is displayed as an error above the content."""
        flash = self.sessions.pop_flash(call.request)
        values = {"problem": None, "citizen": None, "user": None} | values
        if flash is not None and values["problem"] is None and flash[1]:
            values["problem"] = flash[0]
        text = self._templates.get_template(page).render(
            csrf_token=self.sessions.csrf_token(call.request),
            message=flash[0] if flash is not None and not flash[1] else None,
            path=call.request.path,
            **values,
        )
        return web.Response(text=text, status=status, content_type="text/html", headers=_HEADERS)

    async def form(self, call: Call) -> Form:
        """Return the fields of a submitted form after validating its CSRF token.

        Raises:
            RequestRejected: NOT_ALLOWED if the form comes from another session or site.
        """
        fields = await read_form(call)
        self.sessions.check_form(call.request, fields.pop("mark", ""))
        return fields

    def page_route(self, path: str, handler: Handler, summary: str) -> Route:
        """Return a route for a page that requires a session."""
        return Route(
            "GET",
            path,
            self.with_error_page(handler),
            summary,
            "session",
            answers=PAGE | MISSING,
            response_type=HTML,
        )

    def form_route(self, path: str, handler: Handler, summary: str) -> Route:
        """Return a route for a form that responds with a result page, or with the form and an error."""
        responses = (
            REDIRECT
            | PAGE
            | MISSING
            | {409: "Форма с сообщением о конфликте", 422: "Форма с сообщением об ошибке"}
        )
        wrapped = self.with_error_page(handler)
        return Route("POST", path, wrapped, summary, "session", "", (), FIELDS, responses, FORM, HTML)

    def action_route(
        self,
        path: str,
        action: Callable[[Call, Form], Awaitable[web.Response]],
        back: Callable[[Call], str],
        summary: str,
    ) -> Route:
        """Return a route for an action form. `back` returns the URL of the page that displays errors."""
        responses = REDIRECT | PAGE | MISSING
        return Route(
            "POST",
            path,
            self.action_handler(action, back),
            summary,
            "session",
            "",
            (),
            FIELDS,
            responses,
            FORM,
            HTML,
        )

    def action_handler(
        self, action: Callable[[Call, Form], Awaitable[web.Response]], back: Callable[[Call], str]
    ) -> Handler:
        """Wrap the handler of an action form so that an error redirects to the originating page."""

        async def handle(call: Call) -> web.StreamResponse:
            try:
                return await action(call, await self.form(call))
            except RequestRejected as rejection:
                problem = rejection
            try:
                url = back(call)
            except RequestRejected:  # the originating page no longer exists either
                return self.render(call, "error.html", problem.status or 400, problem=problem.text)
            self.sessions.flash(call.request, problem.text, is_error=True)
            return see_other(url)

        return handle

    def with_error_page(self, handler: Handler) -> Handler:
        """Wrap a page handler so that an error is rendered as HTML instead of JSON."""

        async def handle(call: Call) -> web.StreamResponse:
            try:
                return await handler(call)
            except RequestRejected as rejection:
                return self.render(call, "error.html", rejection.status or 400, problem=rejection.text)

        return handle

    def redirect_with_message(self, call: Call, url: str, text: str) -> web.Response:
        """Redirect to a page and display a confirmation message there."""
        self.sessions.flash(call.request, text)
        return see_other(url)


async def read_form(call: Call) -> Form:
    """Return the text fields of a submitted form, or reject it if it came from another origin."""
    origin = call.request.headers.get("Origin")
    if origin not in (None, "null") and urlsplit(origin).netloc != call.request.host:
        raise RequestRejected(RejectionReason.NOT_ALLOWED, "Форма отправлена с чужой страницы")
    fields = await call.request.post()
    return {name: value.strip() for name, value in fields.items() if isinstance(value, str)}


def see_other(url: str) -> web.Response:
    """Return a 303 redirect to a local page.

    The URL is percent-encoded because it may contain a record ID supplied by the user.
    """
    location = quote(url, safe="/?&=%#:;,+~")
    return web.Response(status=303, headers={"Location": location, "Cache-Control": "no-store"})


def style_route() -> Route:
    """Return the route of the style sheet."""

    async def style(_: Call) -> web.Response:
        return web.Response(text=_style(), content_type="text/css", headers={"Cache-Control": "max-age=3600"})

    return Route(
        "GET",
        "/screens.css",
        style,
        "Оформление страниц",
        "open",
        answers={200: "Таблица стилей"},
        response_type="text/css",
    )


@cache
def _style() -> str:
    return (_SHARED_TEMPLATES / "screens.css").read_text(encoding="utf-8")
