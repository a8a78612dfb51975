"""Every resource that medmost writes is valid according to HAPI FHIR's R4 validator."""

import aiohttp
import pytest

from medmost.systems.adapter.definition.load import shipped
from services.brokers import broker
from support.memory.fhir import Resource
from support.memory.fhir_clinic import BOOKING, MAPPINGS, FhirClinic, directory, slot

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


async def errors_in(session: aiohttp.ClientSession, url: str, resource: Resource) -> list[str]:
    headers = {"Content-Type": "application/fhir+json", "Accept": "application/fhir+json"}
    async with session.post(
        f"{url}/{resource['resourceType']}/$validate", json=resource, headers=headers
    ) as response:
        issues = (await response.json(content_type=None))["issue"]
    return [issue["diagnostics"] for issue in issues if issue["severity"] in ("error", "fatal")]


async def test_written_resources_are_valid() -> None:
    written: list[Resource] = []
    person = {rule.name: rule.example for rule in MAPPINGS["policy"].rule.fields}
    for name in ("fhir-r4", "fhir-rucore", "fhir-n3"):
        clinic = FhirClinic(*directory(), slot(), file=shipped(name), client_secret="token")
        created = await clinic.create("policy", person)
        await clinic.update(
            "policy", created.ref, last_name="Новикова", patronymic=None, phone=None, email=None
        )
        if name == "fhir-r4":
            details = {"ends_at": None, "comment": "Впервые", "booked_by": "patient", "room": "304"}
            visit = await clinic.create("visit", BOOKING | details | {"cancel_reason": "Передумал"})
            await clinic.update("visit", visit.ref, status="cancelled", cancel_reason="Заболел", comment=None)
            await clinic.create("policy", {"policy_number": "012345678", "patronymic": "Ильич"}, "mm-2")
        written += clinic.server.written
    assert {resource["resourceType"] for resource in written} == {"Patient", "Appointment", "Slot"}
    url = broker("hapi")
    async with aiohttp.ClientSession() as session:
        assert await errors_in(session, url, {"resourceType": "Slot"}), "the validator must reject this"
        for resource in written:
            assert await errors_in(session, url, resource) == [], resource
