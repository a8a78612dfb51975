"""Who gets in, for how long, and what nobody can do in another's name."""

from __future__ import annotations

import asyncio
import sqlite3
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import aiohttp
import orjson
import pytest
from litestar import Litestar

from e2e.console.test_console import House
from medmost.auth.sessions import ABSOLUTE, FRESH, IDLE
from medmost.auth.throttle import TRIES, WITHIN
from medmost.console.app import make_console
from medmost.domain.errors import Transient
from medmost.server.http import serve
from support.console.users import PASSWORD, csrf, gate_with_people, sign_in


class Clock:
    def __init__(self) -> None:
        self.at = 1_800_000_000.0

    def now(self) -> float:
        return self.at


class Door:
    """A console over a real state, and its clock."""

    def __init__(self, url: str, clock: Clock, state: Path, app: Litestar, asked: list[str]) -> None:
        self.url, self.clock, self.state, self.app, self.asked = url, clock, state, app, asked

    @asynccontextmanager
    async def browser(self) -> AsyncIterator[aiohttp.ClientSession]:
        async with aiohttp.ClientSession(self.url, cookie_jar=aiohttp.CookieJar(unsafe=True)) as client:
            yield client

    def journal(self) -> list[tuple[str, str]]:
        with sqlite3.connect(self.state) as base:
            told = [orjson.loads(row[0]) for row in base.execute("SELECT entry FROM journal ORDER BY seq")]
        return [(one["act"], one["actor"]) for one in told]


@asynccontextmanager
async def opened(folder: Path, *, secure: bool = False, context: House | None = None) -> AsyncIterator[Door]:
    clock, context = Clock(), context or House()
    async with gate_with_people(folder, clock.now, secure=secure) as gate:
        context.gate = gate
        stop, port = asyncio.Event(), asyncio.get_running_loop().create_future()
        app = make_console(context.ports())
        serving = asyncio.create_task(serve(app, "127.0.0.1", 0, stop, bound=port.set_result))
        url = f"http://127.0.0.1:{await port}"
        try:
            yield Door(url, clock, folder / "console.db", app, getattr(context, "asked", []))
        finally:
            stop.set()
            await serving


@pytest.fixture
async def door(tmp_path: Path) -> AsyncIterator[Door]:
    async with opened(tmp_path) as door:
        yield door


async def status(client: aiohttp.ClientSession, path: str = "/") -> int:
    async with client.get(path, headers={"Accept": "text/html"}, allow_redirects=False) as answer:
        return answer.status


async def test_stranger_is_led_to_sign_in(door: Door) -> None:
    async with door.browser() as client:
        async with client.get("/", headers={"Accept": "text/html"}) as answer:
            assert answer.url.path == "/sign-in"
            assert "Вход в пульт" in await answer.text()
        async with client.get("/events/conflicts") as answer:
            assert answer.status == 401
            assert (await answer.json(content_type=None))["code"] == "MM-WEB-SIGN-IN"


async def test_right_password_lets_in_and_out(door: Door) -> None:
    async with door.browser() as client:
        assert await sign_in(client, "operator") == 303
        assert await status(client) == 200
        mark = await csrf(client)
        async with client.post("/sign-out", data={"_csrf": mark}) as answer:
            assert answer.url.path == "/sign-in"
        assert await status(client) == 303
    assert door.journal() == [("sign-in", "operator"), ("sign-out", "operator")]


async def test_wrong_password_and_name_look_alike(door: Door) -> None:
    told = []
    async with door.browser() as client:
        for name in ("operator", "nobody"):
            form = {"name": name, "password": "wrong-password"}
            async with client.post("/sign-in", data=form) as answer:
                assert answer.status == 401
                told.append((await answer.text()).replace(name, ""))
    assert told[0] == told[1]
    assert "не подходят" in told[0]
    assert door.journal() == [("sign-in.refused", "operator")]  # what was typed for a name may be a password


async def test_guessing_is_stopped_for_a_while(door: Door) -> None:
    async with door.browser() as client:
        for _ in range(TRIES):
            assert await sign_in(client, "operator", "wrong-password") == 401
        assert await sign_in(client, "operator") == 429
        assert await sign_in(client, "viewer") == 303
        door.clock.at += WITHIN + 1
        assert await sign_in(client, "operator") == 303


async def test_stranger_shuts_nobody_out(tmp_path: Path) -> None:
    """Behind a proxy, which says where each one sits; what a browser says of itself stands before that."""
    async with opened(tmp_path, secure=True) as door, door.browser() as client:

        async def tries(address: str, password: str) -> int:
            form, headers = (
                {"name": "operator", "password": password},
                {"X-Forwarded-For": f"10.0.0.7, {address}"},
            )
            async with client.post("/sign-in", data=form, headers=headers, allow_redirects=False) as answer:
                return answer.status

        assert [await tries("203.0.113.5", "wrong-password") for _ in range(TRIES + 1)] == [401] * TRIES + [
            429
        ]
        assert await tries("198.51.100.1", PASSWORD) == 303


