"""Rendering of the ESIA pages for login, consent, granted consents and errors.

The pages are in Russian and use a simple layout that works on a phone.
"""

from functools import cache
from pathlib import Path

from aiohttp import web
from jinja2 import Environment, FileSystemLoader, select_autoescape

from medmost_stand.gosuslugi.esia.errors import EsiaError

_TEMPLATES = Path(__file__).with_name("templates")


class EsiaPages:
    """A template renderer with no business logic."""

    _templates = Environment(loader=FileSystemLoader(_TEMPLATES), autoescape=select_autoescape())

    def render(self, page: str, status: int = 200, **values: object) -> web.Response:
        """Render a page with headers that forbid caching and framing."""
        headers = {
            "Cache-Control": "no-store",
            "X-Frame-Options": "DENY",
            "Referrer-Policy": "no-referrer",
            "Content-Security-Policy": "default-src 'none'; style-src 'self'; img-src data:; "
            "frame-ancestors 'none'",
        }
        text = self._templates.get_template(page).render(**values)
        return web.Response(text=text, status=status, content_type="text/html", headers=headers)

    def render_error(self, rejection: EsiaError) -> web.Response:
        """Render an error that must not be sent to an unregistered redirect URI."""
        detail = rejection.detail
        return self.render("error.html", 400, code=rejection.code, text=rejection.info.russian, detail=detail)

    def render_message(self, title: str, text: str, status: int = 200) -> web.Response:
        """Render a page with a short message."""
        return self.render("message.html", status, title=title, text=text)


@cache
def style() -> str:
    """Return the stylesheet of the ESIA pages."""
    return (_TEMPLATES / "style.css").read_text(encoding="utf-8")
