"""The upgrade corrects the results that release 0.10.0 has disclosed, and lists its registered documents."""

from contextlib import asynccontextmanager
from functools import partial
from unittest.mock import AsyncMock

import pytest

from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.domain.rollout.stages import Stage
from medmost.domain.states import DocumentState
from medmost.features.daily_work.status.collect import current_status
from medmost.features.daily_work.status.schemas import is_in_sync
from medmost.features.daily_work.tasks.schemas import ListTasks
from medmost.features.daily_work.tasks.service import list_tasks
from medmost.features.federal.documents import signing_queue
from medmost.features.federal.documents.disclosed_service import list_disclosed
from medmost.features.federal.documents.schemas import ListDisclosed
from medmost.mapping.load import with_in_person_services
from medmost.store import settings
from medmost.store.channels import documents
from medmost.store.controls import result_review, safety_stops, stages
from medmost.sync.pairs.results import specimen_notes
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.rereads import current_versions
from medmost.sync.rereads.promises import stated_times
from medmost.sync.rereads.verification import Verification
from medmost.systems.error_mapping import lost_response_error
from medmost.translation import verbatim
from medmost.upgrades.result_review import ResultReview
from support.console.server import app_of
from support.documents.clinic import (
    CHANNELS,
    deliver,
    load_dictionaries,
    send_documents,
    sign,
    sign_all,
    signature,
    waiting,
)
from support.documents.fhir_laboratory import BLOOD, hemoglobin, laboratory, signed_report
from support.fakes.remd import Register
from support.memory.fhir_clinic import FILE, MAPPINGS, FhirClinic, coded, observation, ref
from support.memory.fhir_upgrade import AUDIT, read_with_shared_notes, read_without_defects, verify
from support.memory.results import differences, withdraw_consent
from support.memory.upgrades import run_step

pytestmark = pytest.mark.slow

SECRET = "ИФА положительный, отправлен на иммуноблот"
NOTE = {"note": [{"text": SECRET}]}
LISTED = with_in_person_services(MAPPINGS, ["A26.06.049"])
HIV = observation("hiv", code={"text": "Антитела к ВИЧ 1/2"}, valueString="обнаружены")
ORDER = {"resourceType": "ServiceRequest", "id": "q", "code": {"text": "ОАК"}}
ORDERED = {"basedOn": [ref("ServiceRequest/q")]}
HIV_SERVICE = coded("A26.06.049.001", "urn:oid:1.2.643.5.1.13.13.11.1070") | {"text": "Скрининг"}


def clinic_with(*names: str) -> FhirClinic:
    """Return a clinic with the ordinary result `r`, and these results."""
    results = {
        "panel": signed_report("Observation/o", "Observation/hiv"),
        "shared": signed_report("Observation/o", specimen=[ref("Specimen/tube")]),
        "alone": signed_report("Observation/o", specimen=[ref("Specimen/other")]),
        "own": signed_report("Observation/o", specimen=[ref("#u")], contained=[BLOOD | NOTE]),
        "withheld": signed_report(code=HIV_SERVICE, conclusion="Да", specimen=[ref("Specimen/tube")]),
    }
    clinic = laboratory()
    clinic.put(HIV, *(BLOOD | NOTE | {"id": id_} for id_ in ("tube", "other")))
    clinic.put(*(results[name] | {"id": name} for name in names))
    return clinic


@asynccontextmanager
async def released(clinic: FhirClinic, folder, register: Register | None = None):
    """Yield a medmost that reads as 0.10.0 did, and a function that upgrades it and returns the review."""

    async def prepare(app) -> None:
        if register is not None:
            send_documents(app, folder, remd=register.at(folder))
            register.connect(app)
            await load_dictionaries(app)

    async def upgrade() -> ResultReview:
        patch.undo()
        app.context.clock.skipped_seconds += 1
        await run_step(app, "upgrade.episodes")
        await app.database.write(lambda tx: settings.set_setting(tx, result_review.SETTING, "{}"))
        clinic.server.requested_urls.clear()
        return review_of(clinic, app)

    options = {"channels": CHANNELS} if register else {}
    times = stated_times(FILE.collections, FILE, AUDIT)
    with pytest.MonkeyPatch.context() as patch:
        read_with_shared_notes(patch)
        patch.setattr(signing_queue, "with_source", lambda document, _: document)
        async with clinic.synchronized(
            folder, prepare, compiled=LISTED, stated_times=times, **options
        ) as app:
            yield app, upgrade


