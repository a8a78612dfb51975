"""Tests for the task list: grouping, urgency, waits, notes and counts."""

import re
from typing import Any

import pytest

from medmost.dispatch import run
from medmost.domain.errors import Fatal
from medmost.domain.reasons import UNDER_REVIEW
from medmost.features.daily_work.patients.schemas import ShowPatient
from medmost.features.daily_work.status.collect import current_status, status
from medmost.features.daily_work.status.schemas import ShowCounts
from medmost.features.daily_work.tasks.causes import CAUSES
from medmost.features.daily_work.tasks.schemas import ListTaskRefs, ListTasks, ShowTask, UpdateTask
from medmost.features.records.pairs.schemas import ListCauses, ListPairs, ShowCard
from medmost.features.rollout.stages.schemas import SetPause
from medmost.server.monitoring_jobs import MetricsRefresher
from medmost.store.records import pairs
from medmost.sync.rereads.patient_links import close_link
from support.memory.clinic import FIRST, SECOND, Clinic
from support.memory.patients import result
from support.memory.tasks import NEXT_WEEK, clinic, confirm_report, edit_result
from support.memory.upgrades import run_step

pytestmark = pytest.mark.slow

__all__ = ["clinic"]  # fixtures

LAST_HELD_PAIR = "SELECT MAX(pair) FROM pair_cause"


async def add_invalid(clinic: Clinic, count: int) -> list[str]:
    docs = [result((FIRST, SECOND)[n % 2], f"bad-{n}") | {"status": "ODD"} for n in range(count)]
    refs = [clinic.env.emias.put("result", doc) for doc in docs]
    await clinic.sync()
    return refs


async def listed(clinic: Clinic) -> list[tuple[str, int]]:
    return [(task.cause, task.exposed) for task in await run(clinic.app, ListTasks())]


@pytest.mark.parametrize("clinic", ["sqlite", "postgresql"], indirect=True)
async def test_one_cause_is_one_task_and_only_displayed_records_are_decrypted(
    clinic: Clinic, monkeypatch: pytest.MonkeyPatch
) -> None:
    refs = await add_invalid(clinic, 220)
    decrypted = []
    decrypt = pairs._decrypt_row
    monkeypatch.setattr(pairs, "_decrypt_row", lambda *args: decrypted.append(1) or decrypt(*args))
    held_field, task = await run(clinic.app, ListTasks())
    assert held_field.cause == "drift"
    assert (task.cause, task.count, task.citizens, task.since) == ("invalid", 220, 2, clinic.clock.at)
    assert (await run(clinic.app, ShowCounts()))["tasks"] == (await status(clinic.env.engine)).tasks.open == 2
    assert not decrypted
    (cause,) = await run(clinic.app, ListCauses())
    assert (cause.count, cause.code, len(decrypted)) == (220, "ODD", 5)
    await run(clinic.app, UpdateTask(task.id, note="Позвонили", waiting_until=NEXT_WEEK))
    details = await run(clinic.app, ShowTask(task.id, values=True))
    assert (len(details.records), len(details.notes), len(decrypted)) == (50, 1, 55)
    (group,) = await run(clinic.app, ListTaskRefs(task.id, clinic=details.clinics[0]))
    assert (group.side, sorted(group.refs), len(decrypted)) == ("emias", sorted(refs), 56)
    assert len(await run(clinic.app, ListPairs(after=details.more, limit=500))) == 170


async def test_wait_ends_on_its_date_or_when_the_cause_returns(clinic: Clinic) -> None:
    (ref,) = await add_invalid(clinic, 1)
    (task,) = await run(clinic.app, ListTasks())
    for wrong in ({"waiting_until": "2020-01-01"}, {"waiting_until": "soon"}, {"owner": "nobody"}):
        with pytest.raises(Fatal, match="MM-TASK-INPUT"):
            await run(clinic.app, UpdateTask(task.id, **wrong))
    await run(clinic.app, UpdateTask(task.id, waiting_until=NEXT_WEEK))
    await edit_result(clinic, ref, conclusion="Ещё не исправлено")
    assert (await run(clinic.app, ShowCounts()))["tasks"] == 0
    await edit_result(clinic, ref, status="FINAL")
    assert await listed(clinic) == []
    clinic.env.emias.put("result", result(FIRST, "again") | {"status": "ODD"})
    await clinic.sync()
    assert [(again.id, again.waiting_until) for again in await run(clinic.app, ListTasks())] == [
        (task.id, None)
    ]
    await run(clinic.app, UpdateTask(task.id, waiting_until=NEXT_WEEK))
    clinic.clock.at += 8 * 86_400
    assert (await run(clinic.app, ShowCounts()))["tasks"] == 1


