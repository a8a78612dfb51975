"""Tests for the pages that auditors use: the journal, audit findings and promotion criteria."""

from __future__ import annotations

import re
from pathlib import Path

from e2e.console.test_page_words import words
from e2e.rollout.test_audit import quietly
from support.console.server import office, policy


async def test_journal_is_filtered_by_actor_type_and_date(tmp_path: Path) -> None:
    async with office(tmp_path) as here, here.browser("auditor") as client:
        await here.disagree(1)
        await here.does("pause", kind="slot", paused=True, reason="плановые работы", actor="anna")

        async def read(query: str) -> str:
            status, body = await client.ask("GET", f"/journal?{query}")
            assert status == 200
            return " ".join(words(body.decode()).split())

        assert "Приостановлено: Талоны. Причина: плановые работы." in await read("")
        assert "Система сообщила" in await read("") or "Получены изменения" in await read("")
        user_entries = await read("people=yes")
        assert "плановые работы" in user_entries
        assert "Получены изменения" not in user_entries
        now = here.app.context.clock.now()
        _, journal = await here.does("journal.page", since=now + 1)
        assert journal["rows"] == []
        assert "За этот период записей нет. Измените период или фильтры." in await read("since=2100-01-01")
        assert "За этот период записей нет. Измените период или фильтры." in await read("until=2001-01-01")
        assert "плановые работы" in await read("since=31.12.2026")  # an invalid date is ignored
        form = {"_csrf": client.mark, "by_people": "True", "format": "csv"}
        async with client.session.post("/exports/journal", data=form) as response:
            text = await response.text()
        assert response.status == 200
        assert "poll" not in text


async def test_finding_values_are_visible_only_to_authorized_roles(tmp_path: Path) -> None:
    async with office(tmp_path) as here:
        ref = here.town.emias.put("policy", policy(1))
        await here.town.settles()
        quietly(here.town, "policy", ref, "emias", lastName="Стрижова")
        await here.does("audit", kind="policy")
        async with here.browser("operator") as client:
            _, page = await client.ask("GET", "/runs/audit/1")
            (link,) = re.findall(r'href="(/runs/audit/1/findings/\d+)"', page.decode())
            _, page = await client.ask("GET", link)
            text = re.sub("<[^>]+>", "", page.decode())
            assert "Рыбова" in text
            assert "Стрижова" in text
            assert (await client.ask("GET", "/runs/audit/1/findings/7"))[0] == 404
        async with here.browser("auditor") as client:
            assert b"/findings/" not in (await client.ask("GET", "/runs/audit/1"))[1]
            assert (await client.ask("GET", link))[0] == 403


async def test_unmet_conditions_are_listed_first_with_their_action(tmp_path: Path) -> None:
    async with office(tmp_path) as here, here.browser("operator") as client:
        await here.does("stage.set", kind="policy", stage="double-entry", actor="anna")
        _, page = await client.ask("GET", "/gates/policy")
        rows = re.findall(r"<tr data-condition.*?</tr>", page.decode(), re.DOTALL)
        met = ["good" in row for row in rows]
        assert met == sorted(met)
        (audit,) = [row for row in rows if 'data-condition="audit"' in row]
        assert 'value="audit">Запустить сверку</button>' in audit
