"""A minimal browser that stores cookies, follows redirects and submits the forms found on a page."""

from dataclasses import dataclass, field
from html.parser import HTMLParser

import aiohttp


@dataclass
class ParsedPage:
    """A parsed page, with its status, final path, text, links and forms."""

    status: int
    path: str
    html: str
    text: str = ""
    links: list[str] = field(default_factory=list)
    forms: list[tuple[str, dict[str, str]]] = field(default_factory=list)

    def form(self, action: str) -> dict[str, str]:
        """Return the prefilled fields of the first form whose URL contains `action`."""
        return next(dict(fields) for url, fields in self.forms if action in url)

    def action(self, part: str) -> str:
        return next(url for url, _ in self.forms if part in url)


class _PageParser(HTMLParser):
    def __init__(self, page: ParsedPage) -> None:
        super().__init__()
        self.page = page
        self.text_parts = list[str]()
        self._select = ""

    def handle_data(self, data: str) -> None:
        self.text_parts += data.split()

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        attributes = {name: value or "" for name, value in attrs}
        self.page.links += [attributes[name] for name in ("href", "src", "action") if name in attributes]
        if tag == "form":
            self.page.forms.append((attributes.get("action", ""), {}))
        elif tag == "select":
            self._select = attributes["name"]
        elif attributes.get("type") == "checkbox" and "checked" not in attributes:
            return  # browsers omit unchecked checkboxes
        elif self.page.forms and tag == "input" and "name" in attributes:
            self.page.forms[-1][1].setdefault(attributes["name"], attributes.get("value", ""))
        elif self.page.forms and tag == "textarea":
            self.page.forms[-1][1].setdefault(attributes["name"], "")
        elif (
            self.page.forms
            and tag == "option"
            and self._select
            and ("value" in attributes or "selected" in attributes)
        ):
            fields = self.page.forms[-1][1]
            if "selected" in attributes or self._select not in fields:
                fields[self._select] = attributes.get("value", "")


@dataclass
class Visitor:
    base: str
    session: aiohttp.ClientSession

    async def open(self, path: str) -> ParsedPage:
        async with self.session.get(self.base + path) as response:
            return _parse_page(response.status, response.url.path, await response.text())

    async def send(self, page: ParsedPage, action: str, **fields: str) -> ParsedPage:
        """Submit the page's form whose URL contains `action`, overriding some fields."""
        return await self.post(page.action(action), page.form(action) | fields)

    async def enter(self, login: str, wanted: str = "/cabinet") -> ParsedPage:
        """Log in through ESIA as a listed test citizen, and grant consent if it is requested."""
        page = await self.open(wanted)
        if page.path == "/idp/login":
            page = await self.send(page, "/idp/login", person=login)
        if page.path == "/idp/consent":
            page = await self.send(page, "/idp/consent", answer="allow")
        return page

    async def post(self, path: str, fields: dict[str, str], **headers: str) -> ParsedPage:
        async with self.session.post(self.base + path, data=fields, headers=headers) as response:
            return _parse_page(response.status, response.url.path, await response.text())


def _parse_page(status: int, path: str, html: str) -> ParsedPage:
    page = ParsedPage(status, path, html)
    parser = _PageParser(page)
    parser.feed(html)
    page.text = " ".join(parser.text_parts)
    return page


def new_session() -> aiohttp.ClientSession:
    return aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True))
