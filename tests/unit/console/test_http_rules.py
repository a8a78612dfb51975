"""Tests for the standard HTTP behavior that clients and monitoring tools expect (RFC 9110)."""

from collections.abc import AsyncIterator
from pathlib import Path

import lxml.html
import pytest

from support.console.server import Client, ConsoleEnv, console_env

pytestmark = pytest.mark.slow


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as server:
        yield server


@pytest.fixture
async def anonymous(env: ConsoleEnv) -> AsyncIterator[Client]:
    async with env.browser("viewer") as client:
        client.session.cookie_jar.clear()
        yield client


@pytest.mark.parametrize(
    "path", ["/health/live", "/metrics", "/api/v1/status", "/static/console.css", "/events"]
)
async def test_head_returns_no_body(anonymous: Client, path: str) -> None:
    async with anonymous.session.head(path) as response:
        assert (response.status, await response.read()) == (200, b"")


async def test_error_responses_include_required_headers(anonymous: Client) -> None:
    async with anonymous.session.delete("/health/live") as response:
        assert response.status == 405
        assert {"GET", "HEAD"} <= set(response.headers["Allow"].split(", "))
    async with anonymous.session.get("/api/v1/links") as response:
        assert response.status == 401
        assert response.headers["WWW-Authenticate"].startswith("Bearer")


@pytest.mark.parametrize(
    ("accept_language", "language"),
    [
        ("en;q=0.1, ru;q=0.9", "ru"),
        ("de, en-GB;q=0.8, ru;q=0.5", "en"),
        ("en, ru", "en"),
        ("en;q=0", "ru"),
        ("fr", "ru"),
    ],
)
async def test_accept_language_selects_response_language(
    anonymous: Client, accept_language: str, language: str
) -> None:
    async with anonymous.session.get(
        "/api/v1/links", headers={"Accept-Language": accept_language}
    ) as response:
        assert response.headers["Content-Language"] == language


async def test_content_type_has_one_charset(env: ConsoleEnv, anonymous: Client) -> None:
    async with anonymous.session.get("/metrics") as response:
        assert response.headers["Content-Type"].count("charset") == 1
    async with env.browser("senior") as client:
        form = {"_csrf": client.csrf_token, "format": "csv"}
        async with client.session.post("/exports/conflicts", data=form) as response:
            assert response.headers["Content-Type"] == "text/csv; charset=utf-8"


async def test_only_allowed_stages_are_offered(env: ConsoleEnv) -> None:
    # A trial that starts at `full` can return there by its cancellation.
    await env.operate("stage.set", kind="policy", stage="observe", actor="anna")
    await env.operate("stage.set", kind="policy", stage="double-entry", actor="anna")
    async with env.browser("senior") as client:
        page = lxml.html.fromstring((await client.request("GET", "/stages"))[1].decode())
        offered = {
            row.get("data-stage"): row.xpath(".//select[@name='stage']//@value")
            for row in page.xpath("//tr[@data-stage]")
        }
        assert "full" in offered["organization"]
        assert "shadow" not in offered["policy"], (
            "a kind that is entered in both systems uses double entry instead of shadow"
        )
        assert "full" not in offered["policy"], "a kind on trial must meet its promotion criteria"
        form = {"_csrf": client.csrf_token, "stage": "full"}
        async with client.session.post(
            "/stages/policy", data=form, headers={"Accept": "text/html"}
        ) as response:
            text = await response.text()
    assert response.status == 400
    assert 'data-stage="policy"' in text, "the error is displayed on the page that sent the form"


async def test_failed_recheck_is_displayed_as_warning(env: ConsoleEnv) -> None:
    async with (
        env.browser("senior") as client,
        client.session.get("/tasks?cause=held&said=held_again") as response,
    ):
        text = await response.text()
    assert '<p class="warning" role="alert">Причина не устранена' in text
    assert "Причина устранена" not in text
