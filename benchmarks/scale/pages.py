"""A case for every route of the console that accepts GET. Forms call operations, which have their own."""

import re
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from http import HTTPStatus
from typing import Any, Final

import aiohttp

from benchmarks.scale import subjects as s
from benchmarks.scale.case import Case, Phase
from benchmarks.scale.installation import PASSWORD, Installation
from benchmarks.scale.town import PILOT_KIND, ROLES

PARAMETERS: Final = {
    "acts": s.ERASURE,
    "audit": s.AUDIT,
    "audits": s.AUDIT,
    "brakes": s.safety_stop,
    "bulk": s.PROPOSAL,
    "codes": "MM-CONFLICT",
    "conflicts": s.CONFLICT,
    "crosswalks": "speciality",
    "documents": s.DOCUMENT,
    "entries": s.comparison,
    "events": "waiting",
    "findings": 0,
    "gates": PILOT_KIND,
    "help": "troubleshooting",
    "letters": s.RECIPIENT,
    "mappings": PILOT_KIND,
    "marks": "waiting",
    "pairs": s.AMBIGUOUS,
    "patients": s.POLICY,
    "print": "waiting",
    "runs": "audit",
    "tasks": s.TASK,
}
"""The value of a path parameter, by the segment that precedes it."""
QUERIES: Final = {
    "/api/v1/documents/own/files": {"ids": s.DOCUMENT},
    "/link/consent": {"at": 0},
    "/link/paper": {"at": 0},
    "/link/policy": {"at": 0},
    "/link/report": {"at": 0, "record": s.POLICY, "topic": "error"},
    "/signing/archive": {"id": s.DOCUMENT},
    "/signing/file": {"id": s.DOCUMENT},
}


@asynccontextmanager
async def signed_in(city: Installation) -> AsyncIterator[list[aiohttp.ClientSession]]:
    """Yield a browser for each role. ESIA signs any of them in as a linked citizen."""
    url = city.app.config.console.url
    async with AsyncExitStack() as stack:
        browsers = []
        for role in ROLES:
            browser = aiohttp.ClientSession(url, cookie_jar=aiohttp.CookieJar(unsafe=True))
            browsers.append(await stack.enter_async_context(browser))
            form = {"name": role, "password": PASSWORD}
            await browser.post("/sign-in", data=form, allow_redirects=False, raise_for_status=True)
        login = (await city.citizens())[0]["login"]
        await city.portal.put("/stand/esia", json={"auto_login": login}, raise_for_status=True)
        yield browsers


async def _prepare(
    city: Installation, browsers: Sequence[aiohttp.ClientSession], route: str
) -> dict[str, Any]:
    if route.split("/")[1] == "link":
        await _open(browsers, "/link/login")
    segments: list[str] = []
    for segment in route.replace("v1/runs/{what:str}", "v1/runs/audits").split("/"):
        is_parameter = segment.startswith("{")
        segments.append(str(await s.resolve(city, PARAMETERS[segments[-1]])) if is_parameter else segment)
    return {"path": "/".join(segments), **await s.resolve(city, QUERIES.get(route, {}))}


async def _open(browsers: Sequence[aiohttp.ClientSession], path: str, **query: Any) -> None:
    """Request a page as the first user who may see it."""
    for browser in browsers:
        async with browser.get(path, params=query) as response:
            if response.status == HTTPStatus.FORBIDDEN and browser is not browsers[-1]:
                continue
            if not response.ok:
                codes = set(re.findall(r"MM-[A-Z-]+", await response.text()))
                raise RuntimeError(f"status {response.status} {' '.join(codes)}")
            if response.history and response.url.path == "/sign-in":
                raise RuntimeError("the user is not signed in")
            is_endless = response.content_type == "text/event-stream"
            await (response.content.readuntil(b"data:") if is_endless else response.read())
            return


def cases(city: Installation, browsers: Sequence[aiohttp.ClientSession]) -> Iterator[Case]:
    for path in sorted({route.path for route in city.console.routes if "GET" in route.methods}):
        name = re.sub(r"_?:\w+", "", path)
        yield Case(
            f"page {name}", Phase.READS, partial(_open, browsers), partial(_prepare, city, browsers, path)
        )
