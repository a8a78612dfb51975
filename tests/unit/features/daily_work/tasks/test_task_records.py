"""Owners, notes and waits cover the records for which they were entered, also after an upgrade."""

import importlib
from pathlib import Path
from typing import Any

import psycopg
import pytest
from alembic.migration import MigrationContext
from alembic.operations import Operations
from sqlalchemy import create_engine

from medmost.dispatch import run
from medmost.domain.record import Side
from medmost.features.daily_work.patients.schemas import ShowPatient
from medmost.features.daily_work.status.collect import status
from medmost.features.daily_work.tasks.grouping import task_id
from medmost.features.daily_work.tasks.schemas import ListTasks, ShowTask, UpdateTask
from medmost.features.daily_work.tasks.store import Problem
from medmost.features.records.pairs.schemas import ListPairs, ReleasePair
from medmost.features.rollout.stages.schemas import SetPause
from medmost.store.controls import task_notes
from support.console.users import add_accounts
from support.memory.clinic import FIRST, SECOND, Clinic
from support.memory.patients import visit
from support.memory.tasks import (
    BAD_CODE,
    BAD_TIME,
    NEXT_WEEK,
    NORTH,
    SOUTH,
    both_databases,
    clinic,
    deliver,
    edit_result,
    hold,
    letter,
)

__all__ = ["clinic"]
GOOD_TIME = {"issuedAt": "2026-11-01T09:00:00+03:00"}
TO_RELEASE_0_5_0 = (
    "DROP TABLE task_owner",
    "DROP TABLE task_note_item",
    "DROP INDEX delivery_replaces_copy",
    "ALTER TABLE delivery DROP COLUMN replaces_copy",
    "DROP INDEX pair_cause_outdated",
    "ALTER TABLE pair_cause DROP COLUMN outdated",
)


async def owner_and_notes(clinic: Clinic, task: str) -> tuple[str, list[str]]:
    details = await run(clinic.app, ShowTask(task, values=True))
    return details.task.owner, [note.text for note in details.notes]


@both_databases
async def test_owner_and_note_end_with_the_last_of_their_records(clinic: Clinic) -> None:
    await clinic.env.database.write(add_accounts)
    await hold(clinic, "a", NORTH, BAD_TIME)
    await hold(clinic, "b", NORTH, BAD_TIME)
    (task,) = await run(clinic.app, ListTasks())
    assert (await run(clinic.app, UpdateTask(task.id, owner="operator", note="Звонили"))).unassigned == 0
    await hold(clinic, "later", NORTH, BAD_TIME, SECOND)
    await edit_result(clinic, "a", **GOOD_TIME)
    assert await owner_and_notes(clinic, task.id) == ("operator", ["Звонили"])
    assert (await run(clinic.app, ListTasks()))[0].unassigned == 1
    for assignee, refs in (("operator", ["b"]), ("", ["later"])):
        assert [row.emias.ref for row in await run(clinic.app, ListPairs(assigned_to=assignee))] == refs
    await edit_result(clinic, "b", **GOOD_TIME)
    assert await owner_and_notes(clinic, task.id) == ("", [])


@both_databases
async def test_cause_that_returns_to_a_record_is_new_work(clinic: Clinic) -> None:
    await clinic.env.database.write(add_accounts)
    await run(clinic.app, SetPause(paused=True, kind="result"))
    await hold(clinic, "a", NORTH, BAD_TIME)
    (task,) = await run(clinic.app, ListTasks())
    await run(clinic.app, UpdateTask(task.id, owner="operator", note="Звонили"))
    await edit_result(clinic, "a", **GOOD_TIME)
    await edit_result(clinic, "a", **BAD_TIME)
    assert await owner_and_notes(clinic, task.id) == ("", [])
    assert (await run(clinic.app, UpdateTask(task.id, owner="senior"))).owner == "senior"
    assert (await run(clinic.app, UpdateTask(task.id, owner=""))).owner == ""


@pytest.mark.parametrize(
    "changes", [{"first_name": "Евстигнея"}, {"first_name": "Евстигнея", "birth_date": "1950-02-02"}]
)
async def test_decision_ends_the_wait_and_the_next_step_has_the_notes(
    clinic: Clinic, changes: dict[str, str]
) -> None:
    assert await clinic.sends(FIRST, "Калий")
    clinic.clock.at += 3600
    await clinic.edit(next(iter(clinic.cards)), **changes)
    (task,) = await run(clinic.app, ListTasks())
    (group,) = await letter(clinic, task.id)
    assert group.remark.startswith("These details differ")
    assert group.remark.endswith("First name")
    waits = {item.waiting_until for item in (await run(clinic.app, ShowTask(task.id))).items}
    assert waits == {group.reply_by}  # both steps concern one record
    await run(clinic.app, UpdateTask(task.id, note="Клиника подтвердила"))
    (pair,) = (await run(clinic.app, ShowTask(task.id))).links
    clinic.clock.at += 3600
    await run(clinic.app, ReleasePair(pair=pair, check_only=True))
    assert (await run(clinic.app, ListTasks()))[0].waiting_until
    await run(clinic.app, ReleasePair(pair=pair, same_person=True))
    (task,) = await run(clinic.app, ListTasks())
    assert (task.parties, task.waiting_until) == (["consent_officer"], None)
    assert (await owner_and_notes(clinic, task.id))[1][0] == "Клиника подтвердила"


