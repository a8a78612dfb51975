"""Tasks are grouped by who must act, and a wait covers only the records that a letter names."""

import importlib
from typing import Any

import pytest
from alembic.migration import MigrationContext
from alembic.operations import Operations
from sqlalchemy import create_engine

from medmost.dispatch import run
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.daily_work.status.collect import status
from medmost.features.daily_work.status.schemas import ShowCounts
from medmost.features.daily_work.tasks import grouping
from medmost.features.daily_work.tasks.schemas import (
    AcceptRecords,
    ListAccepted,
    ListTasks,
    ReopenRecord,
    ShowTask,
    UpdateTask,
    WriteLetter,
)
from medmost.features.records.assignments.schemas import ListAssignments, TakeRecord
from medmost.features.records.pairs.schemas import ListPairs, ReleasePair
from medmost.store.records import pairs
from medmost.sync.pairs.indexes.clinics import index_clinics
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
    confirm_report,
    edit_result,
    hold,
    letter,
)

__all__ = ["clinic"]


async def test_clinic_has_one_task_and_an_unknown_code_is_the_shift_leads(clinic: Clinic) -> None:
    await hold(clinic, "a", NORTH, BAD_TIME)
    await hold(clinic, "b", NORTH, {"collectedAt": "утром"}, SECOND)
    await hold(clinic, "c", SOUTH, BAD_TIME)
    for ref, oid in (("d", NORTH), ("e", SOUTH)):
        await hold(clinic, ref, oid, BAD_CODE)
    north, *others = await run(clinic.app, ListTasks())
    assert (north.parties, north.count, north.missing, north.severity) == (["clinic"], 2, 2, "serious")
    assert north.title["en"].startswith(NORTH)
    assert north.title["en"].endswith("and 1 more")
    assert sorted((task.parties, task.count) for task in others) == [(["clinic"], 1), (["shift_lead"], 2)]
    assert "Unknown code in “Status”" in [task.title["en"] for task in others]
    counts = [
        (await run(clinic.app, ShowCounts(role=role)))["tasks"] for role in ("operator", "senior", "clerk")
    ]
    assert counts == [2, 3, 0]


