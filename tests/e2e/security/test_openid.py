"""Tests for sign-in through a real third-party OpenID provider that requires PKCE."""

from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path

import aiohttp
import pytest
from structlog.testing import capture_logs

from medmost.domain.errors import Fatal
from support.config_files import load_with
from support.console.server import ConsoleEnv, console_env
from support.fakes.oidc_provider import SECRET, Person, openid_provider


@pytest.fixture
def provider(monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    monkeypatch.setenv("AUTHLIB_INSECURE_TRANSPORT", "1")  # the test provider uses plain HTTP
    users = [
        Person("17", {"preferred_username": "Ivanova@clinic.example", "groups": ["staff", "mm-seniors"]}),
        Person("18", {"preferred_username": "operator", "groups": "mm-operators"}),
        Person("19", {"preferred_username": "petrov", "groups": ["staff"]}),
        Person("20", {}, {"preferred_username": "anna", "groups": ["clerks"]}),
        Person("21", {}, {"preferred_username": "anna", "groups": ["doctors"]}),
        Person("22", {}, {"sub": "17", "groups": ["mm-seniors"]}),
        Person("23", {}),
    ]
    with openid_provider(users) as issuer:
        yield issuer


@pytest.fixture
async def env(tmp_path: Path, provider: str) -> AsyncIterator[ConsoleEnv]:
    table = f"""
        [openid]
        issuer = "{provider}"
        client_id = "medmost"
        client_secret = "file:secrets/openid"
        roles = {{mm-seniors = "senior", mm-operators = "operator", clerks = "clerk", doctors = "doctor"}}
    """
    settings = load_with(tmp_path / "config", main=table, openid=SECRET).openid
    async with console_env(tmp_path, openid=settings) as server:
        yield server


@asynccontextmanager
async def browser(env: ConsoleEnv) -> AsyncIterator[aiohttp.ClientSession]:
    async with aiohttp.ClientSession(env.url, cookie_jar=aiohttp.CookieJar(unsafe=True)) as client:
        yield client


async def openid_sign_in(
    client: aiohttp.ClientSession, sub: str, next_path: str = "/stages", *, state_prefix: str = ""
) -> tuple[int, str]:
    """Sign in through the provider as `sub`. Return the status and path of the final page."""
    async with client.get("/sign-in/openid", params={"next": next_path}, allow_redirects=False) as response:
        provider_url = response.headers["location"]
    async with client.post(provider_url, data={"sub": sub}, allow_redirects=False) as response:
        callback_url = response.headers["location"]
    async with client.get(
        callback_url.replace("state=", f"state={state_prefix}"), headers={"Accept": "text/html"}
    ) as response:
        return response.status, response.url.path


@pytest.mark.parametrize("sub", ["17", "19"], ids=["signed in", "rejected"])
async def test_sign_out_makes_the_provider_ask_again(env: ConsoleEnv, sub: str) -> None:
    async def prompts() -> bool:
        async with client.get("/sign-in/openid", allow_redirects=False) as response:
            return "prompt=login" in response.headers["location"]

    async with browser(env) as client:
        assert not await prompts()
        status, _ = await openid_sign_in(client, sub)
        if status == 200:
            csrf = (await (await client.get("/sign-in/session")).json())["csrf"]
            response = await client.post("/sign-out", data={"_csrf": csrf})
        else:
            assert "/sign-in/openid/leave" in await (await client.get("/sign-in/openid/return")).text()
            response = await client.get("/sign-in/openid/leave")
        assert "закройте все окна браузера" in await response.text()
        assert (await client.get("/api/v1/users")).status == 401
        assert await prompts()


async def test_provider_user_gets_mapped_role(env: ConsoleEnv) -> None:
    async with browser(env) as client:
        assert await openid_sign_in(client, "17") == (200, "/stages")
        async with client.get("/") as response:
            assert "ivanova" in await response.text()
    _, users = await env.operate("user.list")
    assert ("ivanova", "senior") in {(user["name"], user["role"]) for user in users}


async def test_local_account_is_not_taken_over(env: ConsoleEnv) -> None:
    async with browser(env) as client:
        assert await openid_sign_in(client, "18") == (200, "/stages")
        # An account without a password cannot sign in with an empty one.
        form = {"name": "operator.2", "password": ""}
        async with client.post("/sign-in", data=form) as response:
            assert response.status == 401
    _, users = await env.operate("user.list")
    assert {user["name"]: user["by"] for user in users if "operator" in user["name"]} == {
        "operator": "test",
        "operator.2": "openid",
    }


async def test_openid_user_password_and_role_cannot_be_set_locally(env: ConsoleEnv) -> None:
    async with browser(env) as client:
        assert (await openid_sign_in(client, "17"))[0] == 200
    for operation, args in (("user.passwd", {"password": "Stand-pult-2"}), ("user.role", {"role": "admin"})):
        with pytest.raises(Fatal, match="MM-USER-OPENID"):
            await env.operate(operation, name="ivanova", actor="admin", **args)


async def test_user_without_role_is_rejected(env: ConsoleEnv) -> None:
    async with browser(env) as client:
        with capture_logs() as logs:
            assert await openid_sign_in(client, "19") == (403, "/sign-in/openid/return")
    assert [entry["groups"] for entry in logs if "openid.roles" in entry["event"]] == ["staff"]
    assert "petrov" not in {user["name"] for user in (await env.operate("user.list"))[1]}


async def test_disabled_user_is_rejected(env: ConsoleEnv) -> None:
    async with browser(env) as client:
        assert (await openid_sign_in(client, "17"))[0] == 200
        await env.operate("user.disable", name="ivanova", actor="admin")
        async with client.get("/", headers={"Accept": "text/html"}, allow_redirects=False) as response:
            assert response.status == 303
        assert (await openid_sign_in(client, "17"))[0] == 403


async def test_callback_with_wrong_state_is_rejected(env: ConsoleEnv) -> None:
    async with browser(env) as client:
        assert await openid_sign_in(client, "17", state_prefix="x") == (403, "/sign-in/openid/return")
        client.cookie_jar.clear()  # simulates a victim who opens a link with another user's code
        async with client.get("/sign-in/openid/return?code=1&state=2") as response:
            assert response.status == 403


async def test_reauthentication_requires_same_user(env: ConsoleEnv) -> None:
    async with browser(env) as client:
        assert (await openid_sign_in(client, "17"))[0] == 200
        # Reauthentication succeeds, but the senior role has no access to this page.
        assert await openid_sign_in(client, "17", "/users") == (403, "/users")
        assert await openid_sign_in(client, "18") == (403, "/sign-in/openid/return")


async def test_provider_tokens_are_not_sent_to_browser(env: ConsoleEnv) -> None:
    async with browser(env) as client:
        assert (await openid_sign_in(client, "17"))[0] == 200
        cookies = {cookie.key: cookie.value for cookie in client.cookie_jar if cookie.value}
        assert (cookies.pop("medmost_provider"), cookies.keys()) == ("1", {"medmost"})
        assert not [cookie for cookie in client.cookie_jar if cookie.value.startswith("ey")], (
            "a cookie contains a JWT"
        )


async def test_cross_site_request_cannot_start_sign_in(env: ConsoleEnv) -> None:
    async with browser(env) as client:
        cross_site = {"Sec-Fetch-Site": "cross-site"}
        async with client.get(
            "/sign-in/openid?next=/stages", headers=cross_site, allow_redirects=False
        ) as response:
            assert response.headers["location"] == "/sign-in?next=%2Fstages"


@pytest.mark.parametrize(
    ("sub", "role", "name", "value"),
    [("20", "clerk", "organization", "1.2.643.5.1"), ("21", "doctor", "snils", "11223344595")],
)
async def test_clinic_and_snils_survive_sign_in(
    env: ConsoleEnv, sub: str, role: str, name: str, value: str
) -> None:
    """The names and groups of these users are available only from UserInfo."""
    async with browser(env) as earlier, browser(env) as later:
        assert (await openid_sign_in(earlier, sub, "/own"))[0] == 200
        await env.operate("user.role", name="anna", role=role, actor="admin", **{name: value})
        assert (await openid_sign_in(later, sub, "/own"))[0] == 200
        for client in (earlier, later):
            token = next(cookie.value for cookie in client.cookie_jar if cookie.key == "medmost")
            assert getattr(await env.console.state.ports.auth.authenticate(token), name) == value


@pytest.mark.parametrize(("sub", "text"), [("22", "не удалось проверить ответ"), ("23", "groups")])
async def test_unusable_user_info_is_explained(env: ConsoleEnv, sub: str, text: str) -> None:
    async with browser(env) as client:
        async with client.get("/sign-in/openid", allow_redirects=False) as response:
            provider_url = response.headers["location"]
        async with client.post(provider_url, data={"sub": sub}) as response:
            assert response.status == 403
            assert text in await response.text()