def review_of(clinic: FhirClinic, app) -> ResultReview:
    poller = app.engine.pollers[Side.EMIAS]
    return ResultReview(poller, Verification(poller, FILE, clinic.system._settings, AUDIT), app.gosuslugi)


def copies(app) -> dict[str, str]:
    docs = (app.gosuslugi.doc("result", id_) for id_ in app.gosuslugi.refs("result"))
    return {doc["Номер документа"]: doc.get("Заключение") or "" for doc in docs}


async def progress(app) -> int | None:
    return (await current_status(app.engine)).kinds["result"].reviewed


async def causes(app, folder) -> list[str]:
    return [cause for task in await list_tasks(app_of(app, folder), ListTasks()) for cause in task.causes]


async def register_all(app, register: Register, folder) -> None:
    await sign_all(app, folder)
    await register.work()
    await deliver(app)


async def replace_unserved_file(app, register: Register, folder) -> str:
    """Sign the only new version, which must have a task until then, and return its file."""
    (document,) = await waiting(app)
    file = document.contents.file.decode()
    assert (document.version, SECRET in file, "Результат исправлен" in file) == (2, False, False)
    assert "unserved_file" in await causes(app, folder)
    await register_all(app, register, folder)
    assert await register.file(document.uid)
    assert ("unserved_file" in await causes(app, folder), await waiting(app)) == (False, [])
    assert await app.database.read(safety_stops.active) == []
    return file


def archive(clinic: FhirClinic, *ids: str) -> None:
    """Make the server respond as if it had never had these reports."""
    for id_ in ids:
        del clinic.server.records["DiagnosticReport"][id_], clinic.server.versions["DiagnosticReport", id_]


def tube(*notes: str) -> dict:
    return BLOOD | {"id": "tube", "note": [{"text": text} for text in notes]}


