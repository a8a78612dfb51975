"""A second factor at the console: set up by oneself, asked for at each sign-in,
taken away when the phone is lost.
"""

from __future__ import annotations

import re
from base64 import b32decode
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.hashes import SHA1
from cryptography.hazmat.primitives.twofactor.totp import TOTP

from medmost.auth import second_factor
from medmost.auth.roles import Role
from support.console.server import Client, Office, office
from support.console.users import PASSWORD, sign_in

NEW = "семь слонов варят кашу"


@pytest.fixture
async def here(tmp_path: Path) -> AsyncIterator[Office]:
    async with office(tmp_path) as made:
        yield made


class Phone:
    """An application that shows codes; `wait` until it shows the next one."""

    def __init__(self, here: Office, secret: str) -> None:
        self.clock, self.gate = here.town.context.clock, here.console.state.gate
        self.ahead = 0
        self.gate._now = self.now
        self.totp = TOTP(b32decode(secret.replace(" ", "")), 6, SHA1(), 30)  # noqa: S303  # as applications do

    def now(self) -> float:
        return self.clock.now() + self.ahead

    def shows(self) -> str:
        return self.totp.generate(int(self.now())).decode()

    def wait(self) -> None:
        self.ahead += 60


async def page(client: Client, path: str, **form: str) -> str:
    """The answer to a form of the page, or the page itself."""
    ask = client.session.post(path, data={"_csrf": client.mark, **form}) if form else client.session.get(path)
    async with ask as answer:
        return await answer.text()


async def set_up(here: Office, client: Client) -> tuple[Phone, list[str]]:
    (secret,) = re.findall(r'name="secret" value="([A-Z2-7 ]+)"', await page(client, "/own"))
    phone = Phone(here, secret)
    assert "MM-USER-CODE" in await page(client, "/own/code", secret=secret, code="000000")
    spare = re.findall(
        r"<li><code>([A-Z2-7-]+)</code>", await page(client, "/own/code", secret=secret, code=phone.shows())
    )
    assert len(spare) == second_factor.SPARE
    return phone, spare


async def test_a_code_is_asked_for_once_it_was_set_up(here: Office) -> None:
    async with here.browser("senior") as client, here.browser("senior") as other:
        phone, spare = await set_up(here, client)
        assert (await other.ask("GET", "/api/v1/session"))[0] == 401, "other sessions have ended"
        assert await sign_in(other.session, "senior") == 401
        assert await sign_in(other.session, "senior", code=phone.shows()) == 401, "this code was used"
        phone.wait()
        assert await sign_in(other.session, "senior", password="wrong", code=phone.shows()) == 401
        assert await sign_in(other.session, "senior", code=phone.shows()) == 303
        assert await sign_in(other.session, "senior", code=spare[0]) == 303
        assert await sign_in(other.session, "senior", code=spare[0]) == 401
        phone.wait()
        told = {"name": "senior", "password": PASSWORD, "code": phone.shows()}
        assert (await other.ask("POST", "/api/v1/session", told))[0] == 201


async def test_a_lost_phone_is_taken_off(here: Office) -> None:
    async with here.browser("senior") as client:
        await set_up(here, client)
        await here.does("user.forget-code", name="senior", actor="admin")
        assert (await client.ask("GET", "/api/v1/session"))[0] == 401
        assert await sign_in(client.session, "senior") == 303


async def test_a_new_password_keeps_the_code(here: Office) -> None:
    async with here.browser("senior") as client:
        phone, _ = await set_up(here, client)
        await here.does("user.passwd", name="senior", password=NEW, actor="admin")
        phone.wait()
        assert await sign_in(client.session, "senior", password=NEW) == 401
        assert await sign_in(client.session, "senior", password=NEW, code=phone.shows()) == 303


async def test_people_change_their_own_password(here: Office) -> None:
    async with here.browser("viewer") as client, here.browser("viewer") as other:
        assert "MM-WEB-PASSWORD" in await page(client, "/own/password", password="wrong", new=NEW)
        assert "MM-USER-PASSWORD" in await page(client, "/own/password", password=PASSWORD, new="password123")
        assert "Пароль сменён" in await page(client, "/own/password", password=PASSWORD, new=NEW)
        assert (await other.ask("GET", "/api/v1/session"))[0] == 401
        assert await sign_in(other.session, "viewer") == 401
        assert await sign_in(other.session, "viewer", password=NEW) == 303


async def test_people_end_their_other_sessions(here: Office) -> None:
    async with (
        here.browser("viewer") as client,
        here.browser("viewer") as other,
        here.browser("clerk") as somebody,
    ):
        assert "Другие сеансы завершены" in await page(client, "/own/sessions", all="yes")
        assert (await other.ask("GET", "/api/v1/session"))[0] == 401
        assert (await somebody.ask("GET", "/api/v1/session"))[0] == 200


async def test_a_role_that_needs_a_code_does_nothing_before(tmp_path: Path) -> None:
    """Nobody is shut out: who has no code yet signs in as before, and is led to set one up."""
    async with office(tmp_path, with_code=("senior",)) as here, here.browser("senior") as client:
        async with client.session.get("/conflicts", headers={"Accept": "text/html"}) as answer:
            assert answer.url.path == "/own"
        status, told = await client.ask("GET", "/api/v1/conflicts")
        assert (status, told["code"]) == (403, "MM-WEB-FACTOR")
        await set_up(here, client)
        assert (await client.ask("GET", "/api/v1/conflicts"))[0] == 200
        async with here.browser(Role.OPERATOR) as other:
            assert (await other.ask("GET", "/api/v1/conflicts"))[0] == 200
