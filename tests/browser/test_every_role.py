"""Every role at every page and act of the console, in a real browser.

The matrix is made of the routes themselves. A page or act that is added is played without a word here, or
asks for an address by a KeyError.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from dataclasses import dataclass, field

import pytest
import pytest_asyncio
from playwright.async_api import Page

from browser.watched import AXE, MARKS, Watched, chromium, shuts_out_in_english, shuts_out_somebody
from medmost.auth.roles import RIGHTS, Right, Role
from medmost.features.exports import views as exports
from support.console.populated import something_everywhere
from support.console.routes import FILES, address_of, people_routes
from support.console.server import Office, office
from support.console.users import PASSWORD

pytestmark = [
    pytest.mark.asyncio(loop_scope="module"),
    pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning"),  # Apprise imports it
    *MARKS,
]
WITHOUT_A_LINK = {"/sign-in/again", "/sign-out", "/own/reading"}
"""Asked for by the console itself, or at the foot of the menu."""
OFFERED_LATER = {
    "/own/passkey",
    "/own/passkey/remove",
    "/conflicts/{id_:int}/restore",
    "/conflicts/{id_:int}/undo",
    "/bulk/{id_:int}/undo",
    "/pairs/{pair:int}/leave",
    "/mappings/{kind:str}/amend",
    "/mappings/{kind:str}/reject",
}
"""Forms for a browser with passkeys and for a decided conflict: their own tests press them."""
VIEWS = {
    "/waiting": ("/waiting?state=invalid", "/waiting?state=refused"),
    "/conflicts": ("/conflicts?state=resolved",),
    "/help": ("/help?q=MM-CONFLICT",),
}
"""Pages that look quite different by what is asked."""
READS = """async (paths) => {
  const own = (url) => new URL(url, location.href);
  const read = async (path) => {
    const answer = await fetch(path, {headers: {accept: "text/html"}});
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    const main = (element) => element.closest("main, nav, header") !== null;
    const acts = [...page.querySelectorAll("button")]
      .filter((one) => one.form?.method === "post" && main(one))
      .map((one) => one.getAttribute("formaction") ?? one.form.getAttribute("action") ?? path);
    const asks = [...page.querySelectorAll("[hx-post]")].map((one) => one.getAttribute("hx-post"));
    return {
      status: answer.status,
      links: [...page.links].filter(main).map((link) => own(link.getAttribute("href"))).filter((url) =>
        url.origin === location.origin && url.pathname !== path).map((url) => url.pathname),
      acts: [...acts, ...asks].map((url) => own(url).pathname),
      title: page.querySelector("h1")?.textContent.trim() ?? "",
      text: page.querySelector("main")?.textContent ?? "",
      lang: page.documentElement.lang,
    };
  };
  return Promise.all(paths.map(read));
}"""
"""Reads pages as somebody who sits there gets them. How they look and work is another test's matter."""
SENDS = """async (paths) => {
  const mark = document.querySelector("[name=_csrf]").value;
  const ask = async (path) => {
    const body = new URLSearchParams({_csrf: mark});
    const headers = {accept: "text/html"};
    const answer = await fetch(path, {method: "POST", body, redirect: "manual", headers});
    return [path, answer.status, (await answer.text()).includes("MM-WEB-FORBIDDEN")];
  };
  return Promise.all(paths.map(ask));
}"""
"""Sends acts as the page's own forms would, whatever forms it has."""


@dataclass
class Matrix:
    """`pages` and `acts`: route -> the right it asks for. `places`: route -> an address of it."""

    here: Office
    watched: Watched
    page: Page
    places: dict[str, str]
    pages: dict[str, Right] = field(default_factory=dict)
    acts: dict[str, Right] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.pages, self.acts = people_routes(self.here.console)
        for name, right in exports.RIGHTS.items():  # one address, and a right for each list
            self.acts[f"/exports/{name}"] = right
        del self.acts["/exports/{what:str}"]

    def route(self, path: str, among: dict[str, Right]) -> str | None:
        """Which of these routes an address leads to; those without a parameter come first."""
        fits = [one for one in among if re.fullmatch(_pattern(one), path)]
        return min(fits, key=lambda one: one.count("{"), default=None)

    def address(self, route: str) -> str:
        return address_of(route, self.places)

    async def sits(self, role: Role, lang: str) -> Page:
        """The window, with somebody else before it: nothing of whoever sat there is left."""
        token = await self.here.console.state.gate.sign_in(role.value, PASSWORD)
        await self.page.goto("about:blank")
        await self.page.context.clear_cookies()
        cookies = [("medmost", token), ("lang", lang)]
        await self.page.context.add_cookies(
            [{"name": name, "value": text, "url": self.here.url} for name, text in cookies]
        )
        return self.page


