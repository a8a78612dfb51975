"""An HTTP client for the citizen's page, including the sign-in through ESIA."""

import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote, urlsplit

import aiohttp

from support.e2e.processes import Body, Systems


@dataclass
class PageResponse:
    status: int
    url: str
    text: str
    headers: Any

    def input_values(self, name: str) -> list[str]:
        return re.findall(rf'name="{name}" value="([^"]*)"', self.text)


@dataclass
class Browser:
    """A browser without JavaScript that follows redirects and submits forms."""

    systems: Systems
    session: aiohttp.ClientSession
    requests: list[str] = field(default_factory=list)

    async def get(self, path: str, **query: str) -> PageResponse:
        return await self._request("GET", path, params=query)

    async def post(self, path: str, **form: str) -> PageResponse:
        return await self._request("POST", path, data=form)

    async def _request(self, method: str, path: str, **more: Any) -> PageResponse:
        url = path if path.startswith("http") else self.systems.console + path
        while True:
            async with self.session.request(method, url, allow_redirects=False, **more) as response:
                self.requests.append(f"{method} {response.url}")
                result = PageResponse(
                    response.status, str(response.url), await response.text(), response.headers
                )
            if result.status not in (302, 303):
                return result
            target = result.headers["Location"]
            origin = "{0.scheme}://{0.netloc}".format(urlsplit(url))
            method = "GET"
            url = target if target.startswith("http") else origin + target
            more = {}

    async def sign_in(self, citizen: Body, return_url: str = "") -> PageResponse:
        """Sign in through ESIA as `citizen`, and grant all requested permissions."""
        await self.systems.call("gosuslugi", "PUT", "/stand/esia", {"auto_login": citizen["login"]})
        try:
            return await self.get(
                "/link/login" + (f"?return={quote(return_url, safe='')}" if return_url else "")
            )
        finally:
            await self.systems.call("gosuslugi", "PUT", "/stand/esia", {"auto_login": None})

    async def give_consent(self, at: int = 0, **changed: str) -> PageResponse:
        consent_page = await self.get("/link/consent", at=str(at))
        form = {name: consent_page.input_values(name)[-1] for name in ("mark", "read", "sha256")}
        # The previous release's form names the policy only by its position.
        form |= {name: value for name in ("policy", "at") for value in consent_page.input_values(name)[-1:]}
        return await self.post("/link/consent", **(form | {"agreed": "yes"} | changed))

    async def withdraw_consent(self, at: int = 0) -> PageResponse:
        home = await self.get("/link")
        card = home.text.split('<article class="card" data-state=')[1 + at]
        (policy,) = re.findall(r'name="policy" value="([^"]*)"', card)
        return await self.post("/link/withdraw", mark=home.input_values("mark")[0], policy=policy)


@asynccontextmanager
async def browser(systems: Systems) -> AsyncIterator[Browser]:
    """Yield a browser with its own cookies."""
    async with aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as session:
        yield Browser(systems, session)
