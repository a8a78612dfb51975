"""A record inherits the restriction of its Encounter, and NOPAT on its Patient."""

from datetime import timedelta

import pytest
from msgspec.structs import astuple

from medmost.domain.record import Side
from medmost.features.setup.checks.connectivity import check
from medmost.sync.rereads.verification import Verification
from medmost.systems.fhir.normalize import origins
from support.documents.clinic import CHANNELS, deliver, load_dictionaries, send_documents, sign_all
from support.documents.fhir_laboratory import laboratory, signed_report
from support.fakes.remd import Register
from support.memory.fhir import Resource
from support.memory.fhir_clinic import (
    FILE,
    MAPPINGS,
    STANDALONE_FILE,
    FhirClinic,
    coded,
    coverage,
    immunization,
    observation,
    patient,
    policy,
    ref,
    report,
)
from support.memory.fhir_upgrade import AUDIT
from support.memory.upgrades import run_step

pytestmark = pytest.mark.slow

DURING = {"encounter": ref("Encounter/e")}
NUMBER = {"system": "urn:cases", "value": "7"}


def label(code: str) -> Resource:
    return {"meta": {"security": [{"code": code}]}}


def encounter(id_: str = "e", **members) -> Resource:
    return {"resourceType": "Encounter", "id": id_, "identifier": [NUMBER]} | members


def result(*values: str, **members) -> Resource:
    return report(*values, conclusion="Норма", **members)


async def is_restricted(clinic: FhirClinic) -> bool:
    reading = await clinic.reading(
        *("vaccination", "i") if "Immunization" in clinic.server.records else ("result", "r")
    )
    assert reading.problems == ()
    return reading.restricted


@pytest.mark.parametrize(
    "resources",
    [
        [result(**DURING)],
        [result(encounter={"identifier": NUMBER})],
        [observation(valueInteger=5, **DURING), result("Observation/o")],
        [result("#o", contained=[observation(valueInteger=5, **DURING)])],
        [{"resourceType": "ServiceRequest", "id": "s"} | DURING, result(basedOn=[ref("ServiceRequest/s")])],
        [immunization(**DURING)],
    ],
)
async def test_label_of_an_encounter_reaches_its_records(resources: list[Resource]) -> None:
    clinic = FhirClinic(patient(), *resources)
    assert not await is_restricted(clinic)  # the reference is dangling
    for code, expected in {"N": False, "R": True, "V": True, "NOPAT": True}.items():
        clinic.put(encounter(**label(code)))
        assert await is_restricted(clinic) == expected
    clinic.put(encounter(contained=[{"resourceType": "Condition", "id": "c"} | label("V")]))
    assert not await is_restricted(clinic)


@pytest.mark.parametrize("record", [result(**DURING), immunization(**DURING)])
@pytest.mark.parametrize("labeled", ["stay", "course"])
@pytest.mark.parametrize("code", ["V", "HIV"])
async def test_label_of_a_stay_or_an_episode_outlives_it(tmp_path, record, labeled: str, code: str) -> None:
    context = {
        "stay": encounter("stay", partOf=ref("Encounter/e"), episodeOfCare=[ref("EpisodeOfCare/course")]),
        "course": {"resourceType": "EpisodeOfCare", "id": "course", "patient": ref("Patient/p")},
    }
    clinic = FhirClinic(patient(), encounter(partOf=ref("Encounter/stay")), *context.values(), record)
    async with clinic.synchronized(tmp_path):
        assert not await is_restricted(clinic)
        clinic.put(context[labeled] | label(code))
        assert await is_restricted(clinic)
        clinic.server.remove("Encounter", "e")
        assert await is_restricted(clinic)


