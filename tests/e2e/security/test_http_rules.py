"""What programs and monitors expect of any web server (RFC 9110)."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from support.console.server import Client, Office, office


@pytest.fixture
async def here(tmp_path: Path) -> AsyncIterator[Office]:
    async with office(tmp_path) as made:
        yield made


@pytest.fixture
async def stranger(here: Office) -> AsyncIterator[Client]:
    async with here.browser("viewer") as client:
        client.session.cookie_jar.clear()
        yield client


@pytest.mark.parametrize(
    "path", ["/health/live", "/metrics", "/api/v1/status", "/static/console.css", "/events"]
)
async def test_head_is_get_without_a_body(stranger: Client, path: str) -> None:
    async with stranger.session.head(path) as answer:
        assert (answer.status, await answer.read()) == (200, b"")


async def test_errors_say_what_would_do(stranger: Client) -> None:
    async with stranger.session.delete("/health/live") as answer:
        assert answer.status == 405
        assert {"GET", "HEAD"} <= set(answer.headers["Allow"].split(", "))
    async with stranger.session.get("/api/v1/links") as answer:
        assert answer.status == 401
        assert answer.headers["WWW-Authenticate"].startswith("Bearer")


@pytest.mark.parametrize(
    ("wish", "language"),
    [
        ("en;q=0.1, ru;q=0.9", "ru"),
        ("de, en-GB;q=0.8, ru;q=0.5", "en"),
        ("en, ru", "en"),
        ("en;q=0", "ru"),
        ("fr", "ru"),
    ],
)
async def test_the_preferred_language_answers(stranger: Client, wish: str, language: str) -> None:
    async with stranger.session.get("/api/v1/links", headers={"Accept-Language": wish}) as answer:
        assert answer.headers["Content-Language"] == language


async def test_a_type_has_one_charset(here: Office, stranger: Client) -> None:
    async with stranger.session.get("/metrics") as answer:
        assert answer.headers["Content-Type"].count("charset") == 1
    async with here.browser("senior") as client:
        form = {"_csrf": client.mark, "format": "csv"}
        async with client.session.post("/exports/conflicts", data=form) as answer:
            assert answer.headers["Content-Type"] == "text/csv; charset=utf-8"


async def test_only_possible_stages_are_offered(here: Office) -> None:
    await here.does("stage.set", kind="policy", stage="double-entry", actor="anna")
    _, told = await here.does("stage.show", possible=True)
    assert "full" in told["organization"]["possible"]
    assert "shadow" not in told["policy"]["possible"], (
        "a kind that people enter twice is tried in double entry"
    )
    assert "full" not in told["policy"]["possible"], "a kind on trial goes on by its conditions"
    async with here.browser("senior") as client:
        form = {"_csrf": client.mark, "stage": "full"}
        async with client.session.post(
            "/stages/policy", data=form, headers={"Accept": "text/html"}
        ) as answer:
            text = await answer.text()
    assert answer.status == 400
    assert 'data-stage="policy"' in text, "the refusal stands on the page that asked"


async def test_a_failed_check_is_no_success(here: Office) -> None:
    async with here.browser("senior") as client, client.session.get("/waiting?said=held_again") as answer:
        text = await answer.text()
    assert '<p class="warning" role="alert">Причина ещё не устранена' in text
    assert "Причина устранена" not in text
