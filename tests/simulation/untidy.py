"""Runs in which the clinic enters the simulator's untidy data. Each record must arrive exactly once."""

from collections import Counter

from medmost_stand.untidy import CORRECTIONS, FLAWS, flawed
from simulation.documents import STATES, STATUS
from simulation.faults import UNTIDY
from simulation.identities import IdentitySimulation
from simulation.identity_oracle import IdentityLog
from simulation.system_model import Doc, Effect, StoredRecord, SystemModel

NEXT_STATUSES = {"BOOKED": ("ARRIVED", "NOSHOW"), **CORRECTIONS}
PORTAL_STATUSES = {emias: portal for portal, emias in STATES.values()}
REMARKS = {"HH": "критически", "R": "устойчив"}


class UntidyLog(IdentityLog):
    def record_effect(self, system: SystemModel, effect: Effect, stored: StoredRecord) -> None:
        if effect.by == "medmost" and effect.side == "emias":
            self.problems.append(f"lost-edit: {effect.collection} {effect.ref} was changed at the clinic")
        if effect.collection != "vaccinations":
            super().record_effect(system, effect, stored)


class UntidySimulation(IdentitySimulation):
    log_class = UntidyLog
    enabled_collections = (*IdentitySimulation.enabled_collections, "vaccinations")

    def _observe(self) -> None:
        """Link the patients whose cards medmost has read."""
        if self.process is not None and self.process.ready:
            for person in self.untouched:
                if self.process.card(person.ref)[0] >= 0 and not self.process.is_linked(person):
                    self.process.consent(person, by_parent=False)

    def perform_action(self) -> None:
        self._observe()
        rng = self.workload_rng
        person = rng.choice(self.untouched)
        collection = rng.choice(self.enabled_collections)
        # The labels identify the records.
        flaw = {
            name: value
            for name, value in rng.choice(FLAWS[collection]).items()
            if name not in ("title", "doctorFio")
        }
        if collection == "results":
            self._enter_result(person)
        elif collection == "visits":
            self._book("emias", person, person.number)
        elif collection == "vaccinations":
            self.count += 1
            names = {"vaccineName": f"вакцина {self.count}", "infectionName": f"инфекция {self.count}"}
            given = {"policyNumber": person.number, "dateVaccination": "2026-10-01", "doseNumber": 1}
            self.emias.user_create(collection, names | given)
        ref = person.ref if collection == "policies" else self.emias.live_refs(collection)[-1]
        self.emias.user_update(collection, ref, flawed(self.emias.doc(collection, ref), flaw))
        self.record_fault(UNTIDY, "emias", collection, ref, None)
        self._record_attendance()

    def _record_attendance(self) -> None:
        if refs := self.emias.live_refs("visits"):
            visit = self.emias.doc("visits", ref := self.visit_rng.choice(refs))
            if following := NEXT_STATUSES.get(visit["status"]):
                self.emias.user_update("visits", ref, visit | {"status": self.visit_rng.choice(following)})

    def _check_invariants(self) -> list[str]:
        self._observe()
        entered, shown = (
            Counter(
                describe(name, system.doc(name, ref))
                for name in self.enabled_collections
                for ref in system.live_refs(name)
            )
            for system, describe in ((self.emias, _as_entered), (self.systems["gosuslugi"], _as_shown))
        )
        return self._unread_changes() + [
            f"out-of-sync: {record} is shown {shown[record]} times instead of {entered[record]}"
            for record in entered | shown
            if shown[record] != entered[record]
        ]


def _as_entered(collection: str, doc: Doc) -> tuple[object, ...]:
    if collection == "results":
        flags = {row.get("interpretation") for row in doc.get("observations", ())}
        return doc["policyNumber"], doc["title"], *(flag in flags for flag in REMARKS)
    if collection == "visits":
        return doc["policyNumber"], doc["doctorFio"], PORTAL_STATUSES[doc["status"]]
    if collection == "vaccinations":
        return doc["policyNumber"], doc["vaccineName"], str(doc.get("doseNumber", "не указана"))
    return (doc["policyNumber"],)


def _as_shown(collection: str, doc: Doc) -> tuple[object, ...]:
    if collection == "results":
        return (
            doc["Номер полиса"],
            doc["Наименование"],
            *(text in doc.get("Заключение", "") for text in REMARKS.values()),
        )
    names = {"visits": ("Врач", STATUS["gosuslugi"]), "vaccinations": ("Вакцина", "Доза")}.get(collection, ())
    return doc["Номер полиса"], *(doc[name] for name in names)