async def test_review_withdraws_hiv_rows_and_hides_shared_notes(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(result_review, "PAGE_SIZE", 2)
    clinic = clinic_with("panel", "shared", "own", "withheld")
    async with released(clinic, tmp_path) as (app, upgrade):
        before = copies(app)
        assert (sorted(before), SECRET in before["shared"]) == (["own", "panel", "r", "shared"], True)
        await upgrade()
        steps = []
        while await review_of(clinic, app).scan_page():  # each page follows a restart
            steps.append(await progress(app))
        assert (clinic.server.requested_urls, steps[0], steps[-1]) == ([], 0, 2)
        await app.engine.run_until_idle(0)
        assert sorted(copies(app)) == ["own", "r", "shared"]
        assert not is_in_sync(await current_status(app.engine))

        read = []
        read_many = clinic.system.read_many
        monkeypatch.setattr(
            clinic.system, "read_many", lambda *call: read.extend(call[1]) or read_many(*call)
        )
        while await review_of(clinic, app).read_page():
            continue
        assert sorted(read) == ["own", "shared", "withheld"]
        await app.synchronize()
        after = copies(app)
        assert (after["own"], after["r"]) == (before["own"], before["r"])
        assert after["shared"] == before["shared"].replace(
            SECRET, "здесь не показано, полный результат можно получить в медицинской организации"
        )
        assert (await progress(app), await app.database.read(safety_stops.active)) == (None, [])
        assert (is_in_sync(await current_status(app.engine)), await differences(app)) == (True, [])


async def test_review_continues_after_an_outage_and_an_unreadable_record(tmp_path) -> None:
    clinic = clinic_with("shared")
    denied = signed_report("Observation/p", specimen=[ref("Specimen/other")])
    clinic.put(hemoglobin(140) | {"id": "p"}, denied | {"id": "alone"})
    async with released(clinic, tmp_path) as (app, upgrade):
        review = await upgrade()
        server = clinic.server
        server.before = lambda _: server.reject(400, "down")
        assert await review.run_for_command() is not None
        assert await progress(app) == 1
        server.before = lambda request: (
            server.reject(403, "no") if "alone" in f"{request.url} {request.body}" else None
        )
        assert await review.run_for_command() is None
        await app.engine.run_until_idle(0)
        assert (SECRET in copies(app)["shared"], await progress(app)) == (False, 2)
        server.before = lambda _: None
        await review.run_for_command()
        await app.engine.run_until_idle(0)
        assert (SECRET in str(copies(app)), await progress(app)) == (False, None)


async def test_copies_without_a_consent_are_withdrawn_only_if_they_disclose(tmp_path) -> None:
    clinic = clinic_with("panel", "shared", "own")
    async with released(clinic, tmp_path) as (app, upgrade):
        await withdraw_consent(app)
        await app.synchronize()
        assert await (await upgrade()).run_for_command() is None
        await app.synchronize()
        assert sorted(copies(app)) == ["own", "r"]


async def test_failed_read_of_a_copy_without_values_is_repeated(tmp_path, monkeypatch) -> None:
    # As if another patient's record were readable, which rules out an outage.
    monkeypatch.setattr(current_versions, "require_witness", AsyncMock(return_value=None))
    clinic = clinic_with("panel")
    async with released(clinic, tmp_path) as (app, upgrade):
        await withdraw_consent(app)
        await app.synchronize()
        review = await upgrade()
        server = clinic.server
        server.before = lambda request: (
            server.reject(403, "no") if "panel" in f"{request.url} {request.body}" else None
        )
        assert await review.run_for_command() is None
        assert await progress(app) is not None
        server.before = lambda _: None
        app.context.clock.skipped_seconds += 3600
        await review.run_for_command()
        await app.synchronize()
        assert (sorted(copies(app)), await progress(app)) == (["r"], None)


async def test_review_reads_nothing_while_results_are_stopped(tmp_path) -> None:
    clinic = clinic_with("shared")
    async with released(clinic, tmp_path) as (app, upgrade):
        review = await upgrade()
        for stage, is_read in ((Stage.STOPPED, False), (Stage.FULL, True)):
            await app.database.write(partial(stages.set_stage, kind="result", stage=stage))
            await review.run_for_command()
            assert (bool(clinic.server.requested_urls), await progress(app) is None) == (is_read, is_read)


async def test_missing_result_loses_its_note_but_not_its_defect(tmp_path) -> None:
    clinic = clinic_with("shared")
    clinic.put(tube(SECRET, "Гемолиз"))
    async with released(clinic, tmp_path) as (app, upgrade):
        report = clinic.server.records["DiagnosticReport"]["shared"]
        archive(clinic, "shared")
        assert await (await upgrade()).run_for_command() is None
        await app.engine.run_until_idle(0)
        text = copies(app)["shared"]
        assert (SECRET in text, "Гемолиз" in text, "Результат" in text) == (False, True, False)
        assert await progress(app) is None
        clinic.server.records["DiagnosticReport"]["shared"] = report
        assert await verify(clinic, app, "result") == 0
        assert (copies(app)["shared"], await causes(app, tmp_path)) == (text, [])


@pytest.mark.parametrize("has_order", [False, True])
@pytest.mark.parametrize("is_document", [False, True])
async def test_archived_result_loses_its_note_without_a_new_read(tmp_path, is_document, has_order) -> None:
    clinic = clinic_with("shared", "withheld")
    if has_order:
        clinic.put(ORDER, clinic.server.records["DiagnosticReport"]["shared"] | ORDERED)
    register = Register() if is_document else None
    async with released(clinic, tmp_path, register) as (app, upgrade):
        if register:
            await register_all(app, register, tmp_path)
        archive(clinic, "shared")
        await (await upgrade()).run_for_command()
        await app.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0)
        if register:
            await replace_unserved_file(app, register, tmp_path)
        else:
            assert SECRET not in copies(app)["shared"]


@pytest.mark.parametrize("is_archived", [False, True], ids=["order names HIV", "archived"])
async def test_queued_correction_waits_only_for_the_name_of_its_order(tmp_path, is_archived: bool) -> None:
    clinic = laboratory()
    report = signed_report("Observation/o", conclusion="Норма") | ({} if is_archived else ORDERED)
    clinic.put(ORDER | {"code": {"text": "ВИЧ"}}, report)
    async with released(clinic, tmp_path) as (app, upgrade):
        clinic.put(report | {"conclusion": "Анемия"})
        await app.engine.poll_once()
        await upgrade()
        archive(clinic, *(["r"] if is_archived else []))
        for _ in range(2):
            await app.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0)
            await app.engine.poll_once()
        assert ("Анемия" in str(copies(app))) is is_archived


