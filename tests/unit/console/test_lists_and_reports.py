"""Tests for how pages present records, audit results, causes of invalid data and empty lists."""

import re
from collections.abc import AsyncIterator
from html import unescape
from pathlib import Path

import pytest

from medmost.auth.roles import RIGHTS, Right, Role
from medmost.i18n.journal_entries import action_name, actor_name, format_entry
from medmost.store.records.indexes import clinics
from support.console.server import ConsoleEnv, console_env, policy
from support.documents.waiting import waiting_document
from support.paths import ROOT

pytestmark = pytest.mark.slow


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as server:
        yield server


async def pages(env: ConsoleEnv, role: str, *paths: str) -> list[str]:
    async with env.browser(role) as client:
        return [(await client.request("GET", path))[1].decode() for path in paths]


def strip_tags(html: str) -> str:
    return " ".join(unescape(re.sub("<[^>]+>", " ", html)).split())


async def test_journal_describes_records_within_the_role_s_rights(
    env: ConsoleEnv, monkeypatch: pytest.MonkeyPatch
) -> None:
    await waiting_document(env)
    (masked,) = map(strip_tags, await pages(env, "auditor", "/journal"))
    assert re.search(r"Результаты исследований: \S+, полис \d\d\*+\d{4} P-\d+", masked)
    assert "Воробьёва" not in masked
    assert "анализ крови" not in masked
    monkeypatch.setitem(RIGHTS, Role.AUDITOR, RIGHTS[Role.AUDITOR] | {Right.VALUES})
    (journal_text,) = map(strip_tags, await pages(env, "auditor", "/journal"))
    assert "Результаты исследований: Воробьёва А. И. · Общий (клинический) анализ крови" in journal_text


def test_journal_entries_have_translated_titles_actors_and_counts() -> None:
    source = "".join(path.read_text(encoding="utf-8") for path in (ROOT / "src/medmost").rglob("*.py"))
    actions = set(re.findall(r'"act": (?:"[a-z.-]+" if \w+ else )?"([a-z.-]+)"', source))
    assert "migration.begin" in actions
    assert [action for action in actions if action_name({"act": action}, "ru") == action] == []
    entry = {"act": "link.add", "links": [4, 5, 6], "actor": "citizen"}
    assert format_entry(entry, "ru", lambda _, name: name, {}) == "Полис подключён. Полисов: 3."
    assert (actor_name("citizen", "ru"), actor_name("anna", "ru")) == ("гражданин", "anna")


async def test_audit_results_are_a_table(env: ConsoleEnv) -> None:
    await env.create_conflicts(2)
    await env.operate("audit")
    (html,) = await pages(env, "operator", "/runs/audit/1")
    rows = dict(re.findall(r'data-count-of="(\w+)">(.*?)</tr>', html, re.DOTALL))
    cells = dict(re.findall(r'data-label="([^"]+)">(?:<strong>)?(\d+)', rows["differing"]))
    assert (cells["Полисы"], cells["Талоны"], cells["Всего"]) == ("2", "0", "2")
    assert "duplicate" not in rows


async def test_every_unknown_code_can_be_mapped_on_the_task_page(env: ConsoleEnv) -> None:
    for number in range(11):
        env.backend.emias.put("policy", policy(number) | {"status": f"CLOSED{number}"})
    await env.backend.engine.poll_once(["policy"])
    tasks = (await env.operate("tasks.list", cause="invalid"))[1]
    (page,) = await pages(env, "senior", *(f"/tasks/{task['id']}" for task in tasks))
    assert page.count("data-cause=") == 11
    assert "ACTIVE, CLOSED" in page


async def test_release_is_offered_only_for_a_held_field(env: ConsoleEnv) -> None:
    env.backend.emias.put("policy", policy(1) | {"status": "PAUSED"})
    await env.backend.engine.poll_once(["policy"])
    (new_code,) = await pages(env, "senior", "/drift")
    assert ("Показать записи" in new_code, "Снять задержку" in new_code) == (True, False)
    await env.backend.database.write(lambda tx: tx.execute("UPDATE drift SET risk = 'breaking'"))
    assert "Снять задержку" in (await pages(env, "senior", "/drift"))[0]
    assert "в том числе пустые, заменят значения" in (await pages(env, "admin", "/drift"))[0]
    await env.backend.database.write(lambda tx: tx.execute("UPDATE drift SET kind = 'result'"))
    assert "будут опубликованы" in (await pages(env, "admin", "/drift"))[0]


async def test_empty_lists_name_the_next_step(env: ConsoleEnv) -> None:
    paths = ("/bulk", "/entries/corrections", "/tasks?cause=conflict&kind=visit")
    steps = [
        re.findall(r'class="card empty-state">.*?href="([^"]+)">([^<]+)</a>\s*</div>', html, re.DOTALL)
        for html in await pages(env, "operator", *paths)
    ]
    assert [step[0][0] for step in steps] == ["/tasks", "/entries", "?"]
    assert steps[-1][0][1] == "Сбросить фильтры"


async def test_conflict_task_has_its_values_and_actions_return_to_it(env: ConsoleEnv) -> None:
    await env.create_conflicts(2)
    oid = "1.2.643.5.1.13.13.12.2.77.1"
    await env.backend.database.write(lambda tx: clinics.save(tx, [(1, oid)]))
    path = f"/tasks/{(await env.operate('tasks.list'))[1][0]['id']}"
    (page,) = await pages(env, "operator", path)
    assert ("Ежова" in re.sub("<[^>]+>", "", page), "Чижова" in page) == (True, True)
    assert "Ежова" not in re.sub("<[^>]+>", "", (await pages(env, "viewer", path))[0])
    async with env.browser("operator") as client:
        _, letter = await client.request("POST", f"{path}/letter", data={"recipient": "emias"})
        (to_support,) = re.findall(r"(?s)readonly rows.*?</textarea>", letter.decode())
        assert ("Фамилия" in to_support, "жова" in to_support) == (True, False)
        _, letter = await client.request("POST", f"{path}/letter", data={"recipient": oid})
        assert "Фамилия. Госуслуги: Чижова; ЕМИАС: Ежова" in letter.decode()
        for action in dict.fromkeys(re.findall(r'action="(/conflicts/\d+\?[^"]*)"', page)):
            form = {"answer": "emias", "seen": "?", "_csrf": client.csrf_token}
            async with client.session.post(action.replace("&amp;", "&"), data=form) as response:
                assert (response.status, response.url.path) == (200, path)
                last = await response.text()
    assert "Задача закрыта" in last


async def test_export_and_printout_of_a_task_have_only_its_records(env: ConsoleEnv) -> None:
    env.backend.emias.put("policy", policy(1) | {"status": "PAUSED"})
    env.backend.emias.put("policy", policy(2) | {"birthDate": "31.02.1980"})
    await env.backend.synchronize()
    task = next(task["id"] for task in (await env.operate("tasks.list"))[1] if task["parties"] == ["clinic"])
    (row,) = (await env.operate("export", what="waiting", task=task))[1]["rows"]
    assert "Дата рождения" in row
    assert (await pages(env, "operator", f"/print/waiting?task={task}"))[0].count("<tr><td>") == 1
