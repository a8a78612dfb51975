"""Lists whose pages the server rejects because of some of their resources."""

from datetime import timedelta

import pytest

from medmost.domain.errors import MedmostError
from support.memory.fhir_clinic import (
    FhirClinic,
    appointment,
    coverage,
    directory,
    immunization,
    patient,
    ref,
    slot,
)

IDS = [f"i{n}" for n in range(30)]


def clinic_that_rejects(ids, status, tick=0):
    clinic = FhirClinic(patient(), per_minute=6_000_000, page_size=10)
    clinic.server.tick = timedelta(seconds=tick)
    clinic.server.page_size = 8
    clinic.put(*(immunization(id=id_) for id_ in IDS))
    clinic.server.reject_pages_with("Immunization", set(ids), status)
    return clinic


async def listed(clinic):
    return {r.ref async for page in clinic.system.changes("vaccination", None) for r in page.observations}


@pytest.mark.parametrize(("status", "tick"), [(403, 0), (403, 3), (500, 0), (500, 3)])
@pytest.mark.parametrize("denied", [["i0", "i29"], ["i17"], IDS[5:20]])
@pytest.mark.ci_variants(every=3)
async def test_all_other_resources_are_listed(denied, status, tick):
    assert await listed(clinic_that_rejects(denied, status, tick)) == set(IDS) - set(denied)


@pytest.mark.parametrize("status", [403, 500])
@pytest.mark.parametrize(("denied", "has_offsets"), [(IDS, True), (["i0"], False), (["i17"], False)])
async def test_list_without_a_witness_or_offsets_fails_after_few_requests(denied, has_offsets, status):
    clinic = clinic_that_rejects(denied, status, tick=3)
    clinic.server.has_offsets = has_offsets
    with pytest.raises(MedmostError):
        await listed(clinic)
    assert sum("/Immunization" in url for url in clinic.server.requested_urls) < 15


async def test_change_between_two_ranges_loses_no_resource():
    clinic = clinic_that_rejects(["i25"], 403, tick=3)
    server = clinic.server
    respond = server.before

    def delete_an_earlier_one(request):
        if request.url.endswith("_offset=5") and "i22" in server.records["Immunization"]:
            server.remove("Immunization", "i22")
        return respond(request)

    server.before = delete_an_earlier_one
    assert await listed(clinic) == set(IDS) - {"i25"}
    assert server.deleted


@pytest.mark.parametrize(
    ("kind", "type_"), [("policy", "Patient"), ("policy", "Coverage"), ("visit", "Appointment")]
)
async def test_rejected_lists_of_other_types(kind, type_):
    clinic = FhirClinic(patient(), coverage(), *directory(), slot(), per_minute=6_000_000)
    pages = [page async for page in clinic.system.changes(kind, None)]
    for id_ in IDS[:3]:
        clinic.put(patient(id_), coverage(id_, beneficiary=ref(f"Patient/{id_}")), appointment(id=id_))
    clinic.server.reject_pages_with(type_, {"i1"}, 403)
    records = [r async for page in clinic.system.changes(kind, pages[-1].cursor) for r in page.observations]
    assert {r.ref for r in records} >= {"i0", "i2"}
    assert not any(r.gone for r in records)
