"""Tests for security headers, cookies, sessions and the handling of malformed requests."""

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

from medmost.auth.roles import Role
from medmost.store.schema import upgrade
from medmost.web.rendering import STATIC
from support.console.permissions import TABLE, address
from support.console.server import Client, ConsoleEnv, console_env
from support.console.sign_in import BusyBackend, SignInEnv, opened
from support.console.users import PASSWORD, csrf, sign_in
from support.paths import ROOT

pytestmark = pytest.mark.slow


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as server:
        yield server


@asynccontextmanager
async def behind_a_proxy(directory: Path) -> AsyncIterator[tuple[SignInEnv, aiohttp.ClientSession]]:
    """Yield a console whose public URL is HTTPS, and a client that connects to it without the proxy."""
    async with (
        opened(directory, secure=True, context=BusyBackend()) as console,
        aiohttp.ClientSession(console.url) as client,
    ):
        yield console, client


def session_token(client: Client) -> str:
    return next(cookie.value for cookie in client.session.cookie_jar if cookie.key == "medmost")


async def post_form(client: Client, path: str, **form: str) -> Mapping[str, str]:
    """Submit a form and return the response headers."""
    async with client.session.post(path, data=form, allow_redirects=False) as response:
        return response.headers


async def session_status(env: ConsoleEnv, token: str) -> int:
    """Return the HTTP status of a request that is authenticated with `token`."""
    headers = {"Authorization": f"Bearer {token}"}
    async with (
        aiohttp.ClientSession(env.url) as client,
        client.get("/api/v1/session", headers=headers) as response,
    ):
        return response.status


async def test_every_response_has_hsts_header(tmp_path: Path) -> None:
    async with behind_a_proxy(tmp_path) as (_, client):
        for path in ("/sign-in", "/nothing", "/static/console.css", "/api/v1/users"):
            async with client.get(path) as response:
                assert response.headers["Strict-Transport-Security"] == "max-age=31536000; includeSubDomains"


async def test_every_cookie_is_host_only(tmp_path: Path) -> None:
    async with behind_a_proxy(tmp_path) as (_, client):
        form = {"name": "viewer", "password": PASSWORD}
        async with client.post("/sign-in?lang=en", data=form, allow_redirects=False) as response:
            cookies = response.headers.getall("Set-Cookie")
        async with client.get("/sign-in?lang=en") as response:
            cookies += response.headers.getall("Set-Cookie")
        assert {cookie.partition("=")[0] for cookie in cookies} == {"__Host-medmost", "__Host-lang"}
        for cookie in cookies:
            assert {"Secure", "HttpOnly", "Path=/", "SameSite=lax"} <= set(cookie.split("; ")), cookie


async def test_language_cookie_works_over_https(tmp_path: Path) -> None:
    english = {"Cookie": "__Host-lang=en"}
    async with behind_a_proxy(tmp_path) as (_, client), client.get("/sign-in", headers=english) as response:
        assert '<html lang="en"' in await response.text()


async def test_cors_is_not_enabled(env: ConsoleEnv) -> None:
    async with env.browser("senior") as client:
        for path in ("/", "/api/v1/conflicts", "/metrics", "/api/v1/status"):
            async with client.session.get(path, headers={"Origin": "https://e.example"}) as response:
                assert [name for name in response.headers if name.startswith("Access-Control-")] == []


async def test_sign_out_clears_site_data(env: ConsoleEnv) -> None:
    async with env.browser("senior") as client:
        assert (await post_form(client, "/sign-out", _csrf=client.csrf_token))[
            "Clear-Site-Data"
        ] == '"cache", "storage"'


async def test_trace_method_is_rejected(env: ConsoleEnv) -> None:
    async with aiohttp.ClientSession(env.url) as client, client.request("TRACE", "/health/live") as response:
        assert response.status == 405


