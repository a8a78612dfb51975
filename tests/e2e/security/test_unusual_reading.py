"""Whoever opens more records than the work asks for gives a reason, and the security officer hears of it."""

from __future__ import annotations

from pathlib import Path

import aiohttp
import pytest

from medmost.features.notifications.state import Event
from support.console.server import Client, Office, office
from support.console.users import PASSWORD

HTML = {"Accept": "text/html"}


async def opens(client: Client, pair: int) -> str:
    """Opens the card of a record in a browser; where that leads."""
    async with client.session.get(f"/pairs/{pair}", headers=HTML) as answer:
        return answer.url.path


async def acts(here: Office) -> list[tuple[str, str]]:
    _, told = await here.does("journal.page")
    return [(row["act"], row["actor"]) for row in told["rows"] if row["act"].startswith("cards.")]


async def test_many_records_want_a_reason(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with office(tmp_path, most_cards=3) as here:
        heard: list[str] = []

        async def event(happened: Event) -> None:
            heard.append(happened.kind)

        monkeypatch.setattr(here.app.notifier, "event", event)
        await here.disagree(5)
        _, told = await here.does("conflicts.page")
        first, second, third, fourth, fifth = (row["pair"] for row in told["rows"])
        async with here.browser("operator") as client, here.browser("senior") as other:
            for pair in (first, second, third, first, second):
                assert await opens(client, pair) == f"/pairs/{pair}"
            assert await acts(here) == []
            assert await opens(client, fourth) == "/own/reading"
            assert await opens(client, first) == f"/pairs/{first}", "what is open already stays open"
            status, told = await client.ask("GET", f"/api/v1/pairs/{fifth}")
            assert (status, told["code"]) == (403, "MM-WEB-READING")
            assert await acts(here) == [("cards.many", "operator")], "once an hour"
            token = {"Authorization": f"Bearer {await here.console.state.gate.sign_in('operator', PASSWORD)}"}
            async with aiohttp.request("GET", f"{here.url}/api/v1/pairs/{fifth}", headers=token) as answer:
                assert answer.status == 200, "a program goes on"
            assert await opens(other, fourth) == f"/pairs/{fourth}"
            form = {
                "_csrf": client.mark,
                "reason": "жалоба 17, тел. +79161112233",
                "next": f"/pairs/{fourth}",
            }
            async with client.session.post("/own/reading", data=form, headers=HTML) as answer:
                assert answer.url.path == f"/pairs/{fourth}"
            assert await opens(client, fifth) == f"/pairs/{fifth}"
        assert sorted(await acts(here)) == [("cards.many", "operator"), ("cards.reason", "operator")]
        assert heard == ["reading"]