@pytest.mark.parametrize("failure", ["denied", "disconnected"])
async def test_failing_result_loses_its_note_after_a_day_without_an_outage(tmp_path, failure: str) -> None:
    clinic = clinic_with()
    report = signed_report("Observation/p", specimen=[ref("Specimen/tube")], id="shared")
    clinic.put(hemoglobin(140) | {"id": "p"}, report)
    server = clinic.server

    def fail_one(request):
        if "shared" not in f"{request.url} {request.body}":
            return None
        if failure == "disconnected":
            raise lost_response_error(Side.EMIAS, "reset")
        return server.reject(403, "no")

    async with released(clinic, tmp_path) as (app, upgrade):
        review = await upgrade()
        steps = [(0, fail_one), (12, lambda _: server.reject(400, "down")), (24, fail_one), (23, fail_one)]
        for hours, server.before in [*steps, (2, fail_one)]:
            assert SECRET in copies(app)["shared"]
            app.context.clock.skipped_seconds += hours * 3600
            await review.run_for_command()
            await app.engine.run_until_idle(0)
        assert (SECRET in copies(app)["shared"], await progress(app)) == (False, None)


@pytest.mark.parametrize("is_missing", [False, True])
async def test_copy_without_values_is_withdrawn_only_for_a_hidden_note(tmp_path, is_missing: bool) -> None:
    clinic = clinic_with("shared", "alone")
    clinic.put(tube("Гемолиз"))
    async with released(clinic, tmp_path) as (app, upgrade):
        await withdraw_consent(app)
        await app.synchronize()
        archive(clinic, *(["shared", "alone"] if is_missing else []))
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(UnitOfWork, "count_delete", lambda *_: pytest.fail("counts toward a safety stop"))
            await (await upgrade()).run_for_command()
        await app.engine.run_until_idle(0)
        assert (sorted(copies(app)), await progress(app)) == (["r", "shared"], None)


@pytest.mark.parametrize("missing", [["shared"], ["withheld"], ["shared", "withheld", "alone", "own"]])
async def test_document_is_replaced_although_a_result_is_missing(tmp_path, missing: list[str]) -> None:
    clinic = clinic_with("shared", "alone", "own", "withheld")
    register = Register()
    async with released(clinic, tmp_path, register) as (app, upgrade):
        await register_all(app, register, tmp_path)
        archive(clinic, *missing)
        await (await upgrade()).run_for_command()
        await deliver(app)
        await replace_unserved_file(app, register, tmp_path)


@pytest.mark.parametrize("is_corrected", [False, True], ids=["outage", "corrected and then missing"])
async def test_version_without_a_note_needs_its_last_read_unless_archived(tmp_path, is_corrected) -> None:
    clinic = clinic_with("shared", "withheld")
    register = Register()

    async def fail(*_):
        raise Transient("MM-SYS-DOWN", verbatim("down"))

    async with released(clinic, tmp_path, register) as (app, upgrade):
        await register_all(app, register, tmp_path)
        await (await upgrade()).run_for_command()
        if is_corrected:
            clinic.put(clinic.server.records["DiagnosticReport"]["shared"] | {"conclusion": "Анемия"})
        await deliver(app)
        (document,) = await waiting(app)
        with pytest.MonkeyPatch.context() as patch:
            if is_corrected:
                archive(clinic, "shared")
            else:
                patch.setattr(clinic.system, "read", fail)
            await register_all(app, register, tmp_path)
        assert document.uid not in register.received
        app.context.clock.skipped_seconds += 31
        await deliver(app)
        assert (document.uid in register.received) != is_corrected


@pytest.mark.parametrize("own", [[], [ref("Specimen/plain")], [ref("#u")]])
async def test_document_is_replaced_if_a_missing_result_names_a_specimen_in_a_panel(tmp_path, own) -> None:
    clinic = clinic_with("withheld")
    panel = observation("group", hasMember=[ref("Observation/o")], specimen=ref("Specimen/tube"))
    report = signed_report("Observation/group", id="shared", specimen=own, contained=[BLOOD])
    clinic.put(panel, BLOOD | {"id": "plain"}, report)
    register = Register()
    async with released(clinic, tmp_path, register) as (app, upgrade):
        await register_all(app, register, tmp_path)
        archive(clinic, "shared")
        await (await upgrade()).run_for_command()
        await deliver(app)
        await replace_unserved_file(app, register, tmp_path)


