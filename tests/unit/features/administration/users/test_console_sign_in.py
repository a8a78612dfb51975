"""Tests for console sign-in, session lifetime and CSRF protection."""

from collections.abc import AsyncIterator
from pathlib import Path

import aiohttp
import pytest

from medmost.auth.sessions import IDLE_TIMEOUT_SECONDS, MAX_SESSION_SECONDS, REAUTH_AFTER_SECONDS
from medmost.auth.throttle import MAX_FAILURES_PER_ADDRESS, WINDOW_SECONDS
from support.console.sign_in import BusyBackend, SignInEnv, opened
from support.console.users import PASSWORD, csrf, sign_in

pytestmark = pytest.mark.slow


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[SignInEnv]:
    async with opened(tmp_path) as env:
        yield env


async def get_status(client: aiohttp.ClientSession, path: str = "/") -> int:
    async with client.get(path, headers={"Accept": "text/html"}, allow_redirects=False) as response:
        return response.status


async def test_anonymous_user_is_redirected_to_sign_in(env: SignInEnv) -> None:
    async with env.browser() as client:
        async with client.get("/", headers={"Accept": "text/html"}) as response:
            assert response.url.path == "/sign-in"
            assert "Вход в веб-консоль" in await response.text()
        async with client.get("/events/conflicts") as response:
            assert response.status == 401
            assert (await response.json(content_type=None))["code"] == "MM-WEB-SIGN-IN"


@pytest.mark.smoke
async def test_user_signs_in_and_out(env: SignInEnv) -> None:
    async with env.browser() as client:
        assert await sign_in(client, "operator") == 303
        assert await get_status(client) == 200
        csrf_token = await csrf(client)
        async with client.post("/sign-out", data={"_csrf": csrf_token}) as response:
            assert response.url.path == "/sign-in"
        assert await get_status(client) == 303
    assert env.journal() == [("sign-in", "operator"), ("sign-out", "operator")]


async def test_wrong_password_and_unknown_user_get_same_response(env: SignInEnv) -> None:
    pages = []
    async with env.browser() as client:
        for name in ("operator", "nobody"):
            form = {"name": name, "password": "wrong-password"}
            async with client.post("/sign-in", data=form) as response:
                assert response.status == 401
                pages.append((await response.text()).replace(name, ""))
    assert pages[0] == pages[1]
    assert "Неверное имя пользователя, пароль или код из приложения" in pages[0]
    # An unknown username is not journaled, because it may be a password typed into the wrong field.
    assert env.journal() == [("sign-in.refused", "operator")]


async def test_repeated_failures_lock_sign_in_temporarily(env: SignInEnv) -> None:
    async with env.browser() as client:
        for _ in range(MAX_FAILURES_PER_ADDRESS):
            assert await sign_in(client, "operator", "wrong-password") == 401
        assert await sign_in(client, "operator") == 429
        assert await sign_in(client, "viewer") == 303
        env.clock.at += WINDOW_SECONDS + 1
        assert await sign_in(client, "operator") == 303


async def test_lockout_does_not_affect_other_addresses(tmp_path: Path) -> None:
    """The client address is the last in `X-Forwarded-For`, because only that one comes from the proxy."""
    async with opened(tmp_path, secure=True) as env, env.browser() as client:

        async def attempt(address: str, password: str) -> int:
            form = {"name": "operator", "password": password}
            headers = {"X-Forwarded-For": f"10.0.0.7, {address}"}
            async with client.post("/sign-in", data=form, headers=headers, allow_redirects=False) as response:
                return response.status

        assert [
            await attempt("203.0.113.5", "wrong-password") for _ in range(MAX_FAILURES_PER_ADDRESS + 1)
        ] == [401] * MAX_FAILURES_PER_ADDRESS + [429]
        assert await attempt("198.51.100.1", PASSWORD) == 303


