"""A repair writes only the values that were current when its page was loaded, and its report says so."""

import asyncio
import re
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any
from unittest.mock import patch

import msgspec
import pytest

from medmost.features.reconciliation.audit import findings_service
from medmost.features.reconciliation.audit.open_findings import finding_of
from medmost.store.records import audit_findings
from medmost.store.transaction import Transaction
from support.console.actions import Click, Form, find_form, open_page, review_page
from support.console.server import Client, ConsoleEnv, console_env, policy
from support.memory.silent_edits import edit_without_version

pytestmark = pytest.mark.slow


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    """Yield a console with two findings, whose repair writes the portal's phone numbers to EMIAS."""
    async with console_env(tmp_path) as server:
        for number in range(2):
            server.backend.emias.put("policy", policy(number))
        await server.backend.synchronize()
        for index in range(2):
            set_phone(server, index, "1111111")
        await server.operate("audit", kind="policy")
        yield server


def set_phone(env: ConsoleEnv, index: int, digits: str) -> None:
    ref = env.backend.gosuslugi.refs("policy")[index]
    edit_without_version(env.backend, "policy", ref, "gosuslugi", Телефон=f"+7(916){digits}")


def phones(env: ConsoleEnv) -> list[str]:
    emias = env.backend.emias
    return sorted((emias.doc("policy", ref).get("phone") or "")[-7:] for ref in emias.refs("policy"))


async def task_page(env: ConsoleEnv) -> str:
    return f"/tasks/{(await env.operate('tasks.list'))[1][0]['id']}"


async def repair_form(env: ConsoleEnv, client: Client, path: str = "") -> Form:
    path = path or await review_page(client, await task_page(env))
    return find_form(await open_page(client, path), Click(path, "^Repair"), "/findings/repair")


async def test_repair_of_changed_values_is_refused(env: ConsoleEnv) -> None:
    async with env.browser("senior") as client:
        form = await repair_form(env, client, "/runs/audit/1/findings/0")
        for index in range(2):
            set_phone(env, index, "2222222")
        await form.submit(client)
        page, _ = await form.submit(client)  # a second click confirms nothing
    assert "MM-ACTION-STALE" in page.text_content()
    assert "review their new values" in page.text_content()
    assert not page.xpath("//button[.='Confirm']"), "the refusal displays no values"
    assert phones(env) == ["", ""]


async def test_values_that_changed_before_the_page_was_loaded_are_written(env: ConsoleEnv) -> None:
    for index in range(2):
        set_phone(env, index, "2222222")
    async with env.browser("senior") as client:
        await (await repair_form(env, client, "/runs/audit/1/findings/0")).submit(client)
    assert phones(env) == ["", "2222222"]


async def test_task_leads_to_the_current_values_and_one_click_writes_them(env: ConsoleEnv) -> None:
    set_phone(env, 0, "2222222")
    async with env.browser("senior") as client:
        task = await task_page(env)
        assert not (await open_page(client, task)).xpath("//form[contains(@action, '/findings/repair')]")
        review = await review_page(client, task)
        shown = re.sub(r"[\s-]", "", (await open_page(client, review)).text_content())
        assert ("2222222" in shown, "1111111" in shown) == (True, True)
        assert "said=repaired" in (await (await repair_form(env, client, review)).submit(client))[1]
    assert phones(env) == ["1111111", "2222222"]


async def test_unchanged_finding_is_repaired_and_the_report_says_so(env: ConsoleEnv) -> None:
    async with env.browser("senior") as client:
        form = await repair_form(env, client)
        set_phone(env, 0, "2222222")
        page = await open_page(client, (await form.submit(client))[1])
        assert "were not sent: 1." in page.text_content()
        assert phones(env) == ["", "1111111"]
        assert len((await open_page(client, "/runs/audit/1")).xpath("//*[@data-repaired]")) == 1
        _, report = await client.request("POST", "/runs/audit/1/report", data={"format": "html"})
    assert (report.count(b"Repaired; "), b"(Moscow time)" in report) == (1, True)


async def test_value_that_changes_during_the_repair_is_not_written(
    env: ConsoleEnv, monkeypatch: pytest.MonkeyPatch
) -> None:
    repair = findings_service.repair

    async def change_and_repair(*arguments: Any) -> Any:
        set_phone(env, 0, "2222222")
        return await repair(*arguments)

    monkeypatch.setattr(findings_service, "repair", change_and_repair)
    async with env.browser("senior") as client:
        await (await repair_form(env, client)).submit(client)
    assert phones(env) == ["", "1111111"]


async def test_report_marks_the_findings_that_its_own_audit_repaired(env: ConsoleEnv) -> None:
    await env.operate("audit", kind="policy", repair=True)
    assert (await env.operate("runs.show", what="audit", id=2))[1]["repaired"] == [0, 1]


@pytest.mark.parametrize("changes", [False, True])
async def test_finding_without_a_tag_is_repaired_at_the_first_click(env: ConsoleEnv, changes: bool) -> None:
    def remove_tags(tx: Transaction) -> None:
        rows = audit_findings.of_kind(tx, "policy")
        untagged = [row._replace(body=msgspec.json.encode(finding_of(row)).decode()) for row in rows]
        audit_findings.save(tx, untagged, keeps_basis=True)

    await env.backend.database.write(remove_tags)
    async with env.browser("senior") as client:
        with patch.object(env.backend.emias, "read", side_effect=AssertionError("a task reads no system")):
            await open_page(client, await task_page(env))
        form = await repair_form(env, client)
        if changes:
            set_phone(env, 0, "2222222")
        await form.submit(client)
    assert phones(env) == ["" if changes else "1111111", "1111111"]


async def test_report_does_not_mark_a_finding_that_returned_after_its_repair(env: ConsoleEnv) -> None:
    async with env.browser("senior") as client:
        await (await repair_form(env, client)).submit(client)
    for index in range(2):
        set_phone(env, index, "2222222")
    await env.operate("audit", kind="policy")
    first, second = [(await env.operate("runs.show", what="audit", id=id_))[1] for id_ in (1, 2)]
    assert (first["repaired"], len(second["report"]["findings"])) == ([0, 1], 2)
    assert not second.get("repaired")


async def test_review_reads_its_findings_together_and_retries_a_failed_read(
    env: ConsoleEnv, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("medmost.systems.retries.RECORD_DELAYS", (0.0, 0.0))
    read = env.backend.gosuslugi.read
    both_are_read = asyncio.Barrier(2)

    async def slow_read(kind: str, ref: str) -> Any:
        await asyncio.wait_for(both_are_read.wait(), 20)
        return await read(kind, ref)

    env.backend.emias.start_outage(calls=1)
    monkeypatch.setattr(env.backend.gosuslugi, "read", slow_read)
    async with env.browser("senior") as client:
        page = await open_page(client, await review_page(client, await task_page(env)))
    assert re.sub(r"[\s-]", "", page.text_content()).count("1111111") == 2


async def test_review_reads_each_record_once_and_its_repair_twice(env: ConsoleEnv) -> None:
    portal = env.backend.gosuslugi
    async with env.browser("senior") as client:
        with patch.object(portal, "read", wraps=portal.read) as read:
            form = await repair_form(env, client)
            assert read.call_count == 2
            await form.submit(client)
            assert read.call_count == 6
    assert phones(env) == ["1111111"] * 2
