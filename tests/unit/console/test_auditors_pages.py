"""Tests for the pages that auditors use: the journal, audit findings and promotion criteria."""

import re
from pathlib import Path

import pytest

from support.console.page_text import visible_text
from support.console.server import console_env, policy
from support.memory.silent_edits import edit_without_version

pytestmark = pytest.mark.slow


async def test_journal_is_filtered_by_actor_type_and_date(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, env.browser("auditor") as client:
        await env.create_conflicts(1)
        await env.operate("pause", kind="slot", paused=True, reason="плановые работы", actor="anna")

        async def read(query: str) -> str:
            status, body = await client.request("GET", f"/journal?{query}")
            assert status == 200
            without_filter = re.sub("<select.*?</select>", "", body.decode(), flags=re.DOTALL)
            return " ".join(visible_text(without_filter).split())

        assert "Приостановлено: Талоны. Причина: плановые работы." in await read("")
        assert "Система сообщила" in await read("") or "Получены изменения" in await read("")
        user_entries = await read("people=yes")
        assert "плановые работы" in user_entries
        assert "Получены изменения" not in user_entries
        now = env.app.context.clock.now()
        _, journal = await env.operate("journal.page", since=now + 1)
        assert journal["rows"] == []
        assert "За этот период записей нет. Измените период или фильтры." in await read("since=2100-01-01")
        assert "За этот период записей нет. Измените период или фильтры." in await read("until=2001-01-01")
        assert "плановые работы" in await read("since=31.12.2026")  # an invalid date is ignored
        form = {"_csrf": client.csrf_token, "by_people": "True", "format": "csv"}
        async with client.session.post("/exports/journal", data=form) as response:
            text = await response.text()
        assert response.status == 200
        assert "poll" not in text


async def test_finding_values_are_visible_only_to_authorized_roles(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        ref = env.backend.emias.put("policy", policy(1))
        await env.backend.synchronize()
        edit_without_version(env.backend, "policy", ref, "emias", lastName="Стрижова")
        await env.operate("audit", kind="policy")
        async with env.browser("operator") as client:
            _, page = await client.request("GET", "/runs/audit/1")
            (link,) = re.findall(r'href="(/runs/audit/1/findings/\d+)"', page.decode())
            _, page = await client.request("GET", link)
            text = re.sub("<[^>]+>", "", page.decode())
            assert "Рыбова" in text
            assert "Стрижова" in text
            assert (await client.request("GET", "/runs/audit/1/findings/7"))[0] == 404
        async with env.browser("auditor") as client:
            assert b"/findings/" not in (await client.request("GET", "/runs/audit/1"))[1]
            assert (await client.request("GET", link))[0] == 403


async def test_unmet_conditions_are_listed_first_with_their_action(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, env.browser("operator") as client:
        await env.operate("stage.set", kind="policy", stage="double-entry", actor="anna")
        _, page = await client.request("GET", "/gates/policy")
        rows = re.findall(r"<tr data-condition.*?</tr>", page.decode(), re.DOTALL)
        passed = ["good" in row for row in rows]
        assert passed == sorted(passed)
        (audit,) = [row for row in rows if 'data-condition="audit"' in row]
        assert 'value="audit">Запустить сверку</button>' in audit
