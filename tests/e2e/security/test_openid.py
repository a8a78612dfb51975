"""Sign-in through an organisation's OpenID provider: a real one, of foreign code, that insists on PKCE."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import aiohttp
import pytest

from medmost.config.settings import OpenId
from medmost.domain.errors import Fatal
from support.console.server import Office, office
from support.fakes.oidc_provider import SECRET, Person, openid_provider

ROLES: dict[str, Any] = {"mm-seniors": "senior", "mm-operators": "operator"}


@pytest.fixture
def provider(monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    monkeypatch.setenv("AUTHLIB_INSECURE_TRANSPORT", "1")  # it speaks plain http here
    people = [
        Person("17", {"preferred_username": "Ivanova@clinic.example", "groups": ["staff", "mm-seniors"]}),
        Person("18", {"preferred_username": "operator", "groups": "mm-operators"}),
        Person("19", {"preferred_username": "petrov", "groups": ["staff"]}),
    ]
    with openid_provider(people) as issuer:
        yield issuer


@pytest.fixture
async def here(tmp_path: Path, provider: str) -> AsyncIterator[Office]:
    ours = OpenId(issuer=provider, client_id="medmost", client_secret=SECRET, roles=ROLES)
    async with office(tmp_path, openid=ours) as made:
        yield made


@asynccontextmanager
async def browser(here: Office) -> AsyncIterator[aiohttp.ClientSession]:
    async with aiohttp.ClientSession(here.url, cookie_jar=aiohttp.CookieJar(unsafe=True)) as client:
        yield client


async def comes(
    client: aiohttp.ClientSession, sub: str, back: str = "/stages", *, spoil: str = ""
) -> tuple[int, str]:
    """Through the provider as this person; status and path of the page where that ends."""
    async with client.get("/sign-in/openid", params={"next": back}, allow_redirects=False) as answer:
        where = answer.headers["location"]
    async with client.post(where, data={"sub": sub}, allow_redirects=False) as answer:
        home = answer.headers["location"]
    async with client.get(
        home.replace("state=", f"state={spoil}"), headers={"Accept": "text/html"}
    ) as answer:
        return answer.status, answer.url.path


async def test_provider_lets_people_in_with_their_role(here: Office) -> None:
    async with browser(here) as client:
        assert await comes(client, "17") == (200, "/stages")
        async with client.get("/") as answer:
            assert "ivanova" in await answer.text()
    _, people = await here.does("user.list")
    assert ("ivanova", "senior") in {(one["name"], one["role"]) for one in people}


async def test_name_of_a_local_account_is_not_taken_over(here: Office) -> None:
    async with browser(here) as client:
        assert await comes(client, "18") == (200, "/stages")
        # nobody comes in by password under a name that has none
        form = {"name": "operator.2", "password": ""}
        async with client.post("/sign-in", data=form) as answer:
            assert answer.status == 401
    _, people = await here.does("user.list")
    assert {one["name"]: one["by"] for one in people if "operator" in one["name"]} == {
        "operator": "test", "operator.2": "openid",
    }  # fmt: skip


async def test_password_opens_no_way_past_the_provider(here: Office) -> None:
    async with browser(here) as client:
        assert (await comes(client, "17"))[0] == 200
    for act, told in (("user.passwd", {"password": "Stand-pult-2"}), ("user.role", {"role": "admin"})):
        with pytest.raises(Fatal, match="MM-USER-OPENID"):
            await here.does(act, name="ivanova", actor="admin", **told)


async def test_without_a_role_nobody_is_let_in(here: Office) -> None:
    async with browser(here) as client:
        assert await comes(client, "19") == (403, "/sign-in/openid/return")
    assert "petrov" not in {one["name"] for one in (await here.does("user.list"))[1]}


async def test_disabled_person_stays_out(here: Office) -> None:
    async with browser(here) as client:
        assert (await comes(client, "17"))[0] == 200
        await here.does("user.disable", name="ivanova", actor="admin")
        async with client.get("/", headers={"Accept": "text/html"}, allow_redirects=False) as answer:
            assert answer.status == 303
        assert (await comes(client, "17"))[0] == 403


async def test_answer_to_another_question_is_refused(here: Office) -> None:
    async with browser(here) as client:
        assert await comes(client, "17", spoil="x") == (403, "/sign-in/openid/return")
        client.cookie_jar.clear()  # a link with somebody else's code, opened by a victim
        async with client.get("/sign-in/openid/return?code=1&state=2") as answer:
            assert answer.status == 403


async def test_provider_confirms_who_sits_at_an_open_session(here: Office) -> None:
    async with browser(here) as client:
        assert (await comes(client, "17"))[0] == 200
        assert await comes(client, "17", "/users") == (403, "/users")  # proved; the page is not a senior's
        assert await comes(client, "18") == (403, "/sign-in/openid/return")


async def test_browser_gets_no_token_of_the_provider(here: Office) -> None:
    async with browser(here) as client:
        assert (await comes(client, "17"))[0] == 200
        assert {cookie.key for cookie in client.cookie_jar if cookie.value} == {"medmost"}
        assert not [cookie for cookie in client.cookie_jar if cookie.value.startswith("ey")], (
            "a token in JSON"
        )


async def test_no_other_site_signs_anybody_in(here: Office) -> None:
    async with browser(here) as client:
        foreign = {"Sec-Fetch-Site": "cross-site"}
        async with client.get(
            "/sign-in/openid?next=/stages", headers=foreign, allow_redirects=False
        ) as answer:
            assert answer.headers["location"] == "/sign-in?next=%2Fstages"
