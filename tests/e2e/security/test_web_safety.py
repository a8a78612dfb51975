"""What browsers and proxies are told with every answer, and what a request cannot do by its form alone."""

from __future__ import annotations

import asyncio
import re
import sqlite3
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, closing
from pathlib import Path
from typing import Annotated, get_args, get_origin

import aiohttp
import msgspec
import pytest
from structlog.testing import capture_logs

from e2e.security.test_console_sign_in import Door, Idle, opened
from e2e.security.test_who_may import TABLE, address
from medmost.auth.roles import Role
from medmost.store.schema import upgrade
from medmost.web.rendering import STATIC
from support.console.server import Client, Office, office
from support.console.users import PASSWORD, csrf, sign_in
from support.paths import ROOT


@pytest.fixture
async def here(tmp_path: Path) -> AsyncIterator[Office]:
    async with office(tmp_path) as made:
        yield made


@asynccontextmanager
async def behind_a_proxy(folder: Path) -> AsyncIterator[tuple[Door, aiohttp.ClientSession]]:
    """A console whose public address is https; what it sends goes past the proxy as it is."""
    async with opened(folder, secure=True, context=Idle()) as door, aiohttp.ClientSession(door.url) as client:
        yield door, client


def session_of(client: Client) -> str:
    return next(cookie.value for cookie in client.session.cookie_jar if cookie.key == "medmost")


async def send(client: Client, path: str, **form: str) -> Mapping[str, str]:
    """Sends a form; the headers of its answer."""
    async with client.session.post(path, data=form, allow_redirects=False) as answer:
        return answer.headers


async def opens(here: Office, token: str) -> int:
    """The status that a session's token gets."""
    headers = {"Authorization": f"Bearer {token}"}
    async with (
        aiohttp.ClientSession(here.url) as client,
        client.get("/api/v1/session", headers=headers) as answer,
    ):
        return answer.status


async def test_browsers_come_by_https_only(tmp_path: Path) -> None:
    async with behind_a_proxy(tmp_path) as (_, client):
        for path in ("/sign-in", "/nothing", "/static/console.css", "/api/v1/users"):
            async with client.get(path) as answer:
                assert answer.headers["Strict-Transport-Security"] == "max-age=31536000; includeSubDomains"


async def test_every_cookie_is_bound_to_its_host(tmp_path: Path) -> None:
    async with behind_a_proxy(tmp_path) as (_, client):
        form = {"name": "viewer", "password": PASSWORD}
        async with client.post("/sign-in?lang=en", data=form, allow_redirects=False) as answer:
            kept = answer.headers.getall("Set-Cookie")
        async with client.get("/sign-in?lang=en") as answer:
            kept += answer.headers.getall("Set-Cookie")
        assert {cookie.partition("=")[0] for cookie in kept} == {"__Host-medmost", "__Host-lang"}
        for cookie in kept:
            assert {"Secure", "HttpOnly", "Path=/", "SameSite=lax"} <= set(cookie.split("; ")), cookie


async def test_chosen_language_stays_by_https(tmp_path: Path) -> None:
    english = {"Cookie": "__Host-lang=en"}
    async with behind_a_proxy(tmp_path) as (_, client), client.get("/sign-in", headers=english) as answer:
        assert '<html lang="en"' in await answer.text()


async def test_other_sites_read_nothing(here: Office) -> None:
    async with here.browser("senior") as client:
        for path in ("/", "/api/v1/conflicts", "/metrics", "/api/v1/status"):
            async with client.session.get(path, headers={"Origin": "https://e.example"}) as answer:
                assert [name for name in answer.headers if name.startswith("Access-Control-")] == []


async def test_a_browser_forgets_what_it_has_seen(here: Office) -> None:
    async with here.browser("senior") as client:
        assert (await send(client, "/sign-out", _csrf=client.mark))["Clear-Site-Data"] == '"cache", "storage"'


async def test_trace_is_not_answered(here: Office) -> None:
    async with aiohttp.ClientSession(here.url) as client, client.request("TRACE", "/health/live") as answer:
        assert answer.status == 405


async def test_one_request_hides_no_other(here: Office) -> None:
    """A proxy that believes the length and a server that believes the chunks would see different requests."""
    hidden = "GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n"
    told = (
        f"POST /sign-in HTTP/1.1\r\nHost: x\r\nContent-Length: {5 + len(hidden)}\r\nTransfer-Encoding: "
        "chunked\r\n"
        f"Content-Type: text/plain\r\n\r\n0\r\n\r\n{hidden}"
    )
    host, port = here.url.removeprefix("http://").split(":")
    reader, writer = await asyncio.open_connection(host, int(port))
    writer.write(told.encode())
    answer = await asyncio.wait_for(reader.read(), 10)
    writer.close()
    await writer.wait_closed()
    assert b"medmost_" not in answer
    assert answer.startswith(b"HTTP/1.1 400")


async def test_looking_changes_nothing(here: Office) -> None:
    """No link and no picture of another site can act: whatever acts is a POST, PUT or DELETE."""
    await here.disagree(1)

    async def state() -> list[object]:
        queries = [f"SELECT * FROM {name}" for name in ("journal", "conflict", "delivery", "pair", "account")]  # noqa: S608  # constants
        return await here.town.database.read(lambda tx: [tx.execute(query).fetchall() for query in queries])

    for role in (Role.SENIOR, Role.ADMIN, Role.LINK_OFFICER, Role.SECURITY):
        async with here.browser(role.value) as client:
            before = await state()
            for line in TABLE:
                # that somebody has a list on paper is noted in the journal
                if (
                    line["method"] != "GET"
                    or line[role] == "no"
                    or line["route"].startswith(("/events", "/print/"))
                ):
                    continue
                async with client.session.get(address(line["route"]), allow_redirects=False) as answer:
                    assert answer.status < 500 or line["route"] == "/health/ready", line["route"]
            assert await state() == before


