"""The actions on a task's page cover only the records of that page."""

import re
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from medmost.domain.record import Side
from support.console.server import ConsoleEnv, console_env, policy
from support.memory.app import ManualClock
from support.memory.clinic import ANNA, FIRST, Clinic
from support.memory.patients import visit
from support.memory.tasks import NORTH, SOUTH

pytestmark = pytest.mark.slow


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as server:
        yield server


async def test_check_of_a_whole_task_omits_the_records_of_other_tasks(env: ConsoleEnv) -> None:
    for number, error in enumerate(({"status": "ODD"}, {"status": "ODD"}, {"birthDate": "вчера"})):
        env.backend.emias.put("policy", policy(number) | error)
    await env.backend.engine.poll_once(["policy"])
    tasks = {task["count"]: task["id"] for task in (await env.operate("tasks.list"))[1]}
    assert sorted(tasks) == [1, 2]
    async with env.browser("operator") as client:
        page = (await client.request("GET", f"/tasks/{tasks[2]}"))[1].decode()
        (form,) = re.findall(r'<form id="bulk".*?</form>', page, re.DOTALL)
        fields = dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', form))
        await client.request("POST", "/bulk", data=fields | {"scope": "all"})
    assert [bulk["number"] for bulk in (await env.operate("bulk.list"))[1]] == [2]


async def test_letter_from_a_page_of_one_clinic_postpones_only_its_records(env: ConsoleEnv) -> None:
    clinic = Clinic(env.backend, ManualClock())
    await clinic.register(FIRST, ANNA)
    await clinic.link(FIRST)
    for hour, oid in ((9, NORTH), (11, SOUTH)):
        doc = visit(Side.GOSUSLUGI, FIRST, hour, organization_oid=oid)
        env.backend.gosuslugi.put("visit", doc | {"Окончание приёма": "потом"})
    await clinic.sync()
    (task,) = (await env.operate("tasks.list"))[1]
    async with env.browser("operator") as client:
        address = f"/tasks/{task['id']}/letter?clinic={NORTH}"
        await client.request("POST", address, data={"recipient": "gosuslugi"})
    (task,) = (await env.operate("tasks.list"))[1]
    assert (task["count"], task["waiting"]) == (2, 1)
