"""A document that a doctor has signed before the upgrade is registered without another signature."""

import pytest

from medmost.domain.states import DocumentState
from medmost.store.channels import documents
from medmost.sync.rereads.promises import stated_times
from medmost.systems.fhir import normalize
from medmost.systems.fhir.normalize import origins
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
from support.memory.fhir_clinic import (
    FILE,
    FhirClinic,
    ref,
)
from support.memory.fhir_upgrade import AUDIT, read_as_released, read_without_defects, verify
from support.memory.results import repair
from support.memory.upgrades import run_step

pytestmark = pytest.mark.slow

CONFIDENTIALITY = "http://terminology.hl7.org/CodeSystem/v3-Confidentiality"
UNFIT = BLOOD | {"status": "unsatisfactory", "condition": [{"text": "Гемолиз"}]}


def signing(clinic: FhirClinic, register: Register, folder):
    """Synchronize a clinic whose results are registered as signed documents."""

    async def prepare(app) -> None:
        send_documents(app, folder, remd=register.at(folder))
        register.connect(app)
        await load_dictionaries(app)

    times = stated_times(FILE.collections, FILE, AUDIT)
    return clinic.synchronized(folder, prepare, channels=CHANNELS, stated_times=times)


@pytest.mark.parametrize("note", ["", "Гемолиз"])
@pytest.mark.parametrize("cause", ["", "saved again", "label", "order"])
async def test_signed_document_is_checked_without_another_signature(tmp_path, note, cause) -> None:
    clinic = laboratory(BLOOD | ({"note": [{"text": note}]} if note else {}))
    security = [{"system": CONFIDENTIALITY, "code": "V" if cause == "label" else "N"}]
    clinic.put(
        {"resourceType": "Encounter", "id": "e", "meta": {"security": security}},
        {"resourceType": "ServiceRequest", "id": "q", "code": {"text": "ВИЧ" if cause == "order" else "ОАК"}},
        signed_report(
            "Observation/o",
            conclusion="Норма",
            encounter=ref("Encounter/e"),
            basedOn=[ref("ServiceRequest/q")],
        ),
    )
    register = Register()
    with pytest.MonkeyPatch.context() as patch:
        read_without_defects(patch)
        patch.delitem(origins._LINKS, "encounter")
        patch.setattr(normalize, "order_titles", lambda _: {})
        async with signing(clinic, register, tmp_path) as app:
            (document,) = await waiting(app)
            await sign(app, document, await signature(tmp_path, document.contents.file))
            patch.undo()
            if cause == "saved again":
                clinic.put(clinic.server.records["DiagnosticReport"]["r"])
            app.context.clock.skipped_seconds += 1
            await run_step(app, "upgrade.episodes")
            for _ in range(3):
                await deliver(app)
                await register.work()
            await verify(clinic, app, "result")
            assert await waiting(app) == []
            is_withheld = cause in ("label", "order")
            assert [*register.latest().values()] == ([] if is_withheld else [document.contents.file])


@pytest.mark.parametrize("label", ["N", "V"])
async def test_read_after_the_upgrade_keeps_a_release_from_a_safety_stop(tmp_path, label) -> None:
    clinic = laboratory(BLOOD)
    clinic.put(
        {
            "resourceType": "Encounter",
            "id": "e",
            "meta": {"security": [{"system": CONFIDENTIALITY, "code": label}]},
        },
        signed_report("Observation/o", encounter=ref("Encounter/e")),
    )
    with pytest.MonkeyPatch.context() as patch:
        patch.delitem(origins._LINKS, "encounter")
        async with signing(clinic, Register(), tmp_path) as app:
            patch.undo()
            app.context.clock.skipped_seconds += 1
            await run_step(app, "upgrade.episodes")
            await app.database.write(
                lambda tx: tx.execute("UPDATE delivery SET let_through = ' 1', state = 'due', not_before = 0")
            )
            for _ in range(3):
                await deliver(app)
            query = "SELECT let_through, reason FROM delivery"
            deliveries = await app.database.read(lambda tx: list(map(tuple, tx.execute(query))))
            assert deliveries == [(" 1", "signature" if label == "N" else "review")]
            await verify(clinic, app, "result")
            assert len(await waiting(app)) == (label == "N")


@pytest.mark.parametrize("state", [DocumentState.SIGNED, DocumentState.SENT])
@pytest.mark.parametrize("is_upgrade", [True, False])
async def test_only_a_new_warning_replaces_a_signed_document(tmp_path, state, is_upgrade) -> None:
    clinic = laboratory(UNFIT if is_upgrade else BLOOD)
    register = Register()
    with pytest.MonkeyPatch.context() as patch:
        if is_upgrade:
            read_as_released(patch)
        async with signing(clinic, register, tmp_path) as app:
            (document,) = await waiting(app)
            await sign(app, document, await signature(tmp_path, document.contents.file))
            if state is DocumentState.SENT:
                await deliver(app)
            assert await app.database.read(documents.count) == {state: 1}
            patch.undo()
            if not is_upgrade:
                clinic.put(UNFIT)
            for _ in range(2):  # before and after the registration
                await verify(clinic, app, "result")
                await register.work()
                await deliver(app)
            assert len(await waiting(app)) == (0 if is_upgrade else 1)
            if is_upgrade:
                assert ([*register.latest().values()], await app.states("result")) == (
                    [document.contents.file],
                    {"level": 1},
                )
                clinic.put(hemoglobin(150))
                await deliver(app)
            await sign_all(app, tmp_path)
            await register.work()
            (file,) = register.latest().values()
            assert "Гемолиз" in file.decode()


async def test_signed_document_is_registered_after_its_missing_doctor_has_returned(tmp_path) -> None:
    clinic = laboratory(BLOOD)
    register = Register()
    async with signing(clinic, register, tmp_path) as app:
        (document,) = await waiting(app)
        await sign(app, document, await signature(tmp_path, document.contents.file))
        roles = clinic.server.records["PractitionerRole"]
        role = roles["role"]
        roles["role"] = {name: value for name, value in role.items() if name != "practitioner"}
        await verify(clinic, app, "result")
        assert await app.states("result") == {"refused": 1}
        roles["role"] = role
        await verify(clinic, app, "result")
        await register.work()
        await deliver(app)
        assert [*register.latest().values()] == [document.contents.file]


@pytest.mark.parametrize("is_repaired", [False, True])
async def test_unsigned_or_repaired_document_gets_the_new_wording(tmp_path, is_repaired) -> None:
    clinic = laboratory(UNFIT)
    with pytest.MonkeyPatch.context() as patch:
        read_as_released(patch)
        async with signing(clinic, Register(), tmp_path) as app:
            (document,) = await waiting(app)
            patch.undo()
            if is_repaired:
                await sign(app, document, await signature(tmp_path, document.contents.file))
                await repair(app, "r")
                await deliver(app)
            else:
                await verify(clinic, app, "result")
            (document,) = await waiting(app)
            assert "Гемолиз" in document.contents.file.decode()
