"""A task's owner, notes, letter and wait outlive a disconnection, but not their cause or their patient."""

from pathlib import Path

import pytest

from medmost.dispatch import operate, run
from medmost.features.daily_work.tasks.schemas import ListTasks, ShowLetter, ShowTask, TaskDetails, UpdateTask
from support.console.users import add_accounts
from support.memory.clinic import FIRST, SECOND, Clinic
from support.memory.connections import City
from support.memory.tasks import (
    BAD_CODE,
    BAD_TIME,
    NORTH,
    SOUTH,
    both_databases,
    clinic,
    edit_result,
    hold,
    letter,
)

__all__ = ["clinic"]


@pytest.fixture
def city(clinic: Clinic, tmp_path: Path) -> City:
    return City(clinic.env, clinic.clock, tmp_path)


async def work_and_disconnect(city: City, error: dict[str, str] = BAD_TIME) -> TaskDetails:
    await city.env.database.write(add_accounts)
    await hold(city, "a", NORTH, error)
    (task,) = await run(city.app, ListTasks())
    await run(city.app, UpdateTask(task.id, owner="operator", note="Звонили"))
    await letter(city, task.id)
    details = await run(city.app, ShowTask(task.id, values=True))
    assert (details.task.owner, len(details.notes), details.task.waiting) == ("operator", 2, 1)
    await city.disconnect(NORTH)
    assert await run(city.app, ListTasks()) == []
    city.clock.at += 3600
    return details


@both_databases
async def test_invalid_record_returns_with_the_operators_work(city: City) -> None:
    before = await work_and_disconnect(city)
    await edit_result(city, "a", conclusion="Дополнено")
    await hold(city, "b", SOUTH, BAD_CODE, SECOND)
    (other,) = await run(city.app, ListTasks())
    await run(city.app, UpdateTask(other.id, owner="senior"))  # this deletes the owners of ended causes
    await city.connect(NORTH)
    assert await run(city.app, ShowTask(before.task.id, values=True)) == before
    assert await run(city.app, ShowLetter(before.task.id, NORTH, "en"))


async def test_rejected_record_returns_with_the_operators_work(city: City) -> None:
    city.env.gosuslugi.reject_writes("result")
    before = await work_and_disconnect(city, {})
    await city.connect(NORTH)
    assert await run(city.app, ShowTask(before.task.id, values=True)) == before


@pytest.mark.parametrize("event", ["correction", "other error", "withdrawal"])
async def test_cause_that_has_ended_meanwhile_returns_as_new_work(city: City, event: str) -> None:
    before = await work_and_disconnect(city)
    if event == "correction":
        await edit_result(city, "a", issuedAt="2026-11-01T09:00:00+03:00")
        await edit_result(city, "a", **BAD_TIME)
    elif event == "other error":
        status = city.env.emias.doc("result", "a")["status"]
        await edit_result(city, "a", issuedAt="2026-11-01T09:00:00+03:00", **BAD_CODE)
        await edit_result(city, "a", status=status, **BAD_TIME)
    else:
        await operate(city.app, "link.revoke", {"id": 1})
        city.clock.at += 60
        await city.link(FIRST, account=FIRST[-9:])
    await city.connect(NORTH)
    after = await run(city.app, ShowTask(before.task.id, values=True))
    assert (after.task.owner, after.notes, after.task.waiting) == ("", [], 0)


async def test_erasure_deletes_the_work_on_a_hidden_task(city: City) -> None:
    await work_and_disconnect(city)
    await city.erase(FIRST)
    tables = ("task_note_patient", "task_note_item", "task_owner", "task_wait")
    query = " UNION ALL ".join(f"SELECT 1 FROM {table}" for table in tables)  # noqa: S608 - constant names
    assert await city.env.database.read(lambda tx: tx.execute(query).fetchall()) == []