@pytest.mark.parametrize(
    ("step", "steps"),
    [
        (IDLE_TIMEOUT_SECONDS + 1, 1),
        (IDLE_TIMEOUT_SECONDS - 1, int(MAX_SESSION_SECONDS // (IDLE_TIMEOUT_SECONDS - 1)) + 1),
    ],
)
async def test_session_has_idle_and_absolute_timeouts(env: SignInEnv, step: float, steps: int) -> None:
    async with env.browser() as client:
        assert await sign_in(client, "operator") == 303
        for _ in range(steps - 1):
            env.clock.at += step
            assert await get_status(client) == 200
        env.clock.at += step
        assert await get_status(client) == 303


async def test_cross_site_request_is_rejected(env: SignInEnv) -> None:
    async with env.browser() as client:
        assert await sign_in(client, "operator") == 303
        csrf_token = await csrf(client)
        for headers, form in (
            ({"Origin": "https://evil.example"}, {"_csrf": csrf_token}),
            ({"Sec-Fetch-Site": "cross-site"}, {"_csrf": csrf_token}),
            ({}, {"_csrf": "another"}),
            ({}, {"_csrf": "другая"}),
            ({}, {}),
        ):
            async with client.post("/sign-out", data=form, headers=headers) as response:
                assert response.status == 403
                assert (await response.json(content_type=None))["code"] == "MM-WEB-CSRF"
        assert await get_status(client) == 200
        async with client.post(
            "/sign-in", data={"name": "viewer", "password": "x"}, headers={"Sec-Fetch-Site": "cross-site"}
        ) as response:
            assert response.status == 403


@pytest.mark.parametrize(
    "external_url", ["https://evil.example/", "//evil.example/", "/\\evil.example", "javascript:alert(1)"]
)
async def test_sign_in_redirects_only_to_local_paths(env: SignInEnv, external_url: str) -> None:
    async with env.browser() as client:
        form = {"name": "viewer", "password": "Stand-pult-1", "next": external_url}
        async with client.post("/sign-in", data=form, allow_redirects=False) as response:
            assert response.headers["location"] == "/"


async def test_session_cookie_is_host_only(tmp_path: Path) -> None:
    for secure, name in ((False, "medmost="), (True, "__Host-medmost=")):
        (tmp_path / name).mkdir()
        async with opened(tmp_path / name, secure=secure) as env, env.browser() as client:
            form = {"name": "viewer", "password": "Stand-pult-1"}
            async with client.post("/sign-in", data=form, allow_redirects=False) as response:
                cookie = response.headers["set-cookie"]
        assert cookie.startswith(name)
        assert "HttpOnly" in cookie
        assert "SameSite=lax" in cookie
        assert "Path=/" in cookie
        assert "Domain" not in cookie
        assert ("Secure" in cookie) == secure


async def test_sensitive_action_requires_reauthentication(env: SignInEnv) -> None:
    async with env.browser() as client:
        assert await sign_in(client, "admin") == 303
        csrf_token = await csrf(client)
        headers = {"Accept": "text/html", "Referer": f"{env.url}/users?said=user"}
        env.clock.at += REAUTH_AFTER_SECONDS + 1
        async with client.post(
            "/users", data={"_csrf": csrf_token}, headers=headers, allow_redirects=False
        ) as response:
            assert response.status == 303
            assert response.headers["location"] == "/sign-in/again?next=%2Fusers%3Fsaid%3Duser"
        async with client.post("/api/v1/users", json={}, headers={"X-CSRF-Token": csrf_token}) as response:
            assert (response.status, (await response.json(content_type=None))["code"]) == (
                403,
                "MM-WEB-PROVE",
            )
        form = {"_csrf": csrf_token, "next": "/users"}
        async with client.post("/sign-in/again", data=form | {"password": "wrong-password"}) as response:
            assert response.status == 400
        async with client.post(
            "/sign-in/again", data=form | {"password": PASSWORD}, allow_redirects=False
        ) as response:
            assert (response.status, response.headers["location"]) == (303, "/users")
        async with client.post("/api/v1/users", json={}, headers={"X-CSRF-Token": csrf_token}) as response:
            assert response.status == 400  # authorized, but the body describes no user


async def test_invalid_api_requests_return_problem_details(tmp_path: Path) -> None:
    async with opened(tmp_path, context=BusyBackend()) as env, env.browser() as client:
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
            async with client.request(method, path, json=body, headers=headers) as response:
                assert response.status == 400, f"{method} {path}: {response.status}"
                assert (await response.json(content_type=None))["code"] == "MM-WEB-REQUEST"
        assert env.operations == []
        async with client.get("/api/v1/conflicts?after=x") as response:
            assert response.status == 400
        async with client.get("/api/v1/conflicts?after=1&kind=policy") as response:
            assert response.status == 503
        assert env.operations == ["conflicts.page"]