async def test_request_smuggling_is_rejected(env: ConsoleEnv) -> None:
    """A proxy that uses `Content-Length` and a server that uses the chunks would see different requests."""
    smuggled = "GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n"
    request = (
        f"POST /sign-in HTTP/1.1\r\nHost: x\r\nContent-Length: {5 + len(smuggled)}\r\nTransfer-Encoding: "
        "chunked\r\n"
        f"Content-Type: text/plain\r\n\r\n0\r\n\r\n{smuggled}"
    )
    host, port = env.url.removeprefix("http://").split(":")
    reader, writer = await asyncio.open_connection(host, int(port))
    writer.write(request.encode())
    response = await asyncio.wait_for(reader.read(), 10)
    writer.close()
    await writer.wait_closed()
    assert b"medmost_" not in response
    assert response.startswith(b"HTTP/1.1 400")


async def test_get_requests_do_not_change_state(env: ConsoleEnv) -> None:
    """Links and images on other sites cannot trigger actions, which all require POST, PUT or DELETE."""
    await env.create_conflicts(1)

    async def snapshot() -> list[object]:
        queries = [f"SELECT * FROM {name}" for name in ("conflict", "delivery", "pair", "account")]  # noqa: S608  # table names are constants
        # A view of a patient's values is journaled.
        queries.append("SELECT * FROM journal WHERE act NOT IN ('record.view', 'record.list')")
        return await env.backend.database.read(lambda tx: [tx.execute(query).fetchall() for query in queries])

    for role in (Role.SENIOR, Role.ADMIN, Role.LINK_OFFICER, Role.SECURITY):
        async with env.browser(role.value) as client:
            before = await snapshot()
            for line in TABLE:
                # Print routes are skipped because printing a list is recorded in the journal.
                if (
                    line["method"] != "GET"
                    or line[role] == "no"
                    or line["route"].startswith(("/events", "/print/"))
                ):
                    continue
                async with client.session.get(address(line["route"]), allow_redirects=False) as response:
                    assert response.status < 500 or line["route"] == "/health/ready", line["route"]
            assert await snapshot() == before


@pytest.mark.parametrize("text", ["' OR '1'='1", "x'; DROP TABLE journal; --", "%", "\\", "\x00"])
async def test_filter_value_is_not_interpreted_as_sql(env: ConsoleEnv, text: str) -> None:
    async with env.browser("auditor") as client:
        async with client.session.get("/api/v1/journal", params={"actor": "auditor"}) as response:
            assert (await response.json())["rows"]
        async with client.session.get("/api/v1/journal", params={"actor": text}) as response:
            assert (response.status, (await response.json())["rows"]) == (200, [])


async def test_every_response_declares_content_type(tmp_path: Path) -> None:
    async with opened(tmp_path, context=BusyBackend()) as console, console.browser() as client:
        assert await sign_in(client, "senior") == 303
        headers = {"X-CSRF-Token": await csrf(client)}
        for line in TABLE:
            if line["route"] in ("/sign-out", "/api/v1/session") or line["route"].startswith("/events"):
                continue
            body = {} if line["method"] != "GET" else None
            async with client.request(
                line["method"], address(line["route"]), json=body, headers=headers
            ) as response:
                if await response.read():
                    content_type = response.headers["Content-Type"]
                    assert "json" in content_type or "charset=utf-8" in content_type, (
                        f"{line['route']}: {content_type}"
                    )


async def test_password_field_is_masked_and_allows_pasting(env: ConsoleEnv) -> None:
    async with aiohttp.ClientSession(env.url) as client, client.get("/sign-in") as response:
        (field,) = re.findall(r"<input[^>]*name=\"password\"[^>]*>", await response.text())
    assert 'type="password"' in field
    assert 'autocomplete="current-password"' in field
    assert "paste" not in "".join(path.read_text(encoding="utf-8") for path in STATIC.glob("[!hiu]*.js"))


async def test_passwords_do_not_expire(env: ConsoleEnv) -> None:
    """The test accounts have a creation date in 1970."""
    async with env.browser("viewer") as client:
        assert (await client.request("GET", "/api/v1/session"))[0] == 200


