"""The journal at the console: one change is followed from its notice to its write."""

from __future__ import annotations

from pathlib import Path

from support.console.server import office, policy


async def test_a_decision_leads_to_its_write(tmp_path: Path) -> None:
    async with office(tmp_path) as here:
        await here.disagree(1)
        (asked,) = (await here.does("conflicts.page"))[1]["rows"]
        await here.does("conflicts.resolve", id=asked["id"], take="emias", actor="anna")
        _, told = await here.does("journal.page", act="conflict.resolve")
        _, way = await here.does("journal.page", way=told["rows"][0]["correlation"])
        assert [row["act"] for row in reversed(way["rows"])] == ["conflict.resolve", "claim", "answer"]


async def test_one_way_is_told_from_end_to_end(tmp_path: Path) -> None:
    async with office(tmp_path) as here, here.browser("security") as client:
        ref = here.town.emias.put("policy", policy(1))
        await here.town.settles()
        here.town.emias.edit("policy", ref, phone="+79161112233")
        await here.town.settles()
        _, told = await client.ask("GET", "/api/v1/journal?act=answer")
        way = told["rows"][0]["correlation"]
        _, told = await client.ask("GET", f"/api/v1/journal?way={way}")
        acts = [row["act"] for row in reversed(told["rows"])]
        assert (acts[0], acts[-2:]) == ("poll.changes", ["claim", "answer"])
        _, page = await client.ask("GET", f"/journal?way={way}")
        assert page.decode().count(f'href="?way={way}"') == len(acts)
        _, told = await client.ask("GET", f"/api/v1/journal?way={way[:-1]}")
        assert told["rows"] == [], "a part of an id is none"