async def test_document_is_replaced_when_a_withheld_result_arrives_later(tmp_path) -> None:
    clinic = clinic_with("shared")
    register = Register()
    async with released(clinic, tmp_path, register) as (app, upgrade):
        await register_all(app, register, tmp_path)
        await (await upgrade()).run_for_command()
        await deliver(app)
        assert await waiting(app) == []
        clinic.put(clinic_with("withheld").server.records["DiagnosticReport"]["withheld"])
        await deliver(app)
        await replace_unserved_file(app, register, tmp_path)


@pytest.mark.parametrize("has_secret", [False, True])
@pytest.mark.parametrize("is_direct", [False, True])
async def test_document_keeps_the_defect_of_a_withheld_tests_tube(tmp_path, is_direct, has_secret) -> None:
    clinic = clinic_with("shared", "withheld")
    clinic.put(tube("Гемолиз", *[SECRET] * has_secret))
    register = Register()
    async with released(clinic, tmp_path, register) as (app, upgrade):
        await register_all(app, register, tmp_path)
        if not is_direct:
            review = await upgrade()
            with pytest.MonkeyPatch.context() as patch:  # release 0.11.0
                read_without_defects(patch)
                patch.setattr(specimen_notes, "_is_document", lambda *_: False)
                await review.run_for_command()
        await (await upgrade()).run_for_command()
        await deliver(app)
        if has_secret:
            assert "Гемолиз" in await replace_unserved_file(app, register, tmp_path)
            return
        assert [bool(await register.file(uid)) for uid in register.registered] == [True, True]
        assert await verify(clinic, app, "result") == 0
        listed = await list_disclosed(app_of(app, tmp_path), ListDisclosed())
        assert (await waiting(app), await causes(app, tmp_path), listed.rows) == ([], [], [])


async def test_hidden_note_is_never_a_correction(tmp_path) -> None:
    clinic = clinic_with("shared")
    async with released(clinic, tmp_path) as (app, upgrade):
        await (await upgrade()).run_for_command()
        await app.synchronize()
        clinic.put(BLOOD | NOTE, BLOOD | {"id": "tube", "note": [{"text": "Подтверждён"}]})
        assert await verify(clinic, app, "result") == 0
        assert [text.splitlines()[-1][:44] for text in copies(app).values()] == [
            "Примечание к биоматериалу: здесь не показано"
        ] * 2
        assert "Результат" not in str(copies(app))
        clinic.put(hemoglobin(150))
        await app.synchronize()
        assert all(text.startswith("Результат исправлен") for text in copies(app).values())


async def test_edit_before_the_review_is_marked_only_for_its_own_change(tmp_path) -> None:
    clinic = clinic_with("shared")
    async with released(clinic, tmp_path) as (app, upgrade):
        await upgrade()
        clinic.put(clinic.server.records["DiagnosticReport"]["shared"] | {"conclusion": "Норма"})
        await app.synchronize()
        assert (copies(app)["shared"][:18], SECRET in copies(app)["shared"]) == ("Результат дополнен", False)


async def test_only_a_document_that_is_no_longer_served_gets_a_new_version(tmp_path) -> None:
    clinic = clinic_with("panel", "shared", "alone", "own", "withheld")
    clinic.put(BLOOD | {"collection": {"fastingStatusCodeableConcept": coded("NF")}})
    register = Register()
    async with released(clinic, tmp_path, register) as (app, upgrade):
        await sign_all(app, tmp_path)
        await register.work()
        await deliver(app)
        assert len(register.latest()) == 5
        await (await upgrade()).run_for_command()
        assert await verify(clinic, app, "result") == 0
        await deliver(app)
        assert await app.database.read(documents.count) == {
            DocumentState.REGISTERED: 5,
            DocumentState.UNSIGNED: 1,
        }
        await replace_unserved_file(app, register, tmp_path)

        def records(tx, listed):
            found = (documents.by_id(tx, app.context.cipher, row.document) for row in listed.rows)
            return [document.contents.record["Номер документа"] for document in found]

        stored = await app.database.read(lambda tx: documents.page(tx, app.context.cipher, 0, 9))
        served = {item.contents.record["Номер документа"] for item in stored if await register.file(item.uid)}
        assert served == {"r", "alone", "own", "shared"}
        for _ in range(2):
            listed = await list_disclosed(app_of(app, tmp_path), ListDisclosed())
            names = await app.database.read(lambda tx, listed=listed: records(tx, listed))
            reasons = {name: row.reason for name, row in zip(names, listed.rows, strict=True) if row.emdr_id}
            assert reasons == {"panel": "test", "shared": "note"}
            await withdraw_consent(app)