@pytest.mark.parametrize("text", ["' OR '1'='1", "x'; DROP TABLE journal; --", "%", "\\", "\x00"])
async def test_a_filter_is_text_and_no_query(here: Office, text: str) -> None:
    async with here.browser("auditor") as client:
        async with client.session.get("/api/v1/journal", params={"actor": "auditor"}) as answer:
            assert (await answer.json())["rows"]
        async with client.session.get("/api/v1/journal", params={"actor": text}) as answer:
            assert (answer.status, (await answer.json())["rows"]) == (200, [])


async def test_every_answer_names_its_type(tmp_path: Path) -> None:
    async with opened(tmp_path, context=Idle()) as door, door.browser() as client:
        assert await sign_in(client, "senior") == 303
        headers = {"X-CSRF-Token": await csrf(client)}
        for line in TABLE:
            if line["route"] in ("/sign-out", "/api/v1/session") or line["route"].startswith("/events"):
                continue
            body = {} if line["method"] != "GET" else None
            async with client.request(
                line["method"], address(line["route"]), json=body, headers=headers
            ) as answer:
                if await answer.read():
                    kind = answer.headers["Content-Type"]
                    assert "json" in kind or "charset=utf-8" in kind, f"{line['route']}: {kind}"


async def test_a_password_is_typed_hidden_and_may_be_pasted(here: Office) -> None:
    async with aiohttp.ClientSession(here.url) as client, client.get("/sign-in") as answer:
        (field,) = re.findall(r"<input[^>]*name=\"password\"[^>]*>", await answer.text())
    assert 'type="password"' in field
    assert 'autocomplete="current-password"' in field
    assert "paste" not in "".join(path.read_text(encoding="utf-8") for path in STATIC.glob("[!hiu]*.js"))


async def test_an_old_password_still_opens(here: Office) -> None:
    """Accounts of these tests were made in 1970."""
    async with here.browser("viewer") as client:
        assert (await client.ask("GET", "/api/v1/session"))[0] == 200


async def test_a_new_state_lets_nobody_in(tmp_path: Path) -> None:
    upgrade.upgrade(tmp_path / "state.db")
    with closing(sqlite3.connect(tmp_path / "state.db")) as base:
        assert base.execute("SELECT count(*) FROM account").fetchone() == (0,)


async def test_each_sign_in_is_a_new_session(here: Office) -> None:
    async with here.browser("viewer") as client:
        former = session_of(client)
        assert len(former) >= 43, "256 bits"
        assert await sign_in(client.session, "viewer") == 303
        assert session_of(client) != former
        assert await opens(here, former) == 401


async def test_an_ended_session_opens_nothing(here: Office) -> None:
    """It ends by a sign-out, by a new password, by disabling; somebody else's goes on."""
    async with here.browser("senior") as other:
        for role, act, args in (
            ("viewer", "", {}),
            ("operator", "user.passwd", {"password": "семь слонов варят кашу"}),
            ("clerk", "user.disable", {}),
        ):
            async with here.browser(role) as client:
                former = session_of(client)
                assert await opens(here, former) == 200
                if act:
                    await here.does(act, name=role, actor="admin", **args)
                else:
                    await send(client, "/sign-out", _csrf=client.mark)
                assert await opens(here, former) == 401
        assert await opens(here, session_of(other)) == 200


async def test_every_page_has_the_way_out(here: Office) -> None:
    async with here.browser("senior") as client:
        for path in ("/", "/conflicts", "/stages", "/notices", "/help", "/sign-in/again"):
            async with client.session.get(path) as answer:
                assert 'action="/sign-out"' in await answer.text(), path


async def test_a_field_comes_from_its_own_place(here: Office) -> None:
    """What a body has to say is not taken from the address, nor the other way round."""
    async with here.browser("senior") as client:
        status, told = await client.ask("POST", "/api/v1/search?number=7756410834123467", {})
        assert (status, told["code"]) == (400, "MM-WEB-REQUEST")


async def test_refusals_are_in_the_log(here: Office) -> None:
    with capture_logs() as log:
        async with here.browser("viewer") as client:
            await client.ask("GET", "/api/v1/users")
            await send(client, "/mappings/policy/try", text="{}")
            await send(client, "/sign-in", name="nobody", password="x")
    lines = {(line["event"], line.get("route") or line.get("code")) for line in log}
    assert {
        ("access denied for role", "/api/v1/users"),
        ("request failed", "MM-WEB-CSRF"),
        ("sign-in rejected", None),
    } <= lines


def test_no_password_is_shipped() -> None:
    """An installation asks for passwords; none of them stands in its example."""
    deploy = ROOT / "deploy"
    asked = re.findall(
        r"^(\w*PASSWORD\w*)=(.*)$", (deploy / "example.env").read_text(encoding="utf-8"), re.MULTILINE
    )
    assert asked
    assert {text for _, text in asked} == {""}
    assert "POSTGRES_PASSWORD:?" in (deploy / "compose.yaml").read_text(encoding="utf-8")


def test_no_body_takes_a_field_too_many(here: Office) -> None:
    """Whatever a call of the API takes refuses what it does not know."""
    bodies = set()
    for route in here.console.routes:
        for handler in getattr(route, "route_handlers", ()):
            if "data" in (taken := handler.parsed_fn_signature.parameters):
                body = taken["data"].annotation
                body = get_args(body)[0] if get_origin(body) is Annotated else body
                if isinstance(body, type) and issubclass(body, msgspec.Struct):
                    bodies.add(body)
    assert len(bodies) > 20
    assert [body for body in bodies if not body.__struct_config__.forbid_unknown_fields] == []
