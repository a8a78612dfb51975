"""What an auditor reads: a journal in sentences, both values of a difference, conditions yet to be met."""

from __future__ import annotations

import re
from pathlib import Path

from e2e.console.test_page_words import words
from e2e.rollout.test_audit import quietly
from support.console.server import office, policy


async def test_the_journal_is_read_by_person_and_day(tmp_path: Path) -> None:
    async with office(tmp_path) as here, here.browser("auditor") as client:
        await here.disagree(1)
        await here.does("pause", kind="slot", paused=True, reason="плановые работы", actor="anna")

        async def read(query: str) -> str:
            status, body = await client.ask("GET", f"/journal?{query}")
            assert status == 200
            return " ".join(words(body.decode()).split())

        assert "Приостановлено: Талоны. Причина: плановые работы." in await read("")
        assert "Система сообщила" in await read("") or "Прочитан" in await read("")
        people = await read("people=yes")
        assert "плановые работы" in people
        assert "Прочитан" not in people
        today = here.app.context.clock.now()
        _, told = await here.does("journal.page", since=today + 1)
        assert told["rows"] == []
        assert "За это время таких записей нет." in await read("since=2100-01-01")
        assert "За это время таких записей нет." in await read("until=2001-01-01")
        assert "плановые работы" in await read("since=31.12.2026")  # what is no date asks for nothing
        form = {"_csrf": client.mark, "by_people": "True", "format": "csv"}
        async with client.session.post("/exports/journal", data=form) as answer:
            text = await answer.text()
        assert answer.status == 200
        assert "poll" not in text


async def test_both_values_of_a_difference_are_shown_to_who_may_see_them(tmp_path: Path) -> None:
    async with office(tmp_path) as here:
        ref = here.town.emias.put("policy", policy(1))
        await here.town.settles()
        quietly(here.town, "policy", ref, "emias", lastName="Стрижова")
        await here.does("audit", kind="policy")
        async with here.browser("operator") as client:
            _, page = await client.ask("GET", "/runs/audit/1")
            (link,) = re.findall(r'href="(/runs/audit/1/findings/\d+)"', page.decode())
            _, page = await client.ask("GET", link)
            shown = re.sub("<[^>]+>", "", page.decode())
            assert "Рыбова" in shown
            assert "Стрижова" in shown
            assert (await client.ask("GET", "/runs/audit/1/findings/7"))[0] == 404
        async with here.browser("auditor") as client:
            assert b"/findings/" not in (await client.ask("GET", "/runs/audit/1"))[1]
            assert (await client.ask("GET", link))[0] == 403


async def test_the_condition_that_is_not_met_comes_first_with_its_act(tmp_path: Path) -> None:
    async with office(tmp_path) as here, here.browser("operator") as client:
        await here.does("stage.set", kind="policy", stage="double-entry", actor="anna")
        _, page = await client.ask("GET", "/gates/policy")
        rows = re.findall(r"<tr data-condition.*?</tr>", page.decode(), re.DOTALL)
        met = ["good" in row for row in rows]
        assert met == sorted(met)
        (audit,) = [row for row in rows if 'data-condition="audit"' in row]
        assert 'value="audit">Сверить</button>' in audit