@pytest.mark.parametrize(("step", "steps"), [(IDLE + 1, 1), (IDLE - 1, int(ABSOLUTE // (IDLE - 1)) + 1)])
async def test_session_ends_by_idling_and_by_age(door: Door, step: float, steps: int) -> None:
    async with door.browser() as client:
        assert await sign_in(client, "operator") == 303
        for _ in range(steps - 1):
            door.clock.at += step
            assert await status(client) == 200
        door.clock.at += step
        assert await status(client) == 303


async def test_act_of_a_foreign_page_is_refused(door: Door) -> None:
    async with door.browser() as client:
        assert await sign_in(client, "operator") == 303
        mark = await csrf(client)
        for headers, form in (
            ({"Origin": "https://evil.example"}, {"_csrf": mark}),
            ({"Sec-Fetch-Site": "cross-site"}, {"_csrf": mark}),
            ({}, {"_csrf": "another"}),
            ({}, {"_csrf": "другая"}),
            ({}, {}),
        ):
            async with client.post("/sign-out", data=form, headers=headers) as answer:
                assert answer.status == 403
                assert (await answer.json(content_type=None))["code"] == "MM-WEB-CSRF"
        assert await status(client) == 200
        async with client.post(
            "/sign-in", data={"name": "viewer", "password": "x"}, headers={"Sec-Fetch-Site": "cross-site"}
        ) as answer:
            assert answer.status == 403


@pytest.mark.parametrize(
    "away", ["https://evil.example/", "//evil.example/", "/\\evil.example", "javascript:alert(1)"]
)
async def test_sign_in_leads_only_to_own_pages(door: Door, away: str) -> None:
    async with door.browser() as client:
        form = {"name": "viewer", "password": "Stand-pult-1", "next": away}
        async with client.post("/sign-in", data=form, allow_redirects=False) as answer:
            assert answer.headers["location"] == "/"


async def test_cookie_is_bound_to_its_host(tmp_path: Path) -> None:
    for secure, name in ((False, "medmost="), (True, "__Host-medmost=")):
        (tmp_path / name).mkdir()
        async with opened(tmp_path / name, secure=secure) as door, door.browser() as client:
            form = {"name": "viewer", "password": "Stand-pult-1"}
            async with client.post("/sign-in", data=form, allow_redirects=False) as answer:
                cookie = answer.headers["set-cookie"]
        assert cookie.startswith(name)
        assert "HttpOnly" in cookie
        assert "SameSite=lax" in cookie
        assert "Path=/" in cookie
        assert "Domain" not in cookie
        assert ("Secure" in cookie) == secure


async def test_grave_act_asks_again_who_it_is(door: Door) -> None:
    async with door.browser() as client:
        assert await sign_in(client, "admin") == 303
        mark = await csrf(client)
        headers = {"Accept": "text/html", "Referer": f"{door.url}/users?said=user"}
        door.clock.at += FRESH + 1
        async with client.post(
            "/users", data={"_csrf": mark}, headers=headers, allow_redirects=False
        ) as answer:
            assert answer.status == 303
            assert answer.headers["location"] == "/sign-in/again?next=%2Fusers%3Fsaid%3Duser"
        async with client.post("/api/v1/users", json={}, headers={"X-CSRF-Token": mark}) as answer:
            assert (answer.status, (await answer.json(content_type=None))["code"]) == (403, "MM-WEB-PROVE")
        form = {"_csrf": mark, "next": "/users"}
        async with client.post("/sign-in/again", data=form | {"password": "wrong-password"}) as answer:
            assert answer.status == 400
        async with client.post(
            "/sign-in/again", data=form | {"password": PASSWORD}, allow_redirects=False
        ) as answer:
            assert (answer.status, answer.headers["location"]) == (303, "/users")
        async with client.post("/api/v1/users", json={}, headers={"X-CSRF-Token": mark}) as answer:
            assert answer.status == 400  # let in; there is nobody in it


class Idle(House):
    """A house whose operations all answer that they cannot now:
    whether a route lets in is all that is asked.
    """

    def __init__(self) -> None:
        super().__init__()
        self.asked: list[str] = []

    async def run(self, request):
        self.asked.append(request.operation)
        raise Transient("MM-STO-BUSY", "состояние занято", "the state is busy")


async def test_wrong_requests_of_the_api_are_problems(tmp_path: Path) -> None:
    async with opened(tmp_path, context=Idle()) as door, door.browser() as client:
        assert await sign_in(client, "senior") == 303
        headers = {"X-CSRF-Token": await csrf(client)}
        for method, path, body in (
            ("GET", "/api/v1/conflicts/99999999999999999999", None),
            ("GET", "/pairs/99999999999999999999", None),
            ("POST", "/api/v1/conflicts/1", {"take": "nobody"}),
            ("POST", "/api/v1/conflicts/1", {"unheard": 1}),
            ("POST", "/api/v1/dead/burn", {"ids": ["1.emias"]}),
            ("POST", "/api/v1/dead/retry", {"ids": []}),
            ("POST", "/api/v1/mappings/policy/try", {"side": "emias", "document": []}),
        ):
            async with client.request(method, path, json=body, headers=headers) as answer:
                assert answer.status == 400, f"{method} {path}: {answer.status}"
                assert (await answer.json(content_type=None))["code"] == "MM-WEB-REQUEST"
        assert door.asked == []
        async with client.get("/api/v1/conflicts?after=x") as answer:
            assert answer.status == 400
        async with client.get("/api/v1/conflicts?after=1&kind=policy") as answer:
            assert answer.status == 503
        assert door.asked == ["conflicts.page"]
