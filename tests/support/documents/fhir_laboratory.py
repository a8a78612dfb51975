"""A FHIR clinic whose results have everything that a signed document requires."""

from medmost.systems.fhir.identifiers import SNILS
from support.documents.clinic import load_dictionaries, send_documents
from support.memory.fhir_clinic import FhirClinic, coded, directory, observation, patient, policy, ref, report

NSI = "urn:oid:1.2.643.5.1.13.13."
BLOOD = {"resourceType": "Specimen", "id": "u", "type": {"text": "Кровь венозная"}}


def hemoglobin(value: int) -> dict:
    return observation(
        code=coded("1017128", NSI + "11.1080") | {"text": "Гемоглобин"},
        valueQuantity={"value": value, "unit": "г/л"},
        referenceRange=[{"low": {"value": 120}, "high": {"value": 160}}],
        interpretation=[coded("N", NSI + "99.2.257")],
        device={"display": "XN-1000"},
    )


def signed_report(*results: str, **members) -> dict:
    usual = {
        "code": coded("B03.016.002", NSI + "11.1070") | {"text": "Общий анализ крови"},
        "effectiveDateTime": "2026-09-01T08:10:00+03:00",
        "issued": "2026-09-01T14:30:00+03:00",
        "performer": [ref("Organization/clinic")],
        "resultsInterpreter": [ref("PractitionerRole/role")],
        "specimen": [ref("Specimen/u")],
    }
    return report(*results, **usual | members)


def laboratory(specimen: dict = BLOOD) -> FhirClinic:
    """Return a clinic with one result that has everything that a document requires."""
    organization, doctor, *_ = directory()
    organization["identifier"].append(
        {"system": "https://fhir.ru/ig/core/systems/ogrn", "value": "1027700132195"}
    )
    organization["address"] = [{"text": "г. Москва, ул. Пробная, д. 1"}]
    organization["telecom"] = [{"system": "phone", "value": "+74956120000"}]
    role = {
        "resourceType": "PractitionerRole",
        "id": "role",
        "practitioner": ref("Practitioner/doctor"),
        "organization": ref("Organization/clinic"),
        "code": [coded("35", NSI + "11.1002")],
    }
    card = patient(identifier=[policy(), {"system": SNILS, "value": "11223344595"}])
    return FhirClinic(
        organization, doctor, role, card, specimen, hemoglobin(141), signed_report("Observation/o")
    )


def documents_in(folder):
    """Return the preparation with which `FhirClinic.synchronized` sends documents."""

    async def prepare(app) -> None:
        send_documents(app, folder)
        await load_dictionaries(app)

    return prepare