@pytest.mark.parametrize(
    "resources",
    [
        [result()],
        [immunization()],
        [result(subject={"identifier": policy()})],
        [
            result(subject=ref("Patient/old")),
            patient("old", link=[{"type": "replaced-by", "other": ref("Patient/p")}]),
        ],
    ],
)
async def test_only_nopat_is_inherited_from_a_patient(resources: list[Resource]) -> None:
    clinic = FhirClinic(*resources)
    for code in ("R", "V", "HIV", "NOPAT"):
        clinic.put(patient(**label(code)))
        assert await is_restricted(clinic) == (code == "NOPAT")


async def test_nopat_is_found_through_the_coverage_of_a_policy_number() -> None:
    clinic = FhirClinic(coverage(), result(subject={"identifier": policy()}))
    for code in ("V", "NOPAT"):
        clinic.put(patient(identifier=None, **label(code)))
        assert await is_restricted(clinic) == (code == "NOPAT")


async def test_edit_of_an_encounter_is_no_new_version_of_its_result() -> None:
    clinic = FhirClinic(patient(), encounter(), result(**DURING))
    before = await clinic.record("result", "r")
    clinic.put(encounter(status="finished"))
    after = await clinic.record("result", "r")
    assert (after.version, after.doc) == (before.version, before.doc)


@pytest.mark.parametrize("record", [result(**DURING), immunization(**DURING)])
async def test_deleted_encounter_keeps_its_record_withheld(tmp_path, record: Resource) -> None:
    clinic = FhirClinic(patient(), encounter(**label("V")), record)
    async with clinic.synchronized(tmp_path):
        clinic.server.remove("Encounter", "e")
        assert await is_restricted(clinic)
        clinic.put(encounter())
        assert not await is_restricted(clinic)


@pytest.mark.parametrize(("code", "count"), [("N", 1), ("V", 0)])
async def test_document_of_an_earlier_release_is_checked_before_it_is_sent(tmp_path, code, count) -> None:
    register = Register()

    async def prepare(app) -> None:
        send_documents(app, tmp_path, remd=register.at(tmp_path))
        register.connect(app)
        await load_dictionaries(app)

    clinic = laboratory()
    clinic.put(encounter(**label(code)), signed_report("Observation/o", **DURING))
    with pytest.MonkeyPatch.context() as patch:
        patch.delitem(origins._LINKS, "encounter")
        async with clinic.synchronized(tmp_path, prepare, channels=CHANNELS) as app:
            patch.undo()
            app.context.clock.skipped_seconds += 1
            await run_step(app, "upgrade.episodes")
            await sign_all(app, tmp_path)
            await deliver(app)
            assert len(register.received) == count


@pytest.mark.parametrize(("code", "count"), [("N", 1), ("V", 0)])
async def test_queued_vaccination_of_an_earlier_release_is_checked(tmp_path, code, count) -> None:
    clinic = FhirClinic(patient(), encounter(**label(code)))
    async with clinic.synchronized(tmp_path) as app:
        with pytest.MonkeyPatch.context() as patch:
            patch.delitem(origins._LINKS, "encounter")
            clinic.put(immunization(**DURING))
            await app.engine.poll_once()
        app.context.clock.skipped_seconds += 1
        await run_step(app, "upgrade.episodes")
        await deliver(app)
        await app.synchronize()
        assert len(app.gosuslugi.refs("vaccination")) == count


@pytest.mark.parametrize(
    "resources",
    [
        [patient(), encounter(**label("V")), immunization(**DURING)],
        [patient(**label("NOPAT")), result(), immunization()],
    ],
)
async def test_published_records_are_verified_right_after_the_upgrade(tmp_path, resources) -> None:
    clinic = FhirClinic(*resources)
    with pytest.MonkeyPatch.context() as patch:
        patch.delitem(origins._LINKS, "encounter")
        patch.setattr(origins, "cards_of", lambda *_: {})
        async with clinic.synchronized(tmp_path) as app:
            patch.undo()
            verification = Verification(app.engine.pollers[Side.EMIAS], FILE, clinic.system._settings, AUDIT)

            async def count_copies() -> int:
                app.context.clock.skipped_seconds += 1
                await verification.run_due("all")
                await app.synchronize()
                return len(app.gosuslugi.refs("result") + app.gosuslugi.refs("vaccination"))

            assert await count_copies() > 0
            await run_step(app, "upgrade.episodes")
            assert await count_copies() == 0
            clinic.server.requested_urls.clear()
            await verification.run_due("all")
            assert clinic.server.requested_urls == []


