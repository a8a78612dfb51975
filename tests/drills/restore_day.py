"""An ordinary day between a backup and a disaster, and the records that each citizen must see.

Every event has its own patient, so a difference in a citizen's view names the event that was lost.
"""

import random
from collections import defaultdict

from drills.restorable_clinics import slot
from simulation import documents

NAMES = (
    *("new result", "corrected", "restricted", "deleted", "misfiled", "refiled", "annulled", "vaccinated"),
    *("staff book", "staff move", "staff cancel", "staff delete"),
    *("books", "moves", "cancels", "reentered", "displaced", "bystander"),
    *("new patient", "later patient"),
)
POLICY = {name: f"77{random.Random(name).randrange(10**14):014d}" for name in NAMES}
NAME = {number: name for name, number in POLICY.items()}
KNOWN_PATIENTS = NAMES[:-2]
"""The patients whose cards and links are in every backup."""

AFTER_THE_DAY = {
    "new result": ["result new: first"],
    "corrected": ["result corrected: second"],
    "refiled": ["result refiled: first"],
    "annulled": ["result annulled: annulled"],
    "vaccinated": ["vaccination added"],
    "staff book": ["visit 14 booked"],
    "staff move": ["visit 15 booked"],
    "staff cancel": ["visit 9 cancelled"],
    "staff delete": ["visit 10 cancelled"],
    "books": ["visit 16 booked"],
    "moves": ["visit 17 booked"],
    "cancels": ["visit 12 cancelled"],
    "reentered": ["visit 18 booked"],
    "displaced": ["visit 19 booked"],
    "bystander": ["result untouched: first", "vaccination untouched", "visit 13 booked"],
    "new patient": ["result newcomer: first"],
}
"""The view of every citizen who sees anything."""


class Citizens:
    """The users of the portal."""

    def __init__(self, portal):
        self._portal = portal

    def book(self, name, hour):
        values = {"comment": "Приём", "room": "1", "doctor_name": "Врач"}
        visit = documents.new_document("gosuslugi", "visits", POLICY[name], slot(hour), values)
        self._portal.user_create("visits", visit)

    def _change(self, name, members):
        docs = {ref: self._portal.doc("visits", ref) for ref in self._portal.live_refs("visits")}
        (ref,) = (ref for ref, doc in docs.items() if doc["Номер полиса"] == POLICY[name])
        self._portal.user_update("visits", ref, docs[ref] | members)

    def move(self, name, hour):
        self._change(name, documents.slot_fields(True, slot(hour)))

    def cancel(self, name):
        self._change(name, {"Статус записи": "Отменена"})

    def views(self):
        """Return the records that each citizen sees, in the form of `AFTER_THE_DAY`."""
        views = defaultdict(list)
        for collection in ("results", "vaccinations", "visits"):
            for ref in self._portal.live_refs(collection):
                name, line = describe(collection, self._portal.doc(collection, ref))
                views[name].append(line)
        return {name: sorted(lines) for name, lines in views.items()}


def describe(collection, doc):
    """Return the citizen who sees a record of the portal, and one line about the record."""
    if collection == "results":
        text = "annulled" if doc["Статус"] == "Отменён" else documents.get(doc, "Заключение")
        line = f"result {doc['Наименование']}: {text}"
    elif collection == "vaccinations":
        line = f"vaccination {doc['Вакцина']}"
    else:
        line = f"visit {int(doc['Начало приёма'][-5:-3])} {documents.status_of('gosuslugi', doc)}"
    return NAME[doc["Номер полиса"]], line


def enter_history(clinic):
    """Enter the records that every backup contains."""
    for name in KNOWN_PATIENTS:
        clinic.register(POLICY[name])
    for name in ("corrected", "restricted", "deleted", "annulled"):
        clinic.add_result(POLICY[name], name, "first")
    clinic.add_result(POLICY["misfiled"], "refiled", "first")
    clinic.add_result(POLICY["bystander"], "untouched", "first")
    clinic.vaccinate(POLICY["bystander"], "untouched", 1)
    clinic.vaccinate(POLICY["vaccinated"], "deleted", 1)
    for name, hour in (("staff move", 8), ("staff cancel", 9), ("staff delete", 10), ("bystander", 13)):
        clinic.book(POLICY[name], hour)


def book_in_advance(citizens):
    citizens.book("moves", 11)
    citizens.book("cancels", 12)


def staff_work(clinic):
    """Enter the staff's work of the day. After a restore of the clinic, they enter it again."""
    clinic.register(POLICY["new patient"])
    clinic.add_result(POLICY["new patient"], "newcomer", "first")
    clinic.add_result(POLICY["new result"], "new", "first")
    clinic.correct("corrected", "second")
    clinic.restrict("restricted")
    clinic.delete_result("deleted")
    clinic.refile("refiled", POLICY["refiled"])
    clinic.annul("annulled")
    clinic.vaccinate(POLICY["vaccinated"], "added", 2)
    clinic.delete_vaccination("deleted")
    clinic.book(POLICY["staff book"], 14)
    clinic.move(POLICY["staff move"], 8, 15)
    clinic.cancel(POLICY["staff cancel"], 9)
    clinic.delete_visit(POLICY["staff delete"], 10)


def citizens_work(citizens):
    citizens.book("books", 16)
    citizens.move("moves", 17)
    citizens.cancel("cancels")
    citizens.book("reentered", 18)
    citizens.book("displaced", 19)


def admit_later_patient(clinic):
    """Give another patient the lost IDs of a card, a result and a visit, and a lost booking's hour."""
    patient = POLICY["later patient"]
    clinic.register(patient)
    clinic.add_result(patient, "latecomer", "first")
    clinic.book(patient, 19)
