"""Only a quick read omits pages of changed parts, and only those of Observations."""

from datetime import timedelta

import pytest

from medmost.systems.http.limits import request_purpose
from support.memory.fhir_clinic import FhirClinic, coverage, observation, patient, ref, report

COUNT = 30


@pytest.mark.parametrize(
    ("kind", "purpose", "history_has_versions", "is_complete"),
    [
        ("result", "quick", True, False),
        ("result", "quick", False, True),
        ("result", "sync", True, True),
        ("policy", "quick", True, True),
    ],
)
async def test_changed_parts_lead_to_their_records(kind, purpose, history_has_versions, is_complete):
    clinic = FhirClinic(patient())
    clinic.server.lists_updates = history_has_versions
    clinic.server.page_size = 5
    for number in range(COUNT):
        clinic.put(patient(f"p{number}"), report(f"Observation/o{number}", id=f"r{number}"))
    clinic.server.now += timedelta(days=1)
    for number in range(COUNT):
        clinic.put(observation(f"o{number}"), coverage(f"c{number}", beneficiary=ref(f"Patient/p{number}")))
    await clinic.record("policy", "p")
    with request_purpose(purpose):
        pages = [page async for page in clinic.system.recent_changes(kind, 600)]
    refs = {record.ref for page in pages for record in page.observations}
    assert refs
    assert (len(refs) == COUNT) == is_complete