@pytest.mark.parametrize("is_signed", [False, True])
async def test_waiting_documents_are_checked_before_they_are_sent(tmp_path, is_signed) -> None:
    clinic = clinic_with("panel", "shared", "own")
    register = Register()
    async with released(clinic, tmp_path, register) as (app, upgrade):
        for document in await waiting(app) if is_signed else ():
            await sign(app, document, await signature(tmp_path, document.contents.file))
        review = await upgrade()
        if is_signed:
            await deliver(app)  # the review has not reached them
            await deliver(app)  # rule: read-after-upgrade
            await register.work()
            assert len(register.latest()) == 1
        await review.run_for_command()
        app.context.clock.skipped_seconds += 61
        await deliver(app)
        unsigned = [document.contents.file.decode() for document in await waiting(app)]
        assert sorted(SECRET in file for file in unsigned) == ([False] if is_signed else [False, False, True])
        await sign_all(app, tmp_path)
        await deliver(app)  # the review has not read the result without a note
        await register.work()
        files = [file.decode() for file in register.latest().values()]
        assert (sorted(SECRET in file for file in files), "ВИЧ" in str(files)) == (
            [False, False, True],
            False,
        )


async def test_document_that_was_already_sent_gets_no_second_version(tmp_path) -> None:
    clinic = clinic_with("shared")
    register = Register()
    async with released(clinic, tmp_path, register) as (app, upgrade):
        await sign_all(app, tmp_path)
        messages = {uid: message for uid, (message, _) in register.cards.items()}
        register.silent = True  # REMD fetches the files before the upgrade, and reports after the review
        await register.work()
        review = await upgrade()
        await review.run_for_command()
        for uid, message in messages.items():
            await register.send_result(uid, message)
        await review.run_for_command()
        await verify(clinic, app, "result")
        assert await app.database.read(documents.count) == {DocumentState.REGISTERED: 2}
        assert await app.states("result") == {"level": 2}


@pytest.mark.parametrize("has_arrived", [False, True])
async def test_request_without_a_response_is_not_repeated_with_a_shared_note(tmp_path, has_arrived) -> None:
    register = Register()
    async with released(clinic_with("shared", "own", "withheld"), tmp_path, register) as (app, upgrade):
        register.drops_responses = True
        register.has_fault = lambda name: name == "card forgotten" and not has_arrived
        await sign_all(app, tmp_path)
        assert await app.database.read(documents.count) == {DocumentState.SENT: 3}
        register.drops_responses = False
        register.has_fault = lambda _: False
        review = await upgrade()
        for _ in range(3):
            await review.run_for_command()
            for _ in range(3):  # deliveries are retried sooner than the review
                app.context.clock.skipped_seconds += 600
                await deliver(app)
                await register.work()
        (unsigned,) = await waiting(app)
        assert SECRET not in unsigned.contents.file.decode()
        await sign_all(app, tmp_path)
        await register.work()
        files = [file.decode() for file in register.registered.values()]
        assert sorted(SECRET in file for file in files) == [False, False, True]  # the report's own specimen
        assert (await app.states("result"), await progress(app)) == ({"level": 3, "withheld": 1}, None)


async def retry_for_hours(app, review: ResultReview, register: Register) -> None:
    for _ in range(3):
        await review.run_for_command()
        for _ in range(3):
            app.context.clock.skipped_seconds += 1200
            await deliver(app)
            await register.work()


@pytest.mark.parametrize("is_reviewed", [False, True])
async def test_accepted_request_gets_no_file_until_its_note_is_reviewed(tmp_path, is_reviewed) -> None:
    register = Register()
    async with released(clinic_with("shared", "own", "withheld"), tmp_path, register) as (app, upgrade):
        await sign_all(app, tmp_path)
        review = await upgrade()
        if is_reviewed:
            await review.run_for_command()
        await register.work()
        assert len(register.registered) == 1
        await retry_for_hours(app, review, register)
        (unsigned,) = await waiting(app)  # the report with its own specimen keeps its signature
        assert SECRET not in unsigned.contents.file.decode()
        await sign_all(app, tmp_path)
        await register.work()
        assert sorted(SECRET in file.decode() for file in register.latest().values()) == [False, False, True]
        assert (await app.states("result"), await progress(app)) == ({"level": 3, "withheld": 1}, None)


