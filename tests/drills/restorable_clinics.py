"""Three clinic systems that can be backed up and restored, with the same actions for their staff.

Each assigns sequential IDs, and a restore resets the counters. Staff therefore find a result by its title,
and a visit by its patient and hour.
"""

import copy
import random
import shutil
import time
from collections import Counter
from datetime import UTC, date, datetime, timedelta
from pathlib import Path

from simulation import documents, system_apis
from simulation.lasting_installation import DOCTOR, _transport
from simulation.silent_clinic import SilentClinic
from simulation.system_model import Rules
from support.memory import fhir, fhir_clinic

HOURS = range(8, 22)
"""The start times that the only doctor offers, all on one day."""
RESTRICTED = {"system": "http://terminology.hl7.org/CodeSystem/v3-Confidentiality", "code": "R"}


def slot(hour):
    return 1, hour, 0, DOCTOR


def _times(hour):
    return documents.slot_fields(False, slot(hour))


def _hour(start):
    return datetime.fromisoformat(start).astimezone(system_apis.MOSCOW).hour


def _details(patient):
    """Return a last name, a first name and a birth date that resemble those of no other patient."""
    choices = random.Random(patient)
    last_name, first_name = ("".join(choices.sample("абвгдеиклмнопрстуф", 7)).title() for _ in range(2))
    return last_name, first_name, str(date(1940, 1, 1) + timedelta(days=choices.randrange(20_000)))


def back_up(system, members=("records", "_order", "keys", "_ids")):
    """Return a function that restores the data and the ID counter of a system model."""
    saved = copy.deepcopy({name: getattr(system, name) for name in members})
    return lambda: vars(system).update(saved)


class SequentialIds:
    """A mixin for a system model that numbers the records of each collection separately."""

    def _new_ref(self, collection):
        return str(len(self.records_in(collection)) + 1)


class Emias(SequentialIds, system_apis.Emias):
    pass


class Tables(SequentialIds, SilentClinic):
    """A third-party server whose records refer to a patient by the ID of the card."""

    def _validate(self, collection, body, stored):
        if collection != "visits" or body["status"] != "BOOKED":
            return
        for ref in self.live_refs("visits"):
            other = self.doc("visits", ref)
            is_same_visit = stored is not None and stored.ref == ref
            if (other["status"], other["startTime"]) == ("BOOKED", body["startTime"]) and not is_same_visit:
                raise self.error_response(409, "SLOT_TAKEN", "Время уже занято")


