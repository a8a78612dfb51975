"""A shared specimen's defect is a finding. Any other note is hidden, and its change opens a task."""

from contextlib import asynccontextmanager

import pytest

from medmost.domain.results.specimen_defects import DefectVocabulary, Role
from medmost.domain.states import DocumentState, Hold
from medmost.features.daily_work.tasks.schemas import AcceptRecords, ListTasks
from medmost.features.daily_work.tasks.service import accept_effect, accept_records, list_tasks
from medmost.operations.effects import Unconfirmed
from medmost.store.channels import documents
from medmost.sync.commit import finish
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.rereads.promises import stated_times
from support.console.server import app_of
from support.documents.clinic import CHANNELS, deliver, load_dictionaries, send_documents, sign_all
from support.documents.fhir_laboratory import BLOOD, hemoglobin, laboratory, signed_report
from support.fakes.remd import Register
from support.memory.fhir_clinic import FILE, POLICY, ref
from support.memory.fhir_upgrade import AUDIT, read_without_defects, verify
from support.memory.results import withdraw_consent

pytestmark = pytest.mark.slow

HEADING = "Примечание к биоматериалу: "
NOT_SHOWN = HEADING + "здесь не показано, полный результат можно получить в медицинской организации"
COURIER = "Доставлен курьером"
MIXED_UP = "Пробирка перепутана, результат недостоверен"
REPORT = signed_report("Observation/o", specimen=[ref("Specimen/tube")])


def tube(*notes: str) -> dict:
    return BLOOD | {"id": "tube"} | ({"note": [{"text": text} for text in notes]} if notes else {})


@asynccontextmanager
async def published(folder, *notes: str, register: Register | None = None, is_released: bool = False):
    """Yield a clinic and a medmost that has published its result, optionally as release 0.11.0."""

    async def prepare(app) -> None:
        if register is not None:
            send_documents(app, folder, remd=register.at(folder))
            register.connect(app)
            await load_dictionaries(app)

    clinic = laboratory()
    clinic.put(tube(*notes), REPORT)
    options = {"channels": CHANNELS} if register else {}
    times = stated_times(FILE.collections, FILE, AUDIT)
    with pytest.MonkeyPatch.context() as patch:
        if is_released:
            read_without_defects(patch)
        async with clinic.synchronized(folder, prepare, stated_times=times, **options) as app:
            if register is not None:
                await sign_all(app, folder)
                await register.work()
                await deliver(app)
            patch.undo()
            yield clinic, app


def conclusion(app) -> str:
    (id_,) = app.gosuslugi.refs("result")
    return app.gosuslugi.doc("result", id_).get("Заключение") or ""


def mark(app) -> str:
    return conclusion(app).split()[1] if conclusion(app).startswith("Результат") else ""


async def tasks(app, folder) -> list:
    return await list_tasks(app_of(app, folder), ListTasks())


async def test_each_note_is_judged_separately(tmp_path) -> None:
    async with published(tmp_path, "Гемолиз, ВИЧ +", "Хилёз", COURIER) as (_, app):
        assert conclusion(app).splitlines()[-2:] == [HEADING + "Хилёз", NOT_SHOWN]
        assert await tasks(app, tmp_path) == []


@pytest.mark.parametrize("members", [{"subject": ref("Patient/newborn")}, {"status": "entered-in-error"}])
async def test_defect_of_another_persons_or_a_void_specimen_is_hidden(members: dict) -> None:
    clinic = laboratory()
    clinic.put(tube("Гемолиз") | members, REPORT)
    assert "Гемолиз" not in str((await clinic.record("result", "r")).doc)


@pytest.mark.parametrize(
    ("before", "after", "word", "has_task"),
    [
        ((), (MIXED_UP,), "дополнен", False),
        ((COURIER,), (MIXED_UP,), "дополнен", False),
        (("Гемолиз",), (MIXED_UP,), "исправлен", False),
        (("Гемолиз",), (), "исправлен", False),
        (("Гемолиз",), ("Гемолиз", COURIER), "", True),
        ((COURIER,), ("Отправлен в архив",), "", True),
        ((COURIER, "Гемолиз"), ("Гемолиз",), "", False),
    ],
)
async def test_changed_note(tmp_path, before, after, word, has_task) -> None:
    async with published(tmp_path, *before) as (clinic, app):
        clinic.put(tube(*after))
        await verify(clinic, app, "result")
        assert (mark(app), MIXED_UP in conclusion(app)) == (word, MIXED_UP in after)
        assert [task.cause for task in await tasks(app, tmp_path)] == ["unseen_note"] * has_task


async def test_task_stays_when_the_result_is_read_again(tmp_path) -> None:
    async with published(tmp_path) as (clinic, app):
        for change in (tube(COURIER), hemoglobin(150)):
            clinic.put(change)
            await verify(clinic, app, "result")
            assert [task.cause for task in await tasks(app, tmp_path)] == ["unseen_note"]


