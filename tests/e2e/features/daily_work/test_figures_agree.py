"""On the demo's data, every page gives the same figure for the same quantity."""

import argparse
import re
from collections import Counter
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any, cast

import pytest
from tools.ports import free_port

from medmost.bootstrap import open_app
from medmost.config import load_config
from medmost.dispatch import run
from medmost.features.citizens.links.schemas import ImportLinks
from medmost.features.daily_work.patients.schemas import FindPatients, PatientRecord, ShowPatient
from medmost.features.daily_work.tasks.schemas import ListTasks, ShowTask
from medmost.features.reconciliation.audit.schemas import AuditNow
from medmost.features.reconciliation.migration.schemas import Migrate
from medmost_demo import demo
from support.console.server import Client, ConsoleEnv, serve_console
from support.console.users import add_accounts

pytestmark = pytest.mark.slow

Demo = tuple[ConsoleEnv, list[dict[str, Any]]]


@pytest.fixture
async def demo_data(tmp_path: Path) -> AsyncIterator[Demo]:
    """Yield the console of `make demo` with every planted fault, and the consents of its citizens."""
    console, gosuslugi, emias = free_port(), free_port(), free_port()
    options = argparse.Namespace(people=200, seed=1, channels=False, all_faults=True, once=True)
    settings = {"MEDMOST_LEGAL__IN_PERSON_SERVICES": "[]", "MEDMOST_CONSOLE__PORT": str(console)}
    async with (
        demo.simulator(tmp_path, options, console, gosuslugi, emias),
        open_app(load_config(tmp_path, settings)) as app,
    ):
        consents = demo.consents(await demo.read_people(f"http://127.0.0.1:{gosuslugi}"))
        for request in (ImportLinks(consents), Migrate(compare=False), Migrate(kind="result"), AuditNow()):
            await run(app, request)
        await app.database.write(add_accounts)
        async with serve_console(cast(Any, None), app) as env:
            yield env, consents


async def page(client: Client, path: str) -> str:
    async with client.session.get(f"{path}?lang=en", headers={"Accept": "text/html"}) as response:
        assert response.status == 200, path
        return await response.text()


def numbers(html: str, pattern: str) -> list[int]:
    """Return the whole numbers in the text of the fragments that `pattern` captures."""
    text = re.sub("<[^>]+>", "|", "|".join(re.findall(pattern, html, re.DOTALL)))
    return [int(re.sub(r"\D", "", number)) for number in re.findall(r"\d+(?:[,\s]\d{3})*", text)]


def figure(html: str, name: str) -> list[int]:
    return numbers(html, rf'data-figure="{name}">(.*?)</div>')


async def clinic_records(env: ConsoleEnv, consents: list[dict[str, Any]]) -> list[list[PatientRecord]]:
    """Return the clinic's records on the page of each linked patient, without the withheld ones."""
    found = {pair for row in consents for pair in await run(env.app, FindPatients(row["policy_number"]))}
    patients = [await run(env.app, ShowPatient(pair)) for pair in sorted(found)]
    return [
        [
            item
            for item in patient.records
            if item.record.emias.presence == "here" and item.record.state != "withheld"
        ]
        for patient in patients
        if patient.obstacle is None
    ]


async def test_pages_agree_on_the_data_of_the_demo(demo_data: Demo) -> None:
    env, consents = demo_data
    patients = await clinic_records(env, consents)
    records = [item for items in patients for item in items]
    invisible = [item for item in records if item.visible != "yes"]
    missing = Counter(
        task for items in patients for task in {item.task for item in items if item in invisible}
    )
    tasks = await run(env.app, ListTasks())
    assert invisible
    assert {task.id: task.missing for task in tasks if task.missing} == missing

    async with env.browser("viewer") as client:
        task_list = await page(client, "/tasks")
        (open_tasks,) = numbers(task_list, r"data-open-tasks>(.*?)<")
        urgent = task_list.count('<span class="pill bad">')
        assert sum(numbers(task_list, r'data-label="Citizens missing a record">(.*?)<')) == missing.total()
        runs = await page(client, "/runs")
        for path in ("/runs/migration/2", "/runs/audit/3"):
            html = await page(client, path)
            (row,) = re.findall(rf'(?s)<a href="{path}">(.*?)</tr>', runs)
            totals = numbers(html, r'data-total="\w+">(.*?)</div>')
            assert totals == numbers(row, r'<td class="num[^>]*>(.*?)<'), path
            for name in ("level", "objects") if "audit" in path else ("level",):
                in_table = numbers(html, rf'data-count-of="{name}">(.*?)</tr>')[-1]
                assert [in_table] == numbers(html, rf'data-total="{name}">(.*?)</div>'), (path, name)
        (portal_task,) = (task for task in tasks if task.parties == ["portal"])
        held = (await run(env.app, ShowTask(portal_task.id))).records
        html = await page(client, f"/patients/{next(row.pair for row in held if row.kind == 'visit')}")
        assert "asks the support of Gosuslugi" in html

    for role in ("viewer", "operator", "admin", "clerk", "link-officer"):
        async with env.browser(role) as client:
            for path in ("/", "/shift"):
                html = await page(client, path)
                assert figure(html, "visible")[-2:] == [len(records) - len(invisible), len(records)]
                assert sum(numbers(html, r'data-invisible="\w+">(.*?)</span>')) == len(invisible)
                assert figure(html, "review")[:2] == [open_tasks, urgent], (role, path)
                assert figure(html, "outdated") == [
                    sum(item.visible in ("previous", "wrong") for item in records)
                ]