class EmiasClinic:
    """The built-in EMIAS, with version counters and tombstones."""

    model = Emias
    settings = 'base_url = "http://127.0.0.1:2"\n'

    def __init__(self, loop, directory):
        self.system = self.model(loop.time, Rules(unique=False, max_page_size=50), documents.natural_key)
        self.transport = _transport(self.system)
        self._prepare(directory)

    def _prepare(self, _directory):
        values = {"full_name": "ГП 1", "hours": "8-22"}
        self.system.user_create(
            "organizations", documents.new_document("emias", "organizations", "", documents.CLINIC, values)
        )

    def back_up(self):
        return back_up(self.system)

    def _owner(self, patient):
        """Return the members by which a record refers to a patient."""
        return {"policyNumber": patient}

    def _patient(self, doc):
        return doc["policyNumber"]

    def _docs(self, collection):
        return {ref: self.system.doc(collection, ref) for ref in self.system.live_refs(collection)}

    def _find(self, collection, **members):
        (ref,) = (ref for ref, doc in self._docs(collection).items() if members.items() <= doc.items())
        return ref

    def _create(self, collection, patient, key, values, **members):
        doc = documents.new_document("emias", collection, patient, key, values)
        del doc["policyNumber"]
        return self.system.user_create(collection, doc | self._owner(patient) | members)

    def _update(self, collection, ref, **members):
        self.system.user_update(collection, ref, self.system.doc(collection, ref) | members)

    def register(self, patient):
        last_name, first_name, born = _details(patient)
        values = {"phone": "79100000000", "email": "a@example.ru", "insurer_name": "СМО"}
        values |= {"clinic_oid": documents.CLINIC, "last_name": last_name}
        card = documents.new_document("emias", "policies", patient, None, values)
        self.system.user_create("policies", card | {"firstName": first_name, "birthDate": born})

    # ------------------------------------------------------------ results and vaccinations
    def add_result(self, patient, title, conclusion):
        self._create("results", patient, title, {"title": title, "conclusion": conclusion})

    def correct(self, title, conclusion):
        self._update("results", self._find("results", title=title), conclusion=conclusion)

    def restrict(self, title):
        self._update("results", self._find("results", title=title), confidentialityCode="R")

    def annul(self, title):
        self._update("results", self._find("results", title=title), status="CANCELLED")

    def refile(self, title, patient):
        self._update("results", self._find("results", title=title), **self._owner(patient))

    def delete_result(self, title):
        self.system.user_delete("results", self._find("results", title=title))

    def vaccinate(self, patient, vaccine, dose):
        self._create("vaccinations", patient, ("2026-11-10", dose), {"vaccine": vaccine, "reaction": None})

    def delete_vaccination(self, vaccine):
        self.system.user_delete("vaccinations", self._find("vaccinations", vaccineName=vaccine))

    # ------------------------------------------------------------ visits
    def _visit(self, patient, hour):
        return self._find("visits", status="BOOKED", **self._owner(patient), **_times(hour))

    def book(self, patient, hour):
        values = {"comment": "Приём", "room": "1", "doctor_name": "Врач"}
        self._create("visits", patient, slot(hour), values, source="REGISTRY")

    def move(self, patient, hour, new_hour):
        ref = self._visit(patient, hour)
        moved = self.system.doc("visits", ref) | _times(new_hour) | {"movedFrom": ref}
        self._update("visits", ref, status="CANCELLED", movedTo=self.system.user_create("visits", moved))

    def cancel(self, patient, hour):
        self._update("visits", self._visit(patient, hour), status="CANCELLED")

    def delete_visit(self, patient, hour):
        self.system.user_delete("visits", self._visit(patient, hour))

    def bookings(self):
        """Return the patient and the hour of every booked visit."""
        visits = (doc for doc in self._docs("visits").values() if doc["status"] == "BOOKED")
        return sorted((self._patient(doc), _hour(doc["startTime"])) for doc in visits)

    def taken_hours(self):
        return sorted(hour for _, hour in self.bookings())


class FileClinic(EmiasClinic):
    """A clinic that a system file describes. The ID of a result is also its document number."""

    model = Tables
    settings = EmiasClinic.settings + 'system = "tables"\n'

    def _prepare(self, directory):
        files = Path(__file__).with_name("tables")
        shutil.copytree(files / "kinds", directory / "systems/tables/kinds")
        shutil.copy(files / "system.yaml", directory / "systems/tables.yaml")

    def _owner(self, patient):
        return {"patientId": self._find("policies", policyNumber=patient)}

    def _patient(self, doc):
        return self.system.doc("policies", doc["patientId"])["policyNumber"]

    def move(self, patient, hour, new_hour):
        self._update("visits", self._visit(patient, hour), **_times(new_hour))


class FhirServer(fhir.FhirServer):
    """A FHIR server that follows the clock, and numbers the resources of each type separately."""

    def put(self, resource, ref=None):
        counts = Counter(type_ for type_, _ in self.versions)
        return super().put(resource, ref or resource.get("id") or str(counts[resource["resourceType"]] + 1))

    def _next_meta(self, type_, ref):
        self.now = datetime.fromtimestamp(time.time(), UTC)
        return super()._next_meta(type_, ref)

    async def __call__(self, request):
        self.now = datetime.fromtimestamp(time.time(), UTC)
        return await super().__call__(request)