async def test_outdated_page_does_not_dismiss_a_second_note(tmp_path) -> None:
    async with published(tmp_path) as (clinic, app):
        clinic.put(tube(COURIER))
        await verify(clinic, app, "result")
        (task,) = await tasks(app, tmp_path)
        console, request = app_of(app, tmp_path), AcceptRecords([], "", task.id)
        effect = await app.database.read(lambda tx: accept_effect(tx, console, request))
        request.seen = effect.digest
        await verify(clinic, app, "result")
        assert await app.database.read(lambda tx: accept_effect(tx, console, request)) == effect
        clinic.put(tube("Отправлен в архив"))
        await verify(clinic, app, "result")
        with pytest.raises(Unconfirmed):
            await accept_records(console, request)


async def test_dismissed_task_returns_only_with_another_change(tmp_path) -> None:
    async with published(tmp_path) as (clinic, app):
        for note in (COURIER, "Отправлен в архив"):
            clinic.put(tube(note))
            await verify(clinic, app, "result")
            (task,) = await tasks(app, tmp_path)
            assert (task.severity, task.count, await app.states("result")) == ("minor", 1, {"level": 1})
            await accept_records(app_of(app, tmp_path), AcceptRecords([], "", task.id, count=1))
            clinic.put(hemoglobin(len(note)))
            await verify(clinic, app, "result")
            assert await tasks(app, tmp_path) == []


@pytest.mark.parametrize("event", ["withdrawal", "cancelled", "entered-in-error"])
async def test_task_ends_with_the_consent_or_the_result(tmp_path, event: str) -> None:
    async with published(tmp_path) as (clinic, app):
        clinic.put(tube(COURIER))
        await verify(clinic, app, "result")
        if event == "withdrawal":
            await withdraw_consent(app)
        else:
            clinic.put(REPORT | {"status": event})
        await app.synchronize()
        assert await tasks(app, tmp_path) == []


@pytest.mark.parametrize(("note", "line"), [("Вспенена", HEADING + "Вспенена"), ("Гемолиз", NOT_SHOWN)])
async def test_new_vocabulary_is_no_change_of_a_result(tmp_path, note: str, line: str) -> None:
    async with published(tmp_path, note) as (clinic, app):
        object.__setattr__(app.context, "defects", DefectVocabulary({Role.DEFECTS: ["вспенена"]}, []))
        assert await verify(clinic, app, "result") == 0
        assert (conclusion(app).splitlines()[-1], mark(app), await tasks(app, tmp_path)) == (line, "", [])


async def test_upgrade_restores_a_warning_without_a_mark_or_a_task(tmp_path) -> None:
    async with published(tmp_path, COURIER, is_released=True) as (clinic, app):
        clinic.put(tube("Гемолиз", "Отправлен в архив"))  # release 0.11.0 has ignored this change
        assert await verify(clinic, app, "result") == 0
        assert ("Гемолиз" in conclusion(app), mark(app), await tasks(app, tmp_path)) == (True, "", [])
        clinic.put(tube(MIXED_UP, COURIER))
        await verify(clinic, app, "result")
        assert (mark(app), len(await tasks(app, tmp_path))) == ("исправлен", 1)


async def test_held_copy_stays_and_regains_its_warning_after_the_hold(tmp_path) -> None:
    def set_holds(tx) -> None:
        work = UnitOfWork(tx, app.context, "read")
        for row in work.open_pairs(
            [id_ for (id_,) in tx.execute("SELECT id FROM pair WHERE kind = 'result'")]
        ):
            row.pair.holds = holds
            replan(work, row)
        finish(work)

    async with published(tmp_path, "Гемолиз", is_released=True) as (clinic, app):
        for holds in ({Hold.SURPLUS}, set()):
            await app.database.write(set_holds)
            assert await verify(clinic, app, "result") == 0
            assert ("Гемолиз" in conclusion(app), mark(app)) == (not holds, "")


async def test_first_note_after_the_upgrade_is_a_change(tmp_path) -> None:
    async with published(tmp_path, is_released=True) as (clinic, app):
        clinic.put(tube(MIXED_UP))
        await verify(clinic, app, "result")
        assert mark(app) == "дополнен"


@pytest.mark.parametrize("event", ["verification", "saved", "new link"])
async def test_signed_document_regains_its_warning_with_its_next_correction(tmp_path, event: str) -> None:
    register = Register()
    async with published(tmp_path, "Гемолиз", register=register, is_released=True) as (clinic, app):
        if event == "saved":
            clinic.put(REPORT | {"language": "ru"})
        elif event == "new link":
            await withdraw_consent(app)
            await app.synchronize()
            await app.link(POLICY)
        await deliver(app)
        await verify(clinic, app, "result")
        await deliver(app)
        assert await app.database.read(documents.count) == {DocumentState.REGISTERED: 1}
        assert [bool(await register.file(uid)) for uid in register.registered] == [True]
        clinic.put(hemoglobin(150))
        await deliver(app)
        await sign_all(app, tmp_path)
        await register.work()
        assert ["Гемолиз" in file.decode() for file in register.registered.values()] == [False, True]