async def test_error_at_many_clinics_is_one_task(clinic: Clinic, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(grouping, "MANY_CLINICS", 2)
    await hold(clinic, "a", NORTH, BAD_TIME)
    await letter(clinic, (await run(clinic.app, ListTasks()))[0].id)
    await hold(clinic, "b", SOUTH, BAD_TIME)
    (task,) = await run(clinic.app, ListTasks())
    assert (task.parties, task.count, task.waiting) == (["shift_lead"], 2, 1)


@both_databases
async def test_wait_covers_only_the_records_of_the_letter(clinic: Clinic) -> None:
    await hold(clinic, "named", NORTH, BAD_CODE)
    await hold(clinic, "elsewhere", SOUTH, BAD_CODE, SECOND)
    (task,) = await run(clinic.app, ListTasks())
    assert [group.refs for group in await letter(clinic, task.id, NORTH)] == [["named"]]
    with pytest.raises(Fatal, match="MM-TASK-INPUT"):
        await run(clinic.app, WriteLetter(task.id, NORTH))
    assert (await status(clinic.env.engine)).tasks.open == 1
    await run(clinic.app, UpdateTask(task.id, waiting_until=NEXT_WEEK, clinic=SOUTH))
    counts = (await status(clinic.env.engine)).tasks
    assert (counts.open, counts.waiting, counts.waiting_citizens) == (0, 1, 2)
    await hold(clinic, "later", NORTH, BAD_CODE)
    (task,) = await run(clinic.app, ListTasks())
    assert (task.count, task.waiting, task.waiting_until) == (3, 2, None)
    assert [group.refs for group in await letter(clinic, task.id, NORTH)] == [["later"]]
    assert (await run(clinic.app, UpdateTask(task.id, waiting_until=""))).waiting == 0


async def test_letter_quotes_a_confirmed_report_and_a_held_correction(clinic: Clinic) -> None:
    assert await clinic.sends(FIRST, "Калий")
    await edit_result(clinic, clinic.env.emias.refs("result")[0])
    await confirm_report(clinic, "error", "Неверная дата")
    (task,) = await run(clinic.app, ListTasks())
    (group,) = await letter(clinic, task.id)
    assert (group.cause, group.remark) == ("confirmed_error", "The patient writes: “Неверная дата”")
    await edit_result(clinic, clinic.env.emias.refs("result")[0], status="ODD", conclusion="Исправлено")
    (task,) = await run(clinic.app, ListTasks())
    assert [group.cause for group in await letter(clinic, task.id)] == ["correction_held"]


async def test_unsigned_document_is_a_task_only_when_overdue_and_names_its_doctor(clinic: Clinic) -> None:
    assert await clinic.sends(FIRST, "Калий")

    def add_document(tx: Any) -> None:
        tx.execute(
            "INSERT INTO document (uid, pair, kind, edition, version, made_from, state, made_at, changed_at, "
            "body) VALUES ('u', ?, 'result', '186', 1, ?, 'unsigned', ?, 0, ?)",
            (pairs.latest_ids(tx, "result", 1)[0], b"", clinic.clock.at, b""),
        )
        index_clinics(
            tx, pairs.by_ids(tx, clinic.env.context.cipher, pairs.latest_ids(tx, "result", 1)).values()
        )

    await edit_result(clinic, clinic.env.emias.refs("result")[0], doctorFio="Врачова Ия Львовна")
    await clinic.env.database.write(add_document)
    assert await run(clinic.app, ListTasks()) == []
    clinic.clock.at += 86_401
    (task,) = await run(clinic.app, ListTasks())
    (group,) = await letter(clinic, task.id)
    assert group.cause == "unsigned"
    assert group.remark in ("Doctor: Врачова Ия Львовна", "Doctor: Зверев Артём Денисович")


@both_databases
async def test_record_that_is_only_on_gosuslugi_has_no_letter_and_can_be_accepted(clinic: Clinic) -> None:
    assert await clinic.sends(FIRST, "Калий")
    copy = clinic.env.gosuslugi.doc("result", clinic.env.gosuslugi.refs("result")[0])
    own = {name: value for name, value in copy.items() if not name.isascii() and "источник" not in name}
    clinic.env.gosuslugi.put(
        "result", {name: "Натрий" if value == "Калий" else value for name, value in own.items()}
    )
    await clinic.sync()
    (task,) = await run(clinic.app, ListTasks())
    details = await run(clinic.app, ShowTask(task.id))
    pair = details.records[0].pair
    assert (task.cause, task.severity, details.recipients) == ("foreign", "minor", [])
    for ids, reason in (([pair], " "), ([pair - 1], "архив")):
        with pytest.raises(Fatal, match="MM-TASK-INPUT"):
            await run(clinic.app, AcceptRecords(ids, reason))
    with pytest.raises(Fatal, match="have changed"):
        await run(clinic.app, AcceptRecords([], "архив", task=task.id, count=2))
    assert await run(clinic.app, AcceptRecords([], "архив", task=task.id, count=1)) == 1
    await run(clinic.app, ReopenRecord(pair))
    await run(clinic.app, AcceptRecords([pair], "архив портала", actor="anna"))
    clinic.clock.at += 800 * 86_400
    assert await run(clinic.app, ListTasks()) == []
    assert [(row.author, row.reason) for row in await run(clinic.app, ListAccepted())] == [
        ("anna", "архив портала")
    ]
    await run(clinic.app, ReopenRecord(pair))
    assert [again.id for again in await run(clinic.app, ListTasks())] == [task.id]


async def test_changed_name_is_one_task_with_two_steps(clinic: Clinic) -> None:
    assert await clinic.sends(FIRST, "Калий")
    clinic.clock.at += 3600
    await clinic.edit(next(iter(clinic.cards)), first_name="Евстигнея")
    (task,) = await run(clinic.app, ListTasks())
    assert (task.parties, task.count, task.missing) == (["operator", "consent_officer"], 1, 0)
    assert not await clinic.sends(FIRST, "Натрий")
    assert [again.missing for again in await run(clinic.app, ListTasks())] == [1]
    ((pair, link),) = (await run(clinic.app, ShowTask(task.id))).links.items()
    await run(clinic.app, ReleasePair(pair=pair, check_only=True, actor="boris"))
    assert link == (await run(clinic.app, ShowTask(task.id))).links[pair]
    await run(clinic.app, ReleasePair(pair=pair, same_person=True, actor="anna"))
    details = await run(clinic.app, ShowTask(task.id))
    assert (details.task.parties, details.links[pair].accepted_by) == (["consent_officer"], "anna")


@both_databases
async def test_owner_of_a_task_is_the_assignee_of_its_records(clinic: Clinic) -> None:
    await clinic.env.database.write(add_accounts)
    await hold(clinic, "a", NORTH, BAD_TIME)
    await hold(clinic, "b", SOUTH, BAD_TIME)
    (task,) = await run(clinic.app, ListTasks(clinic=NORTH))
    (record,) = (await run(clinic.app, ShowTask(task.id))).records
    await run(clinic.app, TakeRecord(pair=record.pair, actor="senior"))
    assert [mine.id for mine in await run(clinic.app, ListTasks(assigned_to="senior"))] == [task.id]
    await run(clinic.app, UpdateTask(task.id, owner="operator"))
    assert await run(clinic.app, ListAssignments()) == []
    for assignee, refs in (("operator", ["a"]), ("", ["b"]), ("senior", [])):
        assert [row.emias.ref for row in await run(clinic.app, ListPairs(assigned_to=assignee))] == refs


async def test_wait_of_an_earlier_release_covers_the_records_that_it_had(clinic: Clinic, tmp_path) -> None:
    await hold(clinic, "before", NORTH, BAD_CODE)
    (task,) = await run(clinic.app, ListTasks())
    started = clinic.clock.at
    await hold(clinic, "after", NORTH, BAD_CODE)
    with create_engine(f"sqlite:///{tmp_path / 'state.db'}").begin() as connection:
        connection.exec_driver_sql("DROP TABLE task_wait")
        connection.exec_driver_sql("INSERT INTO task VALUES (?, '', ?, ?)", (task.id, started, started + 1e6))
        with Operations.context(MigrationContext.configure(connection)):
            importlib.import_module("medmost.store.migrations.versions.0056_task_waits").upgrade()
    connection.engine.dispose()
    (task,) = await run(clinic.app, ListTasks())
    assert (task.count, task.waiting) == (2, 1)


async def test_tasks_with_the_same_problem_in_two_data_types_have_different_titles(clinic: Clinic) -> None:
    await hold(clinic, "a", NORTH, BAD_CODE)
    clinic.env.emias.put("visit", visit(Side.EMIAS, FIRST, 9) | BAD_CODE)
    await clinic.sync()
    titles = sorted(task.title["en"] for task in await run(clinic.app, ListTasks()))
    assert titles == ["Unknown code in “Status” · Result", "Unknown code in “Status” · Visit"]


@both_databases
async def test_only_a_role_that_can_work_on_a_task_can_own_it(clinic: Clinic) -> None:
    await clinic.env.database.write(add_accounts)
    await hold(clinic, "a", NORTH, BAD_TIME)
    (task,) = await run(clinic.app, ListTasks())
    for name in ("viewer", "admin", "link-officer"):
        with pytest.raises(Fatal, match="cannot work on this task"):
            await run(clinic.app, UpdateTask(task.id, name))
    assert (await run(clinic.app, UpdateTask(task.id, "operator"))).owner == "operator"


async def test_booking_that_cannot_reach_the_clinic_is_serious(clinic: Clinic) -> None:
    env = clinic.env
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9) | {"Окончание приёма": "потом"})
    await env.synchronize()
    (task,) = await run(clinic.app, ListTasks())
    assert (task.cause, task.citizens, task.missing, task.severity) == ("invalid", 1, 0, "serious")
