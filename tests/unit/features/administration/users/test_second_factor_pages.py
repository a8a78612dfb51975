"""Tests for the console's second factor: enrollment, use at sign-in, and reset after a lost phone."""

import re
from base64 import b32decode
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.hashes import SHA1
from cryptography.hazmat.primitives.twofactor.totp import TOTP

from medmost.auth import second_factor
from medmost.auth.roles import Role
from support.console.server import Client, ConsoleEnv, console_env
from support.console.users import PASSWORD, sign_in

pytestmark = pytest.mark.slow

NEW_PASSWORD = "семь слонов варят кашу"


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as server:
        yield server


class Authenticator:
    """A TOTP authenticator app. Call `advance` to move on to a new code."""

    def __init__(self, env: ConsoleEnv, secret: str) -> None:
        self.started = env.backend.context.clock.now()  # the code must not change during a test
        self.auth = env.console.state.auth
        self.offset_seconds = 0
        self.auth._now = self.now
        self.totp = TOTP(b32decode(secret.replace(" ", "")), 6, SHA1(), 30)  # noqa: S303  # as in TOTP apps

    def now(self) -> float:
        return self.started + self.offset_seconds

    def current_code(self) -> str:
        return self.totp.generate(int(self.now())).decode()

    def advance(self) -> None:
        self.offset_seconds += 60


async def fetch_page(client: Client, path: str, **form: str) -> str:
    """Return the page at `path`, or the response to submitting `form` if there is one."""
    request = (
        client.session.post(path, data={"_csrf": client.csrf_token, "seen": "?", **form})
        if form
        else client.session.get(path)
    )
    async with request as response:
        return await response.text()


async def enroll(env: ConsoleEnv, client: Client) -> tuple[Authenticator, list[str]]:
    (secret,) = re.findall(r'name="secret" value="([A-Z2-7 ]+)"', await fetch_page(client, "/own"))
    authenticator = Authenticator(env, secret)
    assert "MM-USER-CODE" in await fetch_page(client, "/own/code", secret=secret, code="000000")
    recovery_codes = re.findall(
        r"<li><code>([A-Z2-7-]+)</code>",
        await fetch_page(client, "/own/code", secret=secret, code=authenticator.current_code()),
    )
    assert len(recovery_codes) == second_factor.RECOVERY_CODE_COUNT
    return authenticator, recovery_codes


async def test_code_is_required_after_enrollment(env: ConsoleEnv) -> None:
    async with env.browser("senior") as client, env.browser("senior") as other:
        authenticator, recovery_codes = await enroll(env, client)
        assert (await other.request("GET", "/api/v1/session"))[0] == 401, "other sessions have ended"
        assert await sign_in(other.session, "senior") == 401
        assert await sign_in(other.session, "senior", code=authenticator.current_code()) == 401, (
            "code already used"
        )
        authenticator.advance()
        assert (
            await sign_in(other.session, "senior", password="wrong", code=authenticator.current_code()) == 401
        )
        assert await sign_in(other.session, "senior", code=authenticator.current_code()) == 303
        assert await sign_in(other.session, "senior", code=recovery_codes[0]) == 303
        assert await sign_in(other.session, "senior", code=recovery_codes[0]) == 401
        authenticator.advance()
        credentials = {"name": "senior", "password": PASSWORD, "code": authenticator.current_code()}
        assert (await other.request("POST", "/api/v1/session", credentials))[0] == 201


async def test_second_factor_can_be_reset(env: ConsoleEnv) -> None:
    async with env.browser("senior") as client:
        await enroll(env, client)
        await env.operate("user.forget-code", name="senior", actor="admin")
        assert (await client.request("GET", "/api/v1/session"))[0] == 401
        assert await sign_in(client.session, "senior") == 303


async def test_password_reset_preserves_second_factor(env: ConsoleEnv) -> None:
    async with env.browser("senior") as client:
        authenticator, _ = await enroll(env, client)
        await env.operate("user.passwd", name="senior", password=NEW_PASSWORD, actor="admin")
        authenticator.advance()
        assert await sign_in(client.session, "senior", password=NEW_PASSWORD) == 401
        assert (
            await sign_in(client.session, "senior", password=NEW_PASSWORD, code=authenticator.current_code())
            == 303
        )


async def test_user_can_change_own_password(env: ConsoleEnv) -> None:
    async with env.browser("viewer") as client, env.browser("viewer") as other:
        assert "MM-WEB-PASSWORD" in await fetch_page(
            client, "/own/password", password="wrong", new=NEW_PASSWORD
        )
        assert "MM-USER-PASSWORD" in await fetch_page(
            client, "/own/password", password=PASSWORD, new="password123"
        )
        assert "Пароль изменён" in await fetch_page(
            client, "/own/password", password=PASSWORD, new=NEW_PASSWORD
        )
        assert (await other.request("GET", "/api/v1/session"))[0] == 401
        assert await sign_in(other.session, "viewer") == 401
        assert await sign_in(other.session, "viewer", password=NEW_PASSWORD) == 303


async def test_user_can_end_other_sessions(env: ConsoleEnv) -> None:
    async with (
        env.browser("viewer") as client,
        env.browser("viewer") as other,
        env.browser("clerk") as clerk,
    ):
        assert "Другие сеансы завершены" in await fetch_page(client, "/own/sessions", all="yes")
        assert (await other.request("GET", "/api/v1/session"))[0] == 401
        assert (await clerk.request("GET", "/api/v1/session"))[0] == 200


async def test_role_requiring_second_factor_is_blocked_until_enrollment(tmp_path: Path) -> None:
    """A user who has no second factor can still sign in, and is redirected to enrollment."""
    async with console_env(tmp_path, second_factor=("senior",)) as env, env.browser("senior") as client:
        async with client.session.get("/tasks?cause=conflict", headers={"Accept": "text/html"}) as response:
            assert response.url.path == "/own"
        status, problem = await client.request("GET", "/api/v1/conflicts")
        assert (status, problem["code"]) == (403, "MM-WEB-FACTOR")
        await enroll(env, client)
        assert (await client.request("GET", "/api/v1/conflicts"))[0] == 200
        async with env.browser(Role.OPERATOR) as other:
            assert (await other.request("GET", "/api/v1/conflicts"))[0] == 200
