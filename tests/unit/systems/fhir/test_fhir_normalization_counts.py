"""The number of times that the resources of a page are normalized."""

from typing import Any

import pytest

from medmost.systems.contract import no_records, reading
from medmost.systems.fhir import reader
from support.memory.fhir import Resource
from support.memory.fhir_clinic import (
    FhirClinic,
    appointment,
    directory,
    immunization,
    observation,
    patient,
    ref,
    report,
    slot,
)

PAGE_SIZE = 10
ROLE = {
    "resourceType": "PractitionerRole",
    "id": "role",
    "practitioner": ref("Practitioner/doctor"),
    "organization": ref("Organization/clinic"),
}


def resources(id_: str) -> list[Resource]:
    """Return a result, a vaccination and a visit, each with several levels of references."""
    role = ref("PractitionerRole/role")
    encounter = {"encounter": ref(f"Encounter/{id_}")}
    links = {"basedOn": [ref(f"ServiceRequest/{id_}")], "specimen": [ref(f"Specimen/{id_}")]}
    return [
        {"resourceType": "EpisodeOfCare", "id": id_},
        {"resourceType": "Encounter", "id": f"stay-{id_}", "episodeOfCare": [ref(f"EpisodeOfCare/{id_}")]},
        {"resourceType": "Encounter", "id": id_, "partOf": ref(f"Encounter/stay-{id_}")},
        {"resourceType": "ServiceRequest", "id": id_, "encounter": ref(f"Encounter/stay-{id_}")},
        {"resourceType": "Specimen", "id": id_},
        observation(id_, valueInteger=1),
        observation(f"panel-{id_}", hasMember=[ref(f"Observation/{id_}")]),
        report(f"Observation/panel-{id_}", id=id_, performer=[role], **encounter, **links),
        immunization(id=id_, performer=[{"actor": role}], location=ref("Location/room"), **encounter),
        slot(id=id_),
        appointment(id=id_, slot=[ref(f"Slot/{id_}")]),
    ]


async def read_list(clinic: FhirClinic, kind: str) -> int:
    with reading(known=no_records):
        return sum([len(page.observations) async for page in clinic.system.changes(kind, None)])


# Slots and visits are repeated for each level of references, because they need little besides the lookups.
@pytest.mark.parametrize(("kind", "times"), [("result", 1), ("vaccination", 1), ("slot", 2), ("visit", 5)])
async def test_normalizations_of_a_page(kind: str, times: int, monkeypatch: pytest.MonkeyPatch) -> None:
    clinic = FhirClinic(*directory(), ROLE, patient())
    for number in range(PAGE_SIZE):
        clinic.put(*resources(f"n{number}"))
    normalize = reader.normalize
    calls = []

    def counted(resource: Resource, *arguments: Any, **options: Any) -> Any:
        calls.append(resource["id"])
        return normalize(resource, *arguments, **options)

    monkeypatch.setattr(reader, "normalize", counted)
    assert await read_list(clinic, kind) == PAGE_SIZE
    assert len(calls) <= times * PAGE_SIZE + 1  # the first record finds out which dictionaries are needed


async def test_parts_that_no_record_needs_are_not_requested() -> None:
    encounter = {"encounter": ref("Encounter/unused")}
    clinic = FhirClinic(
        patient(),
        observation("first", valueInteger=1),
        observation("derived", valueInteger=2, derivedFrom=[ref("Observation/first")]),
        observation("void", status="entered-in-error", hasMember=[ref("Observation/unused")]),
        report("Observation/first", "Observation/derived", "Observation/void"),
        report("Observation/unused", id="void", status="entered-in-error", **encounter),
        immunization(status="not-done", **encounter),
    )
    requests = []
    clinic.server.before = lambda request: requests.append(f"{request.url} {request.body!r}")
    await read_list(clinic, "result")
    await read_list(clinic, "vaccination")
    assert sum("first" in request for request in requests) == 1
    assert not any("unused" in request for request in requests)