def _pattern(route: str) -> str:
    """A regular expression of a route's addresses."""
    whole = re.sub(r"\\\{[a-z_]+:int\\\}", lambda _: r"\d+", re.escape(route))
    return re.sub(r"\\\{[a-z_]+:str\\\}", lambda _: r"[^/]+", whole)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def matrix(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Matrix]:
    async with office(tmp_path_factory.mktemp("office")) as here, chromium() as watched:
        page = await watched.page(viewport={"width": 1280, "height": 900})
        await page.add_init_script(path=AXE)
        yield Matrix(here, watched, page, await something_everywhere(here))


@pytest.mark.parametrize("role", list(Role))
async def test_each_role_meets_what_is_its_own(matrix: Matrix, role: Role) -> None:
    """What it may is there and works; what it may not is offered nowhere,
    and refused in words to who tries.
    """
    lang = "en" if role in (Role.ADMIN, Role.OPERATOR, Role.AUDITOR) else "ru"
    page, may = await matrix.sits(role, lang), RIGHTS[role]
    await page.goto(matrix.here.url)
    # `linked`: page -> one that leads there
    linked, offered, wrong = dict[str, str](), set[str](), list[str]()
    read = await page.evaluate(READS, [matrix.address(route) for route in matrix.pages])
    for (route, right), told in zip(matrix.pages.items(), read, strict=True):
        if right in may:
            well = told["status"] == 200 and told["title"] and told["lang"] == lang
            wrong += [] if well else [f"{route}: {told['status']} {told['title']}"]
        else:
            refused = told["status"] == 403 and "MM-WEB-FORBIDDEN" in told["text"]
            wrong += [] if refused else [f"{route} is open to {role}"]
        pages = [
            path for path in told["links"] if not any(re.fullmatch(_pattern(file), path) for file in FILES)
        ]
        linked |= {matrix.route(path, matrix.pages) or path: route for path in pages}
        offered |= {matrix.route(path, matrix.acts) or path for path in told["acts"]}
    assert wrong == []
    own = {route for route, right in matrix.pages.items() if right in may}
    assert {path: on for path, on in linked.items() if path not in own} == {}, "a link that leads nowhere"
    assert own - linked.keys() - WITHOUT_A_LINK == set(), "a page that nobody finds"
    assert offered == {route for route, right in matrix.acts.items() if right in may} - OFFERED_LATER
    forbidden = [matrix.address(route) for route, right in matrix.acts.items() if right not in may]
    for path, status, in_words in await page.evaluate(SENDS, forbidden):
        assert (status, in_words) == (403, True), path


LOOKERS = (Role.SENIOR, Role.ADMIN, Role.LINK_OFFICER, Role.AUDITOR)
"""Together they may open every page; each looks at those that nobody before may open."""


@pytest.mark.timeout(900)
@pytest.mark.parametrize("role", LOOKERS)
async def test_no_page_shuts_anybody_out(matrix: Matrix, role: Role) -> None:
    """axe-core finds nothing, light or dark, at a desk or on a phone, in either language."""
    matrix.watched.complaints.clear()
    seen = set[Right]().union(*(RIGHTS[one] for one in LOOKERS[: LOOKERS.index(role)]))
    routes = [route for route, right in matrix.pages.items() if right in RIGHTS[role] - seen]
    page, wrong = await matrix.sits(role, "ru"), list[object]()
    for place in [place for one in routes for place in (matrix.address(one), *VIEWS.get(one, ()))]:
        await page.context.add_cookies([{"name": "lang", "value": "ru", "url": matrix.here.url}])
        await page.goto(matrix.here.url + place)
        wrong += [(place, *one) for one in await shuts_out_somebody(page)]
        wrong += [(place, "en", *one) for one in await shuts_out_in_english(page)]
    assert (wrong, matrix.watched.complaints) == ([], [])
    assert routes


async def test_some_looker_may_open_every_page(matrix: Matrix) -> None:
    assert set(matrix.pages.values()) <= set[Right]().union(*(RIGHTS[one] for one in LOOKERS))


@pytest.mark.parametrize("lang", ["ru", "en"])
@pytest.mark.parametrize("place", ["/", "/sign-in", "/link"])
async def test_no_open_page_shuts_anybody_out(matrix: Matrix, place: str, lang: str) -> None:
    page = await matrix.watched.page()
    await page.goto(f"{matrix.here.url}{place}?lang={lang}")
    assert await shuts_out_somebody(page) == []
    await page.close()
