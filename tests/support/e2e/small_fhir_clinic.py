"""A clinic that uses only the official dictionaries' codes, as resources for a FHIR server."""

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from medmost.systems.fhir.identifiers import CLINICS, OMS, SNILS

Resource = dict[str, Any]
CLINIC = "1.2.643.5.1.13.13.12.2.77.99001"
THERAPIST = "08765430300"
LABORATORY_DOCTOR = "11223344595"
RESULT_TITLE = "Общий анализ крови"
_DEPARTMENT = {"reference": "Organization/department"}


def resources(*patients: Mapping[str, str]) -> Iterator[Resource]:
    """Yield a therapist with free slots, and the patients with a result and a vaccination each.

    A patient has the fields of the simulator's `citizen.toml`.
    """
    yield from _directory()
    for number, person in enumerate(patients):
        subject = {"reference": f"Patient/p{number}"}
        yield _patient(f"p{number}", person)
        yield _result(f"r{number}", subject)
        yield {
            "resourceType": "Immunization",
            "id": f"v{number}",
            "status": "completed",
            "vaccineCode": {"text": "Пробная вакцина"},
            "patient": subject,
            "occurrenceDateTime": _day(-40),
            "protocolApplied": [{"targetDisease": [{"text": "Грипп"}], "doseNumberPositiveInt": 1}],
        }


def _day(offset: int) -> str:
    return str(datetime.now(UTC).date() + timedelta(days=offset))


def _official(dictionary: str, code: str) -> Resource:
    return {"coding": [{"system": f"urn:oid:1.2.643.5.1.13.13.{dictionary}", "code": code}]}


def _directory() -> Iterator[Resource]:
    ogrn = {"system": "https://fhir.ru/ig/core/systems/ogrn", "value": "1027700132195"}
    for id_, oid, more in (
        ("clinic", CLINIC, {"name": "Пробная поликлиника"}),
        (
            "department",
            f"{CLINIC}.0.1",
            {"name": "Отделение 1", "partOf": {"reference": "Organization/clinic"}},
        ),
    ):
        yield {
            "resourceType": "Organization",
            "id": id_,
            "identifier": [{"system": CLINICS, "value": oid}, ogrn],
            "active": True,
            "address": [{"text": "115035, г. Москва, ул. Пробная, д. 1"}],
            "telecom": [{"system": "phone", "value": "+74950000001"}],
            **more,
        }
    yield {"resourceType": "Location", "id": "house", "name": "Корпус 1", "managingOrganization": _DEPARTMENT}
    for id_, snils, family, position in (
        ("therapist", THERAPIST, "Лекарева", "110"),
        ("laboratory", LABORATORY_DOCTOR, "Пробиркина", "35"),
    ):
        yield {
            "resourceType": "Practitioner",
            "id": id_,
            "identifier": [{"system": SNILS, "value": snils}],
            "name": [{"family": family, "given": ["Анна", "Ильинична"]}],
        }
        yield {
            "resourceType": "PractitionerRole",
            "id": id_,
            "practitioner": {"reference": f"Practitioner/{id_}"},
            "organization": _DEPARTMENT,
            "code": [_official("11.1002", position)],
        }
    yield {
        "resourceType": "Schedule",
        "id": "therapist",
        "active": True,
        "specialty": [_official("11.1066", "27") | {"text": "Терапия"}],
        "actor": [{"reference": "Practitioner/therapist"}, {"reference": "Location/house"}],
        "planningHorizon": {"start": _day(-30), "end": _day(30)},
    }
    for hour in (10, 11):
        yield {
            "resourceType": "Slot",
            "id": f"s{hour}",
            "schedule": {"reference": "Schedule/therapist"},
            "status": "free",
            "start": f"{_day(3)}T{hour}:00:00+03:00",
            "end": f"{_day(3)}T{hour}:20:00+03:00",
        }


def _patient(id_: str, person: Mapping[str, str]) -> Resource:
    policy = {"use": "official", "type": _official("99.2.245", "3"), "system": OMS}
    given = [name for name in (person["first_name"], person["patronymic"]) if name]
    return {
        "resourceType": "Patient",
        "id": id_,
        "identifier": [
            policy | {"value": person["policy_number"]},
            {"system": SNILS, "value": person["snils"]},
        ],
        "name": [{"use": "official", "family": person["last_name"], "given": given}],
        "gender": {"M": "male", "F": "female"}[person["sex"]],
        "birthDate": person["birth_date"],
        "managingOrganization": _DEPARTMENT,
    }


def _result(id_: str, subject: Resource) -> Resource:
    row = {
        "resourceType": "Observation",
        "id": "hb",
        "status": "final",
        "code": _official("11.1080", "1017128") | {"text": "Гемоглобин"},
        "valueQuantity": {"value": 141, "unit": "г/л"},
    }
    return {
        "resourceType": "DiagnosticReport",
        "id": id_,
        "status": "final",
        "category": [
            {"coding": [{"system": "http://terminology.hl7.org/CodeSystem/v2-0074", "code": "LAB"}]}
        ],
        "code": {"text": RESULT_TITLE},
        "subject": subject,
        "specimen": [{"display": "Кровь венозная"}],
        "effectiveDateTime": f"{_day(-3)}T09:00:00+03:00",
        "issued": f"{_day(-3)}T14:00:00+03:00",
        "contained": [row],
        "result": [{"reference": "#hb"}],
        "performer": [_DEPARTMENT],
        "resultsInterpreter": [{"reference": "Practitioner/laboratory"}],
    }