async def test_new_database_has_no_accounts(tmp_path: Path) -> None:
    upgrade.upgrade(tmp_path / "state.db")
    with closing(sqlite3.connect(tmp_path / "state.db")) as connection:
        assert connection.execute("SELECT count(*) FROM account").fetchone() == (0,)


async def test_sign_in_replaces_session_token(env: ConsoleEnv) -> None:
    async with env.browser("viewer") as client:
        old_token = session_token(client)
        assert len(old_token) >= 43, "256 bits"
        assert await sign_in(client.session, "viewer") == 303
        assert session_token(client) != old_token
        assert await session_status(env, old_token) == 401


async def test_ended_session_is_rejected(env: ConsoleEnv) -> None:
    """Sign-out, a password reset and disabling an account each end the session, but not those of others."""
    async with env.browser("senior") as other:
        for role, operation, args in (
            ("viewer", "", {}),
            ("operator", "user.passwd", {"password": "семь слонов варят кашу"}),
            ("clerk", "user.disable", {}),
        ):
            async with env.browser(role) as client:
                old_token = session_token(client)
                assert await session_status(env, old_token) == 200
                if operation:
                    await env.operate(operation, name=role, actor="admin", **args)
                else:
                    await post_form(client, "/sign-out", _csrf=client.csrf_token)
                assert await session_status(env, old_token) == 401
        assert await session_status(env, session_token(other)) == 200


async def test_every_page_has_sign_out_form(env: ConsoleEnv) -> None:
    async with env.browser("senior") as client:
        for path in ("/", "/tasks?cause=conflict", "/stages", "/notices", "/help", "/sign-in/again"):
            async with client.session.get(path) as response:
                assert 'action="/sign-out"' in await response.text(), path


async def test_body_field_is_not_read_from_query_string(env: ConsoleEnv) -> None:
    """Body fields and query parameters are not interchangeable."""
    async with env.browser("senior") as client:
        status, problem = await client.request("POST", "/api/v1/search?number=7756410834123467", {})
        assert (status, problem["code"]) == (400, "MM-WEB-REQUEST")


async def test_rejected_requests_are_logged(env: ConsoleEnv) -> None:
    with capture_logs() as log:
        async with env.browser("viewer") as client:
            await client.request("GET", "/api/v1/users")
            await post_form(client, "/mappings/policy/try", text="{}")
            await post_form(client, "/sign-in", name="nobody", password="x")
    lines = {(line["event"], line.get("route") or line.get("code")) for line in log}
    assert {
        ("access denied for role", "/api/v1/users"),
        ("request failed", "MM-WEB-CSRF"),
        ("sign-in rejected", None),
    } <= lines


def test_no_default_password_is_shipped() -> None:
    """A deployment requires passwords, and the example file leaves them empty."""
    deploy = ROOT / "deploy"
    password_settings = re.findall(
        r"^(\w*PASSWORD\w*)=(.*)$", (deploy / "example.env").read_text(encoding="utf-8"), re.MULTILINE
    )
    assert password_settings
    assert {value for _, value in password_settings} == {""}
    assert "POSTGRES_PASSWORD:?" in (deploy / "compose.yaml").read_text(encoding="utf-8")


def test_request_bodies_forbid_unknown_fields(env: ConsoleEnv) -> None:
    """Every request body struct of the API rejects unknown fields."""
    bodies = set()
    for route in env.console.routes:
        for handler in getattr(route, "route_handlers", ()):
            if "data" in (parameters := handler.parsed_fn_signature.parameters):
                body = parameters["data"].annotation
                body = get_args(body)[0] if get_origin(body) is Annotated else body
                if isinstance(body, type) and issubclass(body, msgspec.Struct):
                    bodies.add(body)
    assert len(bodies) > 20
    assert [body for body in bodies if not body.__struct_config__.forbid_unknown_fields] == []
