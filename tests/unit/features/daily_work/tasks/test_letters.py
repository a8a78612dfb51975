"""Letters put urgent records first, and name patients only to their own clinic."""

import msgspec
import pytest

from medmost.dispatch import run
from medmost.domain.record import Side
from medmost.domain.values.moscow_time import start_of_day
from medmost.features.daily_work.tasks.schemas import ListTasks, ShowLetter, ShowTask, WriteLetter
from medmost.i18n.formatting import at
from medmost.store.records.indexes import clinics
from support.memory.clinic import FIRST, SECOND, Clinic
from support.memory.patients import result, visit
from support.memory.tasks import (
    BAD_CODE,
    BAD_TIME,
    NEXT_WEEK,
    NORTH,
    SOUTH,
    add_report,
    both_databases,
    clinic,
    confirm_report,
    deliver,
    edit_result,
    hold,
    letter,
)

pytestmark = pytest.mark.slow

__all__ = ["clinic"]
DAY = 86_400


async def task_with_a_late_correction(clinic: Clinic) -> str:
    for ref in ("a", "b"):
        await hold(clinic, ref, NORTH, BAD_TIME)
    await deliver(clinic, "urgent", NORTH, SECOND)
    await edit_result(clinic, "urgent", conclusion="Исправлено", collectedAt="утром")
    (task,) = await run(clinic.app, ListTasks())
    return task.id


@both_databases
async def test_urgent_record_leads_the_pages_and_the_api_retains_its_order(clinic: Clinic) -> None:
    task = await task_with_a_late_correction(clinic)
    for by_urgency, expected in ((True, ["urgent", "a", "b"]), (False, ["a", "b", "urgent"])):
        refs = []
        after = None
        for _ in expected:
            page = await run(clinic.app, ShowTask(task, after=after, limit=1, by_urgency=by_urgency))
            assert [item.pair for item in page.items] == [record.pair for record in page.records]
            refs += [record.emias.ref for record in page.records]
            after = page.more
        assert (refs, after) == (expected, None)


@both_databases
async def test_urgent_record_leads_the_letter_and_waits_one_day(clinic: Clinic) -> None:
    task = await task_with_a_late_correction(clinic)
    groups = await letter(clinic, task)
    assert [(group.refs, group.reply_by - clinic.clock.at) for group in groups] == [
        (["urgent"], DAY),
        (["a", "b"], 7 * DAY),
    ]
    (line,) = groups[0].lines
    assert line.name.startswith("Чужова З. · Проба urgent, ")
    assert line.policy == SECOND
    assert (line.number, [problem.value for problem in line.problems]) == ("urgent", ["утром"])
    notes = (await run(clinic.app, ShowTask(task, values=True))).notes
    assert [note.letter["en"] for note in notes] == [
        f"Letter to {NORTH}. Reply by {at(clinic.clock.at + DAY, 'en')[:10]}.",
        f"Letter to {NORTH}. Reply by {at(clinic.clock.at + 7 * DAY, 'en')[:10]}.",
    ]
    clinic.clock.at += DAY + 1
    (reopened,) = await run(clinic.app, ListTasks())
    assert (reopened.severity, reopened.waiting, reopened.waiting_until) == ("critical", 2, None)


async def test_records_of_an_earlier_letter_can_be_shown_while_they_wait(clinic: Clinic) -> None:
    for ref in ("first", "second"):
        await hold(clinic, ref, NORTH, BAD_TIME)
        (task,) = await run(clinic.app, ListTasks())
        assert [group.refs for group in await letter(clinic, task.id)] == [[ref]]
    await hold(clinic, "open", NORTH, BAD_TIME)
    groups = await run(clinic.app, ShowLetter(task.id, NORTH, all_waiting=True))
    assert [group.refs for group in groups] == [["first"], ["second"]]


async def test_entered_date_applies_to_urgent_records_too(clinic: Clinic) -> None:
    task = await task_with_a_late_correction(clinic)
    await run(clinic.app, WriteLetter(task, NORTH, NEXT_WEEK))
    groups = await run(clinic.app, ShowLetter(task, NORTH))
    assert [group.reply_by for group in groups] == [start_of_day(NEXT_WEEK)] * 2


async def test_letter_to_support_names_no_patient_or_value(clinic: Clinic) -> None:
    clinic.env.emias.put("result", result(FIRST, "LAB-1", title="Калий", organization_oid=None))
    await clinic.sync()
    await confirm_report(clinic, "error", "Неверная дата")
    clinic.env.emias.put("result", result(FIRST, "LAB-2", title="Натрий", organization_oid=None) | BAD_TIME)
    await clinic.sync()
    (task,) = await run(clinic.app, ListTasks())
    groups = await letter(clinic, task.id, "emias")
    assert [group.cause for group in groups] == ["confirmed_error", "invalid"]
    text = msgspec.json.encode(groups).decode()
    assert not [word for word in ("Ольхова", "Калий", "Натрий", "LAB-2", "вчера", "Неверная") if word in text]
    assert FIRST not in text


