"""Tests for the limit on record views.

A user who exceeds the limit has to give a reason, and the security officer is notified.
"""

from pathlib import Path

import aiohttp
import pytest

from medmost.features.daily_work.notifications.state import Event
from support.console.server import Client, ConsoleEnv, console_env
from support.console.users import PASSWORD

pytestmark = pytest.mark.slow

HTML = {"Accept": "text/html"}


async def open_record(client: Client, pair: int) -> str:
    """Open a record's page as a browser would. Return the path after redirects."""
    async with client.session.get(f"/pairs/{pair}", headers=HTML) as response:
        return response.url.path


async def view_limit_entries(env: ConsoleEnv) -> list[tuple[str, str]]:
    _, journal = await env.operate("journal.page")
    return [(row["act"], row["actor"]) for row in journal["rows"] if row["act"].startswith("cards.")]


async def test_exceeding_view_limit_requires_reason(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with console_env(tmp_path, max_cards=3) as env:
        event_kinds: list[str] = []

        async def record_event(event: Event) -> None:
            event_kinds.append(event.kind)

        monkeypatch.setattr(env.app.notifier, "event", record_event)
        await env.create_conflicts(5)
        _, body = await env.operate("conflicts.page")
        first, second, third, fourth, fifth = (row["pair"] for row in body["rows"])
        async with env.browser("operator") as client, env.browser("senior") as other:
            for pair in (first, second, third, first, second):
                assert await open_record(client, pair) == f"/pairs/{pair}"
            assert await view_limit_entries(env) == []
            assert await open_record(client, fourth) == "/own/reading"
            assert await open_record(client, first) == f"/pairs/{first}", "viewed records remain accessible"
            status, body = await client.request("GET", f"/api/v1/pairs/{fifth}")
            assert (status, body["code"]) == (403, "MM-WEB-READING")
            assert await view_limit_entries(env) == [("cards.many", "operator")], "journaled once per hour"
            token = {"Authorization": f"Bearer {await env.console.state.auth.sign_in('operator', PASSWORD)}"}
            async with aiohttp.request("GET", f"{env.url}/api/v1/pairs/{fifth}", headers=token) as response:
                assert response.status == 200, "API clients are not blocked"
            assert await open_record(other, fourth) == f"/pairs/{fourth}"
            form = {
                "_csrf": client.csrf_token,
                "reason": "жалоба 17, тел. +79161112233",
                "next": f"/pairs/{fourth}",
            }
            async with client.session.post("/own/reading", data=form, headers=HTML) as response:
                assert response.url.path == f"/pairs/{fourth}"
            assert await open_record(client, fifth) == f"/pairs/{fifth}"
        assert sorted(await view_limit_entries(env)) == [
            ("cards.many", "operator"),
            ("cards.reason", "operator"),
        ]
        assert event_kinds == ["reading"]
