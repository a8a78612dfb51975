"""Each clinic has one task for the changed notes that citizens cannot see, and an operator dismisses it."""

import re

import pytest

from medmost.features.daily_work.tasks.schemas import ListTasks
from medmost.features.daily_work.tasks.service import list_tasks
from medmost.store.records import pairs
from medmost.sync.commit import finish
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.console.server import console_env
from support.memory.clinic import FIRST
from support.memory.patients import result

pytestmark = pytest.mark.slow

CLINICS = ("1.2.643.5.1.13.13.12.2.77.1", "1.2.643.5.1.13.13.12.2.77.2")


async def test_operator_dismisses_the_task_of_one_clinic(tmp_path) -> None:
    async with console_env(tmp_path) as env:
        backend = env.backend
        for number, oid in enumerate((*CLINICS, CLINICS[0])):
            backend.emias.put("result", result(FIRST, f"LAB-{number}", organization_oid=oid))
        await backend.link(FIRST)
        await backend.synchronize()

        def change_notes(tx) -> None:
            work = UnitOfWork(tx, backend.context, "test")
            for row in work.open_pairs(pairs.ids_in_states(tx, ["result"], ["level"], 9)):
                row.pair.result.has_unseen_note = True
                replan(work, row)
            finish(work)

        await backend.database.write(change_notes)
        tasks = {task.count: task for task in await list_tasks(env.app, ListTasks())}
        assert {count: task.severity for count, task in tasks.items()} == {1: "minor", 2: "minor"}
        assert CLINICS[0] in tasks[2].title["en"]
        async with env.browser("operator") as client:
            async with client.session.get(f"/tasks/{tasks[2].id}") as response:
                page = await response.text()
            assert "Убрать все: 2" in page
            seen = " ".join(re.findall(r'name="seen" value="([^"]+)"', page))
            form = {"_csrf": client.csrf_token, "all": "2", "seen": seen}
            async with client.session.post(f"/pairs/accept?task={tasks[2].id}", data=form) as response:
                assert response.status == 200
        assert [task.id for task in await list_tasks(env.app, ListTasks())] == [tasks[1].id]