async def test_restricted_record_appears_only_by_its_number(clinic: Clinic) -> None:
    await deliver(clinic, "LAB-1", NORTH)
    await confirm_report(clinic, "not_mine", "Я не сдавала")
    await edit_result(clinic, "LAB-1", confidentialityCode="R")
    (task,) = await run(clinic.app, ListTasks())
    (group,) = await letter(clinic, task.id, NORTH)
    assert [(line.ref, line.number, line.name) for line in group.lines] == [("LAB-1", "LAB-1", "")]
    assert group.remark == ""
    assert group.lines[0].policy == ""


async def test_record_with_an_unknown_confidentiality_code_appears_only_by_its_number(clinic: Clinic) -> None:
    await hold(clinic, "LAB-1", NORTH, {"confidentialityCode": "SECRET"} | BAD_TIME)
    await hold(clinic, "LAB-2", NORTH, BAD_CODE, SECOND)
    groups = [group for task in await run(clinic.app, ListTasks()) for group in await letter(clinic, task.id)]
    names = {line.number: line.name for group in groups for line in group.lines}
    assert names["LAB-1"] == ""
    assert names["LAB-2"].startswith("Чужова З. · Проба LAB-2")
    text = msgspec.json.encode(groups).decode()
    assert "SECRET" in text
    assert not [word for word in ("Ольхова", FIRST, "Проба LAB-1", "вчера") if word in text]


@both_databases
async def test_letter_about_a_reported_record_goes_to_its_new_clinic(clinic: Clinic) -> None:
    for ref in ("stays", "moves"):
        await deliver(clinic, ref, NORTH)
        await add_report(clinic, "error", f"Ошибка {ref}")
    await edit_result(clinic, "moves", lpuOid=SOUTH)
    (task,) = await run(clinic.app, ListTasks())
    recipients = (await run(clinic.app, ShowTask(task.id))).recipients
    assert [(recipient.id, recipient.open) for recipient in recipients] == [(NORTH, 1), (SOUTH, 1)]
    for oid, own, other in ((NORTH, "stays", "moves"), (SOUTH, "moves", "stays")):
        text = msgspec.json.encode(await letter(clinic, task.id, oid)).decode()
        assert (f"Проба {own}" in text, f"Ошибка {own}" in text, other in text) == (True, True, False)


@pytest.mark.parametrize("is_held", [False, True])
async def test_move_to_another_clinic_ends_the_wait_for_the_former_one(clinic: Clinic, is_held: bool) -> None:
    await hold(clinic, "LAB-1", NORTH, BAD_TIME if is_held else {})
    if not is_held:
        await add_report(clinic, "error")
    (task,) = await run(clinic.app, ListTasks())
    await letter(clinic, task.id, NORTH)
    for changes, expected in (({"conclusion": "Норма"}, (NORTH, 0, 1)), ({"lpuOid": SOUTH}, (SOUTH, 1, 0))):
        await edit_result(clinic, "LAB-1", **changes)
        (task,) = await run(clinic.app, ListTasks())
        (recipient,) = (await run(clinic.app, ShowTask(task.id))).recipients
        assert (recipient.id, recipient.open, recipient.waiting) == expected


async def test_move_does_not_list_a_record_without_a_task(clinic: Clinic) -> None:
    await deliver(clinic, "LAB-1", NORTH)
    await edit_result(clinic, "LAB-1", lpuOid=SOUTH)
    assert SOUTH not in await clinic.env.database.read(
        lambda tx: clinics.organizations(tx, 10, only_listed=True)
    )


async def test_former_clinic_of_an_invalid_correction_receives_no_personal_data(clinic: Clinic) -> None:
    await deliver(clinic, "LAB-1", NORTH)
    clinic.clock.at += 60
    clinic.env.emias.edit("result", "LAB-1", lpuOid=SOUTH, **BAD_TIME)
    await clinic.env.engine.poll_once(["result"])  # the copy has not been withdrawn yet
    (task,) = await run(clinic.app, ListTasks())
    (recipient,) = (await run(clinic.app, ShowTask(task.id))).recipients
    text = msgspec.json.encode(await letter(clinic, task.id, recipient.id)).decode()
    assert ("Ольхова" in text) == (FIRST in text) == (recipient.id == SOUTH)
    await clinic.sync()
    (task,) = await run(clinic.app, ListTasks())
    assert (await letter(clinic, task.id, SOUTH))[0].lines[0].name.startswith("Ольхова")


async def test_letter_from_a_page_of_one_clinic_covers_only_its_records(clinic: Clinic) -> None:
    for ref, hour, oid in (("north", 9, NORTH), ("south", 11, SOUTH)):
        doc = visit(Side.GOSUSLUGI, FIRST, hour, organization_oid=oid)
        clinic.env.gosuslugi.put("visit", doc | {"Окончание приёма": "потом"}, ref)
    await clinic.sync()
    (task,) = await run(clinic.app, ListTasks())
    (recipient,) = (await run(clinic.app, ShowTask(task.id, NORTH))).recipients
    assert (recipient.id, recipient.open) == ("gosuslugi", 1)
    saved = await run(clinic.app, WriteLetter(task.id, recipient.id, clinic=NORTH))
    (group,) = await run(clinic.app, ShowLetter(task.id, recipient.id))
    assert (group.refs, saved.count, saved.waiting) == (["north"], 2, 1)
    assert group.lines == []  # the support of Gosuslugi receives no names