async def test_server_without_encounters_holds_nothing() -> None:
    clinic = FhirClinic(patient(), result(**DURING))
    server = clinic.server
    server.ignores.add("type history")  # its capabilities list only the stored types
    server.before = lambda request: server.reject(404, "no") if "/Encounter" in request.url else None
    assert not await is_restricted(clinic)


@pytest.mark.parametrize(
    ("status", "held_for"), [(401, "unreadable"), (403, "unreadable"), (500, "encounter")]
)
async def test_one_failing_encounter_holds_only_its_record(status: int, held_for: str) -> None:
    other = result(id="other", encounter=ref("Encounter/other"))
    clinic = FhirClinic(patient(), encounter(), encounter("other"), result(**DURING), other)
    clinic.server.reject_pages_with("Encounter", {"e"}, status)
    records = await clinic.system.read_many("result", ["r", "other"])
    readings = {record.ref: MAPPINGS["result"].read(Side.EMIAS, record.doc or {}) for record in records}
    held = {
        ref: [cause for cause, *_ in (*map(astuple, r.problems), *r.doubts)] for ref, r in readings.items()
    }
    assert held == {"r": [held_for], "other": []}


@pytest.mark.parametrize("is_logical", [False, True])
async def test_encounters_add_one_request_to_a_page(is_logical: bool) -> None:
    async def count_requests(*, has_encounters: bool) -> int:
        clinic = FhirClinic(patient())
        clinic.server.page_size = 200
        for n in range(60):
            links = []
            for name in (f"e{n}", f"value{n}"):
                number = NUMBER | {"value": name}
                clinic.put(encounter(name, identifier=[number]))
                link = {"identifier": number} if is_logical else ref(f"Encounter/{name}")
                links.append({"encounter": link} if has_encounters else {})
            value = observation(f"o{n}", valueInteger=n, **links[1])
            clinic.put(value, result(f"Observation/o{n}", id=f"r{n}", **links[0]))
        assert [len(page.observations) async for page in clinic.system.everything("result")] == [60]
        return len(clinic.server.requested_urls)

    assert await count_requests(has_encounters=True) == await count_requests(has_encounters=False) + 1


async def test_check_names_the_missing_scope() -> None:
    clinic = FhirClinic(patient())
    server = clinic.server
    server.before = lambda request: server.reject(403, "no") if "/Encounter" in request.url else None
    findings = (await check({"vaccination": MAPPINGS["vaccination"]}, {Side.EMIAS: clinic.system})).findings
    (finding,) = (finding for finding in findings if finding.code == "MM-CHECK-ENCOUNTERS")
    assert "system/Encounter.rs" in str(finding)


@pytest.mark.parametrize("file", [FILE, STANDALONE_FILE])
async def test_check_counts_old_observations_without_a_report(file) -> None:
    def value(id_: str, **members) -> Resource:
        return observation(id_, valueInteger=5, category=[coded("laboratory")], **members)

    values = [value("a"), value("b"), value("reported"), value("void", status="entered-in-error")]
    clinic = FhirClinic(patient(), *values, observation("pulse"), report("Observation/reported"), file=file)
    clinic.server.now += timedelta(days=2)
    clinic.put(value("new"))
    findings = (await check({"result": MAPPINGS["result"]}, {Side.EMIAS: clinic.system})).findings
    texts = [str(finding) for finding in findings if finding.code == "MM-CHECK-STANDALONE"]
    assert ["sent: 2" in text and "standalone_observations: true" in text for text in texts] == [True] * (
        file is FILE
    )