async def test_sent_document_gets_no_file_if_an_edit_has_hidden_its_note(tmp_path) -> None:
    clinic = clinic_with("shared", "withheld")
    register = Register()
    async with released(clinic, tmp_path, register) as (app, upgrade):
        await sign_all(app, tmp_path)
        review = await upgrade()
        clinic.put(clinic.server.records["DiagnosticReport"]["shared"] | {"conclusion": "Норма"})
        await app.synchronize()  # before the review has read the withheld result
        await register.work()
        await retry_for_hours(app, review, register)
        await sign_all(app, tmp_path)
        await register.work()
        assert [SECRET in file.decode() for file in register.registered.values()] == [False, False]
        assert await app.states("result") == {"level": 2, "withheld": 1}


def with_own_notes(*texts: str, shared: tuple[str, ...] = ()) -> dict:
    specimens = [ref("#u"), *(ref(f"Specimen/{id_}") for id_ in shared)]
    own = BLOOD | ({"note": [{"text": text} for text in texts]} if texts else {})
    return signed_report("Observation/o", specimen=specimens, contained=[own])


async def test_sent_document_gets_no_file_if_an_own_note_begins_like_the_hidden_one(tmp_path) -> None:
    clinic = clinic_with("withheld")
    tube = BLOOD | {"id": "tube", "note": [{"text": "Гемолиз"}, {"text": SECRET}]}
    clinic.put(tube, with_own_notes("Гемолиз", shared=("tube",)))
    register = Register()
    async with released(clinic, tmp_path, register) as (app, upgrade):
        await sign_all(app, tmp_path)
        review = await upgrade()
        await review.run_for_command()
        await register.work()
        await retry_for_hours(app, review, register)
        await sign_all(app, tmp_path)
        await register.work()
        assert [SECRET in file.decode() for file in register.registered.values()] == [False]


async def test_sent_document_is_served_after_a_note_is_added(tmp_path) -> None:
    clinic = laboratory()
    clinic.put(with_own_notes())
    register = Register()
    async with released(clinic, tmp_path, register) as (app, upgrade):
        await sign_all(app, tmp_path)
        await upgrade()
        clinic.put(with_own_notes("Гемолиз"))
        await deliver(app)
        await register.work()
        assert len(register.registered) == 1


async def test_document_made_after_the_upgrade_is_served_although_a_note_is_added(tmp_path) -> None:
    clinic = laboratory()
    register = Register()
    async with released(clinic, tmp_path, register) as (app, upgrade):
        await upgrade()
        clinic.put(with_own_notes("Гемолиз"))
        await deliver(app)
        await sign_all(app, tmp_path)
        clinic.put(with_own_notes("Гемолиз", "Липемия"))
        await deliver(app)
        await register.work()
        assert ["Гемолиз" in file.decode() for file in register.registered.values()] == [True]


async def test_registered_document_that_no_search_finds_is_listed_and_replaced(tmp_path) -> None:
    register = Register()
    async with released(clinic_with("shared", "withheld"), tmp_path, register) as (app, upgrade):
        register.drops_responses = register.silent = True
        await sign_all(app, tmp_path)
        await register.work()
        register.drops_responses = register.silent = register.searches = False
        await retry_for_hours(app, await upgrade(), register)
        await replace_unserved_file(app, register, tmp_path)
        (row,) = (await list_disclosed(app_of(app, tmp_path), ListDisclosed())).rows
        assert [uid for uid in register.registered if not await register.file(uid)] == [row.uid]
        assert (await app.states("result"), await progress(app)) == ({"level": 2, "withheld": 1}, None)


@pytest.mark.parametrize("is_reviewed", [False, True])
async def test_lost_create_is_not_repeated_with_a_shared_note(tmp_path, is_reviewed) -> None:
    clinic = clinic_with("withheld")
    async with released(clinic, tmp_path) as (app, upgrade):
        app.gosuslugi.drop_requests()
        clinic.put(signed_report("Observation/o", specimen=[ref("Specimen/tube")], id="shared"))
        await deliver(app)
        assert sorted(copies(app)) == ["r"]
        review = await upgrade()
        for step in range(4):
            if is_reviewed or step:
                await review.run_for_command()
            app.context.clock.skipped_seconds += 600
            await app.engine.deliverers[Side.GOSUSLUGI]._run_once()
            assert SECRET not in str(copies(app))
        assert (len(app.gosuslugi.refs("result")), await progress(app)) == (2, None)


