"""Tests for tracing a change through the journal by its correlation ID."""

from __future__ import annotations

from pathlib import Path

from support.console.server import office, policy


async def test_conflict_resolution_is_correlated_with_its_write(tmp_path: Path) -> None:
    async with office(tmp_path) as here:
        await here.disagree(1)
        (conflict,) = (await here.does("conflicts.page"))[1]["rows"]
        await here.does("conflicts.resolve", id=conflict["id"], take="emias", actor="anna")
        _, resolutions = await here.does("journal.page", act="conflict.resolve")
        _, trace = await here.does("journal.page", way=resolutions["rows"][0]["correlation"])
        assert [row["act"] for row in reversed(trace["rows"])] == ["conflict.resolve", "claim", "answer"]


async def test_change_is_traced_from_poll_to_response(tmp_path: Path) -> None:
    async with office(tmp_path) as here, here.browser("security") as client:
        ref = here.town.emias.put("policy", policy(1))
        await here.town.settles()
        here.town.emias.edit("policy", ref, phone="+79161112233")
        await here.town.settles()
        _, journal = await client.ask("GET", "/api/v1/journal?act=answer")
        correlation = journal["rows"][0]["correlation"]
        _, journal = await client.ask("GET", f"/api/v1/journal?way={correlation}")
        actions = [row["act"] for row in reversed(journal["rows"])]
        assert (actions[0], actions[-2:]) == ("poll.changes", ["claim", "answer"])
        _, page = await client.ask("GET", f"/journal?way={correlation}")
        assert page.decode().count(f'href="?way={correlation}"') == len(actions)
        _, journal = await client.ask("GET", f"/api/v1/journal?way={correlation[:-1]}")
        assert journal["rows"] == [], "a partial ID must not match"
