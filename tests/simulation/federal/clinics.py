"""A FHIR clinic and a REST clinic, which store the same facts in their own formats."""

import time
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any

from medmost.systems.fhir.terminology import VACCINE_GROUPS
from simulation import documents, system_apis
from simulation.federal.facts import (
    DAY,
    DIAGNOSTIC,
    LABORATORY,
    PATRONYMIC,
    VACCINATION,
    VISIT_SECONDS,
    Citizen,
    Record,
    Visit,
    iso,
    timestamp,
)
from simulation.lasting_installation import _transport
from simulation.system_model import EPOCH, Doc, Rules
from support.documents import clinic as samples
from support.documents.fhir_laboratory import NSI, hemoglobin, signed_report
from support.fakes import fer_hub
from support.memory import fhir, fhir_clinic
from support.memory.fhir_clinic import coded, ref

TIMES = [int(EPOCH) // DAY * DAY + day * DAY + hour * 3600 for day in (8, 9) for hour in range(6, 10)]
"""The clinic's slots: from 9:00 to 12:00 on two days of the next week."""
ECG = {"code": "A05.10.006", "study": "7014145", "title": "Электрокардиография"}
RESTRICTED = {
    "security": [{"system": "http://terminology.hl7.org/CodeSystem/v3-Confidentiality", "code": "R"}]
}


def _times_of(record: Record) -> tuple[str, str]:
    return f"{record.day}T08:10:00+03:00", f"{record.day}T14:30:00+03:00"


class FhirClinic:
    settings = f'base_url = "{fhir.BASE}"\nsystem = "fhir-r4"\n'
    times = TIMES

    def __init__(self, _loop: Any, _directory: Any) -> None:
        self._server = fhir.FhirServer()
        self._server.transactions = True
        self._put(*self._directory())

    def _directory(self) -> Iterator[Doc]:
        organization, doctor, room, schedule = fhir_clinic.directory()
        ogrn = {"system": "https://fhir.ru/ig/core/systems/ogrn", "value": "1027700132195"}
        yield organization | {
            "identifier": [*organization["identifier"], ogrn],
            "address": [{"text": "115035, г. Москва, ул. Пробная, д. 1"}],
            "telecom": [{"system": "phone", "value": "+74950000001"}],
        }
        yield from (doctor, room)
        yield {
            "resourceType": "PractitionerRole",
            "id": "role",
            "practitioner": ref("Practitioner/doctor"),
            "organization": ref("Organization/clinic"),
            "code": [coded("110", NSI + "11.1002")],
        }
        yield schedule | {"specialty": [coded("27", NSI + "11.1066") | {"text": "Терапия"}]}
        for at in TIMES:
            yield fhir_clinic.slot(id=f"s{at}", start=iso(at), end=iso(at + VISIT_SECONDS))

    def _put(self, *resources: Doc) -> None:
        self._server.now = datetime.fromtimestamp(time.time(), UTC)
        for resource in resources:
            self._server.put(resource)

    async def transport(self, request: Any) -> Any:
        self._put()
        return await self._server(request)

    def save_card(self, citizen: Citizen) -> None:
        identifiers = [
            fhir_clinic.policy(citizen.policy),
            {"system": fhir_clinic.SNILS, "value": citizen.card_snils},
            {"type": coded("MR"), "value": f"АК-{citizen.oid}"},
        ]
        card = fhir_clinic.patient(
            citizen.name,
            identifier=identifiers,
            name=[{"family": citizen.family, "given": [citizen.given, PATRONYMIC]}],
            birthDate=citizen.born,
            managingOrganization=ref("Organization/clinic"),
        )
        self._put(card)

    def save_record(self, record: Record, owner: Citizen) -> None:
        record.ref = record.name
        build = self._immunization if record.category == VACCINATION else self._report
        resource = build(record, ref(f"Patient/{owner.name}")) | {"id": record.ref}
        if record.status == "deleted":
            self._put()
            self._server.remove(resource["resourceType"], record.ref)
        else:
            self._put(resource | ({"meta": RESTRICTED} if record.is_restricted else {}))

    def _report(self, record: Record, patient: Doc) -> Doc:
        taken, issued = _times_of(record)
        members = {"status": record.status, "subject": patient, "conclusion": record.text}
        members |= {"effectiveDateTime": taken, "issued": issued}
        if record.category == DIAGNOSTIC:
            code = coded(ECG["study"], NSI + "11.1471") | {"text": ECG["title"]}
            return signed_report(category=[coded("RAD")], code=code, specimen=None, **members)
        specimen = [{"display": "Кровь венозная"}]
        return signed_report("#o", contained=[hemoglobin(record.value)], specimen=specimen, **members)

    def _immunization(self, record: Record, patient: Doc) -> Doc:
        disease = coded("9", VACCINE_GROUPS) | {"text": "Грипп"}
        return fhir_clinic.immunization(
            status="completed" if record.is_valid else "entered-in-error",
            patient=patient,
            vaccineCode=coded("11050", NSI + "11.1078") | {"text": "Ультрикс Квадри"},
            protocolApplied=[{"targetDisease": [disease], "doseNumberPositiveInt": 1}],
            occurrenceDateTime=str(record.day),
            lotNumber=record.text,
            encounter={"identifier": {"value": f"case-{record.name}"}},
            performer=[{"actor": ref("PractitionerRole/role")}, {"actor": ref("Organization/clinic")}],
        )

    def visits(self) -> dict[str, Visit]:
        return {
            id_: Visit(id_, resource["status"], timestamp(resource["start"]))
            for id_, resource in self._server.records.get("Appointment", {}).items()
        }

    def free_times(self) -> list[int]:
        return [at for at in TIMES if self._server.records["Slot"][f"s{at}"]["status"] == "free"]

    def change_visit(self, old: Visit, new: Visit) -> None:
        slots = self._server.records["Slot"]
        if new.status != "fulfilled":
            self._put(slots[f"s{old.at}"] | {"status": "free"})
        if new.status == "booked":
            self._put(slots[f"s{new.at}"] | {"status": "busy"})
        if new.status == "deleted":
            return self._server.remove("Appointment", old.ref)
        times = {"start": iso(new.at), "end": iso(new.at + VISIT_SECONDS), "slot": [ref(f"Slot/s{new.at}")]}
        return self._put(self._server.records["Appointment"][old.ref] | times | {"status": new.status})


class RestClinic:
    """A clinic with the API of EMIAS. It deletes a record that was entered in error."""

    settings = 'base_url = "http://127.0.0.1:2"\n'
    times = TIMES

    def __init__(self, loop: Any, _directory: Any) -> None:
        self._system = system_apis.Emias(loop.time, Rules(unique=False, max_page_size=50), self._natural_key)
        self._system.on_effect = self._update_slots
        self.transport = _transport(self._system)
        self._cards: dict[str, str] = {}
        create = self._system.user_create
        create("organizations", fer_hub.record("organization", oid=fer_hub.CLINIC, parent_oid=None))
        create("schedules", fer_hub.record("schedule", from_date=None, to_date=None))
        self._slots = {
            at: create("slots", fer_hub.record("slot", starts_at=iso(at), ends_at=iso(at + VISIT_SECONDS)))
            for at in TIMES
        }

    @staticmethod
    def _natural_key(side: str, collection: str, doc: Doc) -> Any:
        return documents.natural_key(side, collection, doc) if collection in documents.COLLECTIONS else None

    def _update_slots(self, _system: Any, effect: Any, _stored: Any) -> None:
        """Reserve and release slots with their visits, as EMIAS does."""
        if effect.collection != "visits":
            return
        taken = {visit.at for visit in self.visits().values() if visit.status in ("booked", "fulfilled")}
        for at, id_ in self._slots.items():
            slot = self._system.doc("slots", id_)
            if slot["status"] != (status := "BUSY" if at in taken else "FREE"):
                self._system.user_update("slots", id_, slot | {"status": status})

    def _save(self, collection: str, id_: str | None, doc: Doc) -> str:
        if not id_:
            return self._system.user_create(collection, doc)
        self._system.user_update(collection, id_, doc)
        return id_

    def save_card(self, citizen: Citizen) -> None:
        card = fer_hub.record(
            "policy",
            policy_number=citizen.policy,
            snils=citizen.card_snils,
            last_name=citizen.family,
            first_name=citizen.given,
            patronymic=PATRONYMIC,
            birth_date=citizen.born,
            sex="female",
        )
        self._cards[citizen.name] = self._save("policies", self._cards.get(citizen.name), card)

    def save_record(self, record: Record, owner: Citizen) -> None:
        is_vaccination = record.category == VACCINATION
        collection = "vaccinations" if is_vaccination else "results"
        if record.status == "entered-in-error" or (is_vaccination and not record.is_valid):
            record.status = "deleted"
        if record.status == "deleted":
            self._system.user_delete(collection, record.ref)
            return
        doc = self._vaccination(record) if is_vaccination else self._result(record)
        doc |= {"policyNumber": owner.policy, "confidentialityCode": "R" if record.is_restricted else "N"}
        record.ref = self._save(collection, record.ref, doc)

    def _vaccination(self, record: Record) -> Doc:
        return samples.record("vaccination", date=str(record.day), series=record.text)

    def _result(self, record: Record) -> Doc:
        taken, issued = _times_of(record)
        status = "final" if record.is_valid else "cancelled"
        doc = samples.record("result", document_id=record.name, status=status, conclusion=record.text)
        doc |= {"collectedAt": taken, "issuedAt": issued}
        if record.category == LABORATORY:
            return doc | {"observations": [doc["observations"][0] | {"value": record.value}]}
        study = {"type": "DIAG", "title": ECG["title"], "serviceCode": ECG["code"], "studyCode": ECG["study"]}
        return doc | study | {"observations": [], "specimen": None}

    def visits(self) -> dict[str, Visit]:
        docs = {id_: self._system.doc("visits", id_) for id_ in self._system.live_refs("visits")}
        return {
            id_: Visit(id_, doc["status"].lower(), timestamp(doc["startTime"])) for id_, doc in docs.items()
        }

    def free_times(self) -> list[int]:
        return [at for at, id_ in self._slots.items() if self._system.doc("slots", id_)["status"] == "FREE"]

    def change_visit(self, old: Visit, new: Visit) -> None:
        if new.status == "deleted":
            self._system.user_delete("visits", old.ref)
            return
        times = {"startTime": iso(new.at), "endTime": iso(new.at + VISIT_SECONDS)}
        self._save(
            "visits", old.ref, self._system.doc("visits", old.ref) | times | {"status": new.status.upper()}
        )


CLINICS = {"fhir": FhirClinic, "rest": RestClinic}