async def test_notes_are_encrypted_and_erased_with_any_of_their_patients(clinic: Clinic) -> None:
    await add_invalid(clinic, 2)
    (task,) = await run(clinic.app, ListTasks())
    await run(clinic.app, UpdateTask(task.id, note="Звонила Чужова"))
    assert (await run(clinic.app, ShowTask(task.id, values=True))).notes[0].text == "Звонила Чужова"
    assert (await run(clinic.app, ShowTask(task.id))).notes == []

    def bodies(tx: Any) -> list[bytes]:
        return [row[0] for row in tx.execute("SELECT body FROM task_note")]

    assert "Чужова".encode() not in (await clinic.env.database.read(bodies))[0]
    await clinic.erase(SECOND)
    assert await clinic.env.database.read(bodies) == []


async def test_held_correction_comes_first_and_is_counted_until_it_is_withdrawn(clinic: Clinic) -> None:
    assert await clinic.sends(FIRST, "Калий")
    (ref,) = clinic.env.emias.refs("result")
    await add_invalid(clinic, 1)
    await run(clinic.app, SetPause(paused=True, kind="result"))
    await edit_result(clinic, ref, status="ODD", conclusion="Исправлено")
    first = (await run(clinic.app, ListTasks()))[0]
    outdated = (await status(clinic.env.engine)).tasks.outdated_copies
    assert (first.cause, first.severity, outdated) == ("correction_held", "critical", 1)
    await run(clinic.app, SetPause(paused=False, kind="result"))
    await clinic.sync()
    assert await listed(clinic) == [("correction_held", 0), ("invalid", 0)]


async def test_strangers_record_stays_listed_without_consent_while_it_is_on_display(clinic: Clinic) -> None:
    assert await clinic.sends(FIRST, "Чужой")
    await run(clinic.app, SetPause(paused=True, kind="result"))
    await confirm_report(clinic, "not_mine")
    await clinic.env.database.write(lambda tx: close_link(tx, clinic.env.context, 1, "citizen"))
    assert await listed(clinic) == [("disowned", 1)]
    await run(clinic.app, SetPause(paused=False, kind="result"))
    await clinic.sync()
    assert (clinic.has_sent("Чужой"), await listed(clinic)) == (False, [])


async def test_confirmed_error_is_a_task_until_the_clinic_changes_the_record(clinic: Clinic) -> None:
    assert await clinic.sends(FIRST, "Калий")
    await confirm_report(clinic, "error")
    assert await listed(clinic) == [("confirmed_error", 0)]
    await edit_result(clinic, clinic.env.emias.refs("result")[0], conclusion="Исправлено")
    assert await listed(clinic) == []


async def test_suspended_links_are_one_task_dated_by_the_suspension(clinic: Clinic) -> None:
    clinic.clock.at += 3600
    for ref in list(clinic.cards):
        await clinic.edit(ref, first_name="Евстигнея")
    (task,) = await run(clinic.app, ListTasks(cause="link"))
    first_edit = clinic.env.emias.observation("policy", next(iter(clinic.cards)))
    assert (task.count, task.citizens, task.since) == (2, 2, first_edit.stamp.timestamp())


async def test_pairs_from_an_earlier_release_are_classified_without_losing_their_age(clinic: Clinic) -> None:
    await add_invalid(clinic, 3)
    expected = await run(clinic.app, ListTasks())
    database = clinic.env.database
    await database.write(lambda tx: tx.execute("UPDATE pair_cause SET detail = '', variant = 'unclassified'"))
    assert await run(clinic.app, ListTasks()) != expected
    clinic.clock.at += 3600
    await run_step(clinic.env, "upgrade.causes")
    assert await run(clinic.app, ListTasks()) == expected


def test_every_review_reason_of_a_pair_is_a_cause() -> None:
    assert set(UNDER_REVIEW) - CAUSES.keys() == {"link_suspended"}


async def test_unreadable_part_is_named_and_the_incoming_record_is_shown(clinic: Clinic) -> None:
    clinic.env.emias.put("result", result(FIRST, "LAB-9") | {"medmost": {"unread": ["result[0]"]}})
    await clinic.sync()
    (task,) = await run(clinic.app, ListTasks())
    assert "missing or cannot be read" in task.description["en"]
    (record,) = (await run(clinic.app, ShowTask(task.id))).records
    assert "LAB-9" in (await run(clinic.app, ShowCard(record.pair, values=True))).incoming["emias"]
    assert (await run(clinic.app, ShowCard(record.pair))).incoming == {}