def upgrade_from_0_5_0(clinic: Clinic, folder: Path) -> None:
    if address := clinic.postgresql_address:
        engine = create_engine("postgresql+psycopg://", creator=lambda: psycopg.connect(address))
    else:
        engine = create_engine(f"sqlite:///{folder / 'state.db'}")
    with engine.begin() as connection:
        for statement in TO_RELEASE_0_5_0:
            connection.exec_driver_sql(statement)
        with Operations.context(MigrationContext.configure(connection)):
            importlib.import_module("medmost.store.migrations.versions.0057_task_records").upgrade()
    engine.dispose()


@both_databases
@pytest.mark.parametrize("release", ["0.4.0", "0.5.0"])
async def test_upgrade_retains_owners_notes_and_waits(clinic: Clinic, tmp_path: Path, release: str) -> None:
    await hold(clinic, "closed", NORTH, BAD_TIME)
    (task,) = await run(clinic.app, ListTasks())
    stored_id = task.id if release == "0.5.0" else task_id(Problem(task.cause, task.kind, task.detail))

    async def store_note(text: str) -> None:
        context = clinic.app.context
        fields: dict[str, Any] = {"items": [], "patients": [], "author": "anna", "at": context.clock.now()}
        await clinic.env.database.write(
            lambda tx: task_notes.add(tx, context.cipher, stored_id, {"text": text}, **fields)
        )

    await store_note("О закрытой записи")
    await edit_result(clinic, "closed", **GOOD_TIME)
    await hold(clinic, "a", NORTH, BAD_TIME)
    await hold(clinic, "elsewhere", SOUTH, BAD_TIME)
    await hold(clinic, "code", NORTH, BAD_CODE)
    await store_note("Звонили")
    await run(clinic.app, UpdateTask(task.id, waiting_until=NEXT_WEEK))
    if release == "0.4.0":  # its task covered one error at all clinics
        await run(clinic.app, UpdateTask(task_id(Problem("clinic", "", SOUTH)), waiting_until=NEXT_WEEK))

    def store_owner(tx: Any) -> None:
        tx.execute("INSERT INTO task (id, owner) VALUES (?, 'anna')", (stored_id,))

    await clinic.env.database.write(store_owner)
    upgrade_from_0_5_0(clinic, tmp_path)
    found = {
        listed.id: (*await owner_and_notes(clinic, listed.id), listed.waiting)
        for listed in await run(clinic.app, ListTasks())
    }
    retained = ("anna", ["Звонили"], 1)
    untouched = ("", [], 0)
    assert found.pop(task.id) == retained
    assert found.pop(task_id(Problem("clinic", "", SOUTH))) == (retained if release == "0.4.0" else untouched)
    assert list(found.values()) == [untouched]
    await hold(clinic, "later", NORTH, BAD_TIME)
    await edit_result(clinic, "a", **GOOD_TIME)
    assert await owner_and_notes(clinic, task.id) == ("", [])


@both_databases
async def test_upgrade_counts_the_copies_whose_corrections_are_queued(clinic: Clinic, tmp_path: Path) -> None:
    await deliver(clinic, "a", NORTH)
    await run(clinic.app, SetPause(paused=True, kind="result"))
    await edit_result(clinic, "a", conclusion="Исправлено")
    await hold(clinic, "first copy", NORTH, {})
    upgrade_from_0_5_0(clinic, tmp_path)
    assert (await status(clinic.env.engine)).tasks.outdated_copies == 1


async def test_patient_page_gives_the_status_and_rejection_of_a_booking(clinic: Clinic) -> None:
    clinic.env.emias.reject_writes("visit", reason="Нет направления")
    clinic.env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    await clinic.sync()
    query = "SELECT id FROM pair WHERE kind = 'visit'"
    (pair,) = await clinic.env.database.read(lambda tx: tx.execute(query).fetchone())
    (record,) = (await run(clinic.app, ShowPatient(pair=pair, values=True))).records
    assert record.booking_status.startswith("Отклонен")
    assert "Нет направления" in record.declined
    (masked,) = (await run(clinic.app, ShowPatient(pair=pair, values=False))).records
    assert (masked.booking_status, masked.declined) == ("", None)
