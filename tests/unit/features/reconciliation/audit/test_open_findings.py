"""A finding stays on its record and in a task until it is repaired or gone."""

import json
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Side
from medmost.features.reconciliation.audit import open_findings
from medmost.features.reconciliation.audit.compare import Classifier
from medmost.features.reconciliation.audit.confirmation import Confirmer
from medmost.store.controls import stages
from medmost.store.history import journal
from support.console.actions import Click, Form, find_form, open_page, review_page
from support.console.findings import WRONG_TITLE, audited_finding, published_result, spoil
from support.console.front_desk import FrontDesk
from support.console.server import Client, ConsoleEnv, console_env
from support.memory.samples import document

pytestmark = pytest.mark.slow


@pytest.fixture
async def env(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[ConsoleEnv]:
    initialize = Confirmer.__init__
    monkeypatch.setattr(Confirmer, "__init__", lambda *args, **_: initialize(*args[:5], (0.0, 0.0)))
    confirm_copies = Classifier.confirm_copies
    monkeypatch.setattr(Classifier, "confirm_copies", lambda self, *_: confirm_copies(self, (0.0,)))
    async with console_env(tmp_path) as opened:
        yield opened


async def run(env: ConsoleEnv, name: str, **arguments: Any) -> Any:
    return (await env.operate(name, **arguments))[1]


async def tasks(env: ConsoleEnv) -> list[tuple[str, str, int]]:
    return [(task["cause"], task["detail"], task["count"]) for task in await run(env, "tasks.list")]


async def text(env: ConsoleEnv, path: str, role: str = "senior") -> str:
    async with env.browser(role) as client:
        return " ".join((await open_page(client, path)).xpath("//main")[0].text_content().split())


def is_spoiled(env: ConsoleEnv) -> bool:
    portal = env.backend.gosuslugi
    return any(WRONG_TITLE in str(portal.doc("result", ref)) for ref in portal.refs("result"))


async def repair_form(client: Client, path: str) -> Form:
    review = await review_page(client, path)
    return find_form(await open_page(client, review), Click(review, "^Repair$"), "/findings/repair")


async def test_finding_is_shown_until_a_shift_lead_repairs_it(env: ConsoleEnv) -> None:
    pair = (await audited_finding(env))["pair"]
    (task,) = await run(env, "tasks.list")
    assert (task["cause"], task["detail"], task["exposed"]) == ("finding", "neither_changed", 1)
    page = await text(env, f"/pairs/{pair}", "operator")
    assert "not in sync" in page
    assert "The citizen sees this record" not in page
    assert "A shift lead can start the repair" in page
    assert "visible, may be outdated" in await text(env, f"/patients/{pair}")
    status = await run(env, "status")
    counts = status["kinds"]["result"]
    assert (counts["level"], counts["findings"], status["tasks"]["outdated_copies"]) == (0, 1, 1)
    assert [row["findings"] for row in await run(env, "pairs.list", state="outdated")] == [
        ["neither_changed"]
    ]

    async with env.browser("senior") as client:
        assert (await open_page(client, "/runs/audit/1")).xpath(f"//a[@href='/pairs/{pair}']")
        assert (await open_page(client, "/runs/audit/1/findings/0")).xpath(f"//a[@href='/pairs/{pair}']")
        path = f"/tasks/{task['id']}"
        form = await repair_form(client, path)
        assert (await form.submit(client))[1] == f"{path}?said=repaired"
    assert not is_spoiled(env)
    assert await tasks(env) == []
    assert "The citizen sees this record" in await text(env, f"/pairs/{pair}")


async def test_repair_is_refused_if_the_records_now_need_another_one(env: ConsoleEnv) -> None:
    pair = (await audited_finding(env))["pair"]
    async with env.browser("senior") as client:
        path = f"/pairs/{pair}"
        form = await repair_form(client, path)
        spoil(env, *env.backend.gosuslugi.refs("result"), "Заключение")
        page, _ = await form.submit(client)
    await env.backend.synchronize()
    assert "MM-ACTION-STALE" in page.text_content()
    assert is_spoiled(env)
    assert len((await run(env, "findings.list"))[0]["finding"]["fields"]) == 2


async def test_next_audit_retains_the_task_and_ends_a_finding_that_is_gone(env: ConsoleEnv) -> None:
    await audited_finding(env)
    before = await run(env, "tasks.list")
    FrontDesk(env).skip(3600)
    await run(env, "audit", kind="result")
    await run(env, "audit", kind="visit")
    assert await run(env, "tasks.list") == before
    (copy,) = env.backend.gosuslugi.refs("result")
    env.backend.gosuslugi._records["result"][copy].doc.update(document("result", Side.GOSUSLUGI))
    await run(env, "audit", kind="result")
    assert await tasks(env) == []


@pytest.mark.parametrize("change", ["edit", "restrict", "delete", "create"])
@pytest.mark.parametrize("is_polled", [True, False])
async def test_recent_change_gets_a_task_only_if_polling_misses_it(
    env: ConsoleEnv, change: str, is_polled: bool
) -> None:
    await published_result(env)
    clinic = env.backend.emias
    (ref,) = clinic.refs("result")
    if change == "delete":
        clinic.remove("result", ref)
    elif change == "create":
        clinic.put("result", document("result", Side.EMIAS) | {"documentId": "other"})
    else:
        clinic.edit(
            "result", ref, **{"conclusion": "Уточнено"} if change == "edit" else {"confidentialityCode": "R"}
        )
    assert len((await run(env, "audit", kind="result"))["findings"]) == 1
    assert await tasks(env) == []
    if is_polled:
        await env.backend.synchronize()
    FrontDesk(env).skip(open_findings.POLLING_GRACE_SECONDS + 1)
    await open_findings.recheck_due(env.app)
    assert len(await tasks(env)) == (not is_polled)
    await env.backend.synchronize()
    assert await tasks(env) == []
    await open_findings.recheck_due(env.app)
    assert not await env.backend.database.read(
        lambda tx: tx.execute("SELECT * FROM audit_finding").fetchall()
    )


@pytest.mark.parametrize(("stage", "is_paused"), [("shadow", False), ("observe", False), ("full", True)])
async def test_write_that_only_waits_gets_no_task(env: ConsoleEnv, stage: str, is_paused: bool) -> None:
    await published_result(env)
    await env.backend.database.write(lambda tx: stages.set_stage(tx, "result", stage))
    await env.backend.database.write(lambda tx: stages.set_paused(tx, "result", is_paused))
    env.backend.emias.edit("result", *env.backend.emias.refs("result"), conclusion="Уточнено")
    await env.backend.synchronize()
    for _ in range(2):
        FrontDesk(env).skip(open_findings.POLLING_GRACE_SECONDS + 1)
        assert (await run(env, "audit", kind="result"))["findings"]
    assert "finding" not in [cause for cause, *_ in await tasks(env)]


async def test_finding_returns_if_a_later_version_has_not_ended_it(env: ConsoleEnv) -> None:
    await audited_finding(env)
    env.backend.emias.edit("result", *env.backend.emias.refs("result"))
    await env.backend.synchronize()
    await open_findings.recheck_due(env.app)
    assert is_spoiled(env)
    assert await tasks(env) == [("finding", "neither_changed", 1)]


async def test_lost_copy_is_created_again(env: ConsoleEnv) -> None:
    await published_result(env)
    env.backend.gosuslugi._of("result").clear()
    await run(env, "audit", kind="result")
    assert await tasks(env) == [("finding", "missing_at_gosuslugi", 1)]
    repaired = await run(env, "findings.repair", ids=[row["id"] for row in await run(env, "findings.list")])
    assert (repaired["queued"], repaired["pending"], len(env.backend.gosuslugi.refs("result"))) == (1, [], 1)


async def test_repair_during_a_pause_is_reported_as_queued(env: ConsoleEnv) -> None:
    path = f"/pairs/{(await audited_finding(env))['pair']}"
    await env.backend.database.write(lambda tx: stages.set_paused(tx, "result", True))
    async with env.browser("senior") as client:
        form = await repair_form(client, path)
        assert "said=repair_queued" in (await form.submit(client))[1]
    (entry,) = await env.backend.database.read(lambda tx: journal.newest(tx, act="audit.repair.end"))
    assert json.loads(entry)["repaired"] == 0


async def test_repair_that_ends_in_a_conflict_is_not_counted(env: ConsoleEnv) -> None:
    copy = await published_result(env)
    for _ in range(5):
        env.backend.gosuslugi.edit("result", copy, Наименование=WRONG_TITLE)
        result = await run(env, "audit", kind="result", repair=True)
        counted = (await run(env, "runs.list"))[0]["summary"]["repaired"]
        assert counted == (not is_spoiled(env))
        if not counted:
            break
    assert [finding["plan"] for finding in result["repaired"]["held"]] == ["person conflict"]
    assert [cause for cause, *_ in await tasks(env)] == ["conflict"]