@pytest.mark.parametrize("clinic", ["sqlite", "postgresql"], indirect=True)
async def test_citizens_of_a_large_task_are_a_lower_bound(clinic: Clinic, monkeypatch) -> None:
    await add_invalid(clinic, 4)
    (task,) = await run(clinic.app, ListTasks())
    assert (task.count, task.citizens, task.more_citizens) == (4, 2, False)
    monkeypatch.setattr("medmost.features.daily_work.tasks.grouping.MAX_COUNTED_RECORDS", 1)
    (task,) = await run(clinic.app, ListTasks())
    assert (task.count, task.citizens, task.more_citizens) == (4, 1, True)


@pytest.mark.parametrize("count", [3, 30])
async def test_pages_and_metrics_read_no_held_pairs(clinic: Clinic, count: int) -> None:
    refs = await add_invalid(clinic, count)
    named = (await current_status(clinic.env.engine)).kinds["result"].named
    assert sorted(entry["emias"] for entry in named["invalid"]) == sorted(refs)
    statements = []
    await clinic.env.database.read(lambda tx: tx.set_trace_callback(statements.append))
    assert (await status(clinic.env.engine)).kinds["result"].invalid == count
    assert statements
    of_findings = re.compile(r"SELECT pair.state [^;]*? FROM pair WHERE pair.id = audit_finding.pair")
    assert not [statement for statement in statements if "g_ref" in of_findings.sub("", statement)]


@pytest.mark.parametrize("count", [3, 30])
async def test_routine_work_does_not_grow_with_held_records(clinic: Clinic, monkeypatch, count: int) -> None:
    monkeypatch.setattr("medmost.features.daily_work.tasks.snapshot.ITEMS_PER_SECOND", 1)
    await add_invalid(clinic, count)
    pair = await clinic.env.database.read(lambda tx: tx.execute(LAST_HELD_PAIR).fetchone()[0])
    refresher = MetricsRefresher(clinic.app)
    statements = []
    await clinic.env.database.read(lambda tx: tx.set_trace_callback(statements.append))
    for _ in range(60):
        clinic.clock.at += 1
        await refresher.refresh()
        assert (await status(clinic.env.engine)).tasks.causes[-1].count == count
        assert (await run(clinic.app, ShowCounts()))["waiting"] == count
        assert (await run(clinic.app, ShowPatient(pair=pair))).records[0].task
    assert count * sum("SUM(exposed)" in statement for statement in statements) == 60


async def test_patient_page_links_a_record_that_was_held_after_the_last_grouping(
    clinic: Clinic, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("medmost.features.daily_work.tasks.snapshot.ITEMS_PER_SECOND", 1)
    await add_invalid(clinic, 8)
    known = {task.id for task in await run(clinic.app, ListTasks())}
    clinic.clock.at += 1  # the grouping is reused for eight seconds
    clinic.env.emias.put("result", result(FIRST, "late") | {"issuedAt": "вчера"})
    await clinic.sync()
    pair = await clinic.env.database.read(lambda tx: tx.execute(LAST_HELD_PAIR).fetchone()[0])
    records = (await run(clinic.app, ShowPatient(pair=pair))).records
    (new_id,) = {task.id for task in await run(clinic.app, ListTasks())} - known
    assert [record.task for record in records if record.record.pair == pair] == [new_id]


async def test_task_pages_and_the_status_command_are_always_current(clinic: Clinic, monkeypatch) -> None:
    monkeypatch.setattr("medmost.features.daily_work.tasks.snapshot.ITEMS_PER_SECOND", 1)
    await add_invalid(clinic, 4)

    async def end_one_cause() -> None:
        query = f"DELETE FROM pair_cause WHERE pair = ({LAST_HELD_PAIR})"  # noqa: S608  # a constant
        await clinic.env.database.write(lambda tx: tx.execute(query).rowcount)

    async def displayed() -> int:
        return (await status(clinic.env.engine)).tasks.causes[-1].count

    assert await displayed() == 4
    await end_one_cause()
    assert await displayed() == 4
    assert [task.count for task in await run(clinic.app, ListTasks())] == [3]
    assert await displayed() == 3
    await end_one_cause()
    assert (await current_status(clinic.env.engine)).tasks.causes[-1].count == 2
    await end_one_cause()
    clinic.clock.at -= 3600  # a clock that is set back must not prolong the reuse
    assert await displayed() == 1