class FhirClinic:
    """A FHIR clinic whose staff reserve and free the Slot of each visit."""

    settings = f'base_url = "{fhir.BASE}"\nsystem = "fhir-r4"\n'

    def __init__(self, _loop, _directory):
        self.server = self.transport = FhirServer()
        for resource in fhir_clinic.directory():
            self.server.put(resource)
        for hour in HOURS:
            self.server.put(fhir_clinic.slot(id=str(hour), **self._period(hour)))

    def back_up(self):
        return back_up(self.server, ("records", "versions", "deleted", "_cache", "_history_lengths"))

    @staticmethod
    def _period(hour):
        return dict(zip(("start", "end"), _times(hour).values(), strict=True))

    def _all(self, type_):
        return list(self.server.records.get(type_, {}).values())

    def _find(self, type_, **members):
        (resource,) = (resource for resource in self._all(type_) if members.items() <= resource.items())
        return resource

    def _card(self, patient):
        (card,) = (card for card in self._all("Patient") if card["identifier"][0]["value"] == patient)
        return fhir_clinic.ref(f"Patient/{card['id']}")

    def _create(self, resource):
        self.server.put(resource | {"id": None})

    def register(self, patient):
        last_name, first_name, born = _details(patient)
        name = {"family": last_name, "given": [first_name]}
        identifier = fhir_clinic.policy(patient)
        self._create(fhir_clinic.patient(identifier=[identifier], name=[name], birthDate=born))

    # ------------------------------------------------------------ results and vaccinations
    def _result(self, title):
        return self._find("DiagnosticReport", code={"text": title})

    def add_result(self, patient, title, conclusion):
        members = {"subject": self._card(patient), "code": {"text": title}, "conclusion": conclusion}
        self._create(fhir_clinic.report(**members))

    def correct(self, title, conclusion):
        self.server.put(self._result(title) | {"conclusion": conclusion})

    def restrict(self, title):
        self.server.put(self._result(title) | {"meta": {"security": [RESTRICTED]}})

    def annul(self, title):
        self.server.put(self._result(title) | {"status": "cancelled"})

    def refile(self, title, patient):
        self.server.put(self._result(title) | {"subject": self._card(patient)})

    def delete_result(self, title):
        self.server.remove("DiagnosticReport", self._result(title)["id"])

    def vaccinate(self, patient, vaccine, dose):
        protocol = {"targetDisease": [{"text": "Грипп"}], "doseNumberPositiveInt": dose}
        members = {"patient": self._card(patient), "vaccineCode": {"text": vaccine}}
        self._create(fhir_clinic.immunization(**members, protocolApplied=[protocol]))

    def delete_vaccination(self, vaccine):
        self.server.remove("Immunization", self._find("Immunization", vaccineCode={"text": vaccine})["id"])

    # ------------------------------------------------------------ visits
    def _patient(self, visit):
        references = (each["actor"].get("reference", "") for each in visit["participant"])
        (ref,) = (text.removeprefix("Patient/") for text in references if text.startswith("Patient/"))
        return self._find("Patient", id=ref)["identifier"][0]["value"]

    def _booked(self):
        return [visit for visit in self._all("Appointment") if visit["status"] == "booked"]

    def _reserve(self, hour):
        """Reserve a Slot, and return the members of an Appointment in it."""
        self.server.put(self._find("Slot", id=str(hour), status="free") | {"status": "busy"})
        return {"slot": [fhir_clinic.ref(f"Slot/{hour}")], **self._period(hour)}

    def _vacate(self, patient, hour):
        """Free the Slot of a visit, and return the visit."""
        (visit,) = (v for v in self._booked() if (self._patient(v), _hour(v["start"])) == (patient, hour))
        self.server.put(fhir_clinic.slot(id=str(hour), **self._period(hour)))
        return visit

    def book(self, patient, hour):
        participant = {"actor": self._card(patient), "status": "accepted"}
        self._create(fhir_clinic.appointment(participant=[participant], **self._reserve(hour)))

    def move(self, patient, hour, new_hour):
        self.server.put(self._vacate(patient, hour) | self._reserve(new_hour))

    def cancel(self, patient, hour):
        self.server.put(self._vacate(patient, hour) | {"status": "cancelled"})

    def delete_visit(self, patient, hour):
        self.server.remove("Appointment", self._vacate(patient, hour)["id"])

    def bookings(self):
        return sorted((self._patient(visit), _hour(visit["start"])) for visit in self._booked())

    def taken_hours(self):
        return sorted(_hour(each["start"]) for each in self._all("Slot") if each["status"] != "free")


CLINICS = {"emias": EmiasClinic, "file": FileClinic, "fhir": FhirClinic}
