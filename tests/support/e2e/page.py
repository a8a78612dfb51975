"""An HTTP client for the citizen's page, including the sign-in through ESIA."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote, urlsplit

import aiohttp

from support.e2e.processes import Body, Systems


@dataclass
class Answer:
    status: int
    url: str
    text: str
    headers: Any

    def marks(self, name: str) -> list[str]:
        return re.findall(rf'name="{name}" value="([^"]*)"', self.text)


@dataclass
class Browser:
    """A browser without JavaScript that follows redirects and submits forms."""

    systems: Systems
    session: aiohttp.ClientSession
    seen: list[str] = field(default_factory=list)

    async def get(self, path: str, **query: str) -> Answer:
        return await self._asked("GET", path, params=query)

    async def post(self, path: str, **form: str) -> Answer:
        return await self._asked("POST", path, data=form)

    async def _asked(self, method: str, path: str, **more: Any) -> Answer:
        url = path if path.startswith("http") else self.systems.console + path
        while True:
            async with self.session.request(method, url, allow_redirects=False, **more) as answer:
                self.seen.append(f"{method} {answer.url}")
                got = Answer(answer.status, str(answer.url), await answer.text(), answer.headers)
            if got.status not in (302, 303):
                return got
            target = got.headers["Location"]
            origin = "{0.scheme}://{0.netloc}".format(urlsplit(url))
            method, url, more = "GET", target if target.startswith("http") else origin + target, {}

    async def enters(self, citizen: Body, back: str = "") -> Answer:
        """Sign in through ESIA as `citizen`, and grant all requested permissions."""
        await self.systems.call("gosuslugi", "PUT", "/stand/esia", {"auto_login": citizen["login"]})
        try:
            return await self.get("/link/login" + (f"?return={quote(back, safe='')}" if back else ""))
        finally:
            await self.systems.call("gosuslugi", "PUT", "/stand/esia", {"auto_login": None})

    async def agrees(self, at: int = 0, **changed: str) -> Answer:
        shown = await self.get("/link/consent", at=str(at))
        form = {name: shown.marks(name)[-1] for name in ("mark", "at", "read", "sha256")}
        return await self.post("/link/consent", **(form | {"agreed": "yes"} | changed))

    async def withdraws(self, at: int = 0) -> Answer:
        (mark, *_) = (await self.get("/link")).marks("mark")
        return await self.post("/link/withdraw", mark=mark, at=str(at))


@asynccontextmanager
async def browser(systems: Systems) -> AsyncIterator[Browser]:
    """Yield a browser with its own cookies."""
    async with aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as session:
        yield Browser(systems, session)
