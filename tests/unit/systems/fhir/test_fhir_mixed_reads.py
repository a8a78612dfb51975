"""A replica returns an old report after the primary has returned its new Observation."""

import pytest

from medmost.domain.record import Observation, Side, StoredVersion
from medmost.sync.inbound.ingest import ingest_list_page
from medmost.systems.fhir.versions import after_stored
from medmost.systems.http.limits import request_purpose
from support.memory.fhir_clinic import FhirClinic, observation, patient, report

RETRACTIONS = {
    "withdrawn": lambda clinic: clinic.put(report("Observation/o", status="entered-in-error")),
    "deleted": lambda clinic: clinic.server.remove("DiagnosticReport", "r"),
}


def clinic_with_result() -> FhirClinic:
    return FhirClinic(patient(), observation(valueString="4,1"), report("Observation/o"))


async def read_from_replica(clinic: FhirClinic, old_report) -> Observation | None:
    reports = clinic.server.records["DiagnosticReport"]
    clinic.server.records["DiagnosticReport"] = {"r": old_report}
    try:
        return await clinic.system.read("result", "r")
    finally:
        clinic.server.records["DiagnosticReport"] = reports


@pytest.mark.parametrize("retraction", RETRACTIONS)
async def test_retraction_overrules_a_later_observation(tmp_path, retraction):
    clinic = clinic_with_result()
    async with clinic.synchronized(tmp_path) as app:
        old_report = clinic.server.records["DiagnosticReport"]["r"]
        RETRACTIONS[retraction](clinic)
        clinic.put(observation(valueString="7,9"))
        mixed = await read_from_replica(clinic, old_report)
        await app.database.write(lambda tx: ingest_list_page(tx, app.context, [mixed], action="poll.changes"))
        await app.synchronize()
        assert await app.states("result") == {}


@pytest.mark.parametrize("change", [*RETRACTIONS, "corrected"])
async def test_quick_read_omits_a_report_that_is_older_than_the_stored_one(tmp_path, change):
    clinic = clinic_with_result()
    async with clinic.synchronized(tmp_path) as app:
        old_report = clinic.server.records["DiagnosticReport"]["r"]
        RETRACTIONS.get(change, lambda _: clinic.put(report("Observation/o", status="corrected")))(clinic)
        await app.synchronize()
        clinic.put(observation(valueString="7,9"))
        assert await read_from_replica(clinic, old_report) is not None  # the clinic may have been restored
        with request_purpose("quick"):
            assert await read_from_replica(clinic, old_report) is None
            clinic.put(report("Observation/o"))
            assert not (await clinic.record("result", "r")).gone


@pytest.mark.parametrize(("modified_ms", "is_raised"), [(8_500, True), (10_500, False), (12_000, False)])
def test_deletion_does_not_overrule_a_report_that_was_created_again(modified_ms, is_raised):
    tombstone = Observation(side=Side.EMIAS, kind="result", ref="r", version=10_999_999, doc=None)
    stored = StoredVersion(13_000_000, modified_ms, exists=True)
    assert (after_stored(tombstone, stored).version > stored.version) == is_raised


def test_value_that_has_moved_into_a_report_keeps_its_version():
    tombstone = Observation(
        side=Side.EMIAS, kind="result", ref="r", version=10_999_999, doc=None, superseded=True
    )
    assert after_stored(tombstone, StoredVersion(13_000_000, 8_500, exists=True)) == tombstone


async def test_quick_read_includes_a_new_value_of_an_unchanged_report(tmp_path):
    clinic = clinic_with_result()
    async with clinic.synchronized(tmp_path):
        clinic.put(observation(valueString="7,9"))
        with request_purpose("quick"):
            assert "7,9" in str((await clinic.record("result", "r")).doc)