async def test_document_whose_registration_is_unconfirmed_is_listed(tmp_path) -> None:
    async with released(clinic_with("panel"), tmp_path, Register()) as (app, upgrade):
        await sign_all(app, tmp_path)
        await upgrade()
        listed = await list_disclosed(app_of(app, tmp_path), ListDisclosed())
        assert [(row.reason, row.emdr_id) for row in listed.rows] == [("test", "")]


async def test_document_is_listed_if_only_its_code_names_the_test(tmp_path) -> None:
    clinic = clinic_with("panel")
    coding = {"system": "http://loinc.org", "code": "7918-6", "display": "HIV 1+2 Ab"}
    clinic.put(HIV | {"code": {"text": "Антитела 1/2 + p24", "coding": [coding]}})
    async with released(clinic, tmp_path, Register()) as (app, upgrade):
        await sign_all(app, tmp_path)
        await (await upgrade()).run_for_command()
        listed = await list_disclosed(app_of(app, tmp_path), ListDisclosed())
        assert [row.reason for row in listed.rows] == ["test"]


def fasting(code: str) -> dict:
    return BLOOD | {"collection": {"fastingStatusCodeableConcept": coded(code)}}


@pytest.mark.parametrize(
    ("state", "edit", "is_signed_again"),
    [
        ("registered", "saved", False),
        ("signed", "saved", False),
        ("registered", "renamed", False),
        ("registered", "issued", True),
        ("signed", "issued", True),
        ("registered", "code", True),
    ],
)
async def test_new_wording_with_a_harmless_edit_needs_no_signature(
    tmp_path, state, edit, is_signed_again
) -> None:
    clinic = laboratory(fasting("NF"))
    values = [hemoglobin(140) | {"id": id_, "method": {"text": id_}} for id_ in ("a", "b")]
    report = signed_report("Observation/a", "Observation/b")
    clinic.put(*values, report)
    register = Register()
    async with released(clinic, tmp_path, register) as (app, upgrade):
        (document,) = await waiting(app)
        await sign(app, document, await signature(tmp_path, document.contents.file))
        if state == "registered":
            await deliver(app)
            await register.work()
        await upgrade()
        doctor = clinic.server.records["Practitioner"]["doctor"]
        edits = {
            "saved": [],
            "renamed": [doctor | {"name": [{"family": "Зверев", "given": ["Пётр"]}]}],
            "issued": [report | {"issued": "2026-09-02T10:00:00+03:00"}],
            "code": [values[0] | {"code": {"text": "Гемоглобин"}}],
        }
        clinic.put(report | {"language": "ru"}, *edits[edit])
        for _ in range(2):
            await deliver(app)
            await register.work()
            await verify(clinic, app, "result")
        unsigned = [item.contents.file.decode() for item in await waiting(app)]
        assert ["не натощак" in file for file in unsigned] == [True] * is_signed_again
        if not is_signed_again:
            assert ([*register.latest().values()], await app.states("result")) == (
                [document.contents.file],
                {"level": 1},
            )


async def test_corrected_fasting_status_replaces_a_document(tmp_path) -> None:
    clinic = laboratory()
    register = Register()
    async with released(clinic, tmp_path, register) as (app, upgrade):
        await sign_all(app, tmp_path)
        await register.work()
        await upgrade()
        for code, count in (("F", 0), ("NF", 1)):
            clinic.put(fasting(code))
            await verify(clinic, app, "result")
            assert len(await waiting(app)) == count


async def test_upgrade_withdraws_the_result_of_a_restricted_encounter(tmp_path) -> None:
    clinic = laboratory()
    encounter = {"resourceType": "Encounter", "id": "e"}
    clinic.put(encounter, signed_report("Observation/o", id="stay", encounter=ref("Encounter/e")))
    async with released(clinic, tmp_path) as (app, upgrade):
        assert await app.states("result") == {"level": 2}
        clinic.put(encounter | {"meta": {"security": [{"code": "V"}]}})
        await (await upgrade()).run_for_command()
        await app.synchronize()
        assert await app.states("result") == {"level": 1, "withheld": 1}
