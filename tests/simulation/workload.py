"""The workload: random actions by the users of both systems, in each system's native format."""

import random
from collections import Counter
from typing import TYPE_CHECKING, Any

from simulation.documents import (
    BOTH,
    CLINIC,
    CLOSED_HOUR,
    DOCTORS,
    NEXT_STATUSES,
    OTHER,
    PERSONAL,
    REASON,
    SOURCE_SYSTEM,
    STATES,
    STATUS,
    TOOK_PLACE,
    TRACKED_FIELDS,
    as_other_patient,
    get,
    natural_key,
    new_document,
    normalize_value,
    patient_of,
    put,
    slot_fields,
    slot_of,
    status_of,
)
from simulation.effect_log import UNMAPPED_FIELD, MassDeletion
from simulation.request_statuses import change_status
from simulation.system_model import SystemModel
from support.stepped.users import snils_of

if TYPE_CHECKING:
    from simulation.runner import Simulation

WEIGHTS = {
    "edit": 100,
    "edit_twice": 8,
    "create_record": 10,
    "advance_status": 8,
    "append_history": 8,
    "remove": 3,
    "rebook_slot": 2,
    "change_both": 3,
    "cancel_result": 1,
    "both_edit": 0,
    "entered_twice": 0,
    "rekey": 0,
    "enter_with_typo": 0,
    "move": 0,
    "enter_invalid_code": 0,
    "touch": 0,
    "set_unmapped_field": 0,
    "delete_against_edit": 0,
    "delete_both": 0,
    "book_taken_slot": 0,
    "enter_unusual_text": 0,
    "unlink": 0,
    "relink": 0,
    "remove_many": 0,
    "new_policy": 0,
    "correct_patient": 0,
    "book_closed_hour": 0,
    "remove_history": 0,
}
FAULT_ACTIONS = {
    "both edit one field": ("both_edit", 12),
    "deleted while edited": ("delete_against_edit", 4),
    "deleted at both": ("delete_both", 2),
    "entered twice": ("entered_twice", 6),
    "key changed": ("rekey", 3),
    "moved": ("move", 5),
    "invalid code": ("enter_invalid_code", 3),
    "saved without a change": ("touch", 8),
    "unmapped field": ("set_unmapped_field", 6),
    "slot taken": ("book_taken_slot", 6),
    "unusual text": ("enter_unusual_text", 6),
    "unlinked": ("unlink", 1),
    "relinked": ("relink", 2),
    "mass deletion": ("remove_many", 0.5),
    "typo corrected": ("enter_with_typo", 4),
    "new policy": ("new_policy", 4),
    "patient corrected": ("correct_patient", 6),
    "schedule shortened": ("book_closed_hour", 4),
    "history removed": ("remove_history", 2),
    "status changed": ("append_history", 30),
    "changed at both": ("change_both", 12),
}
REQUIRED_COLLECTION = {
    "advance_status": "visits",
    "move": "visits",
    "book_taken_slot": "visits",
    "rekey": "visits",
    "book_closed_hour": "visits",
    "remove_history": "visits",
    "rebook_slot": "visits",
    "change_both": "visits",
    "cancel_result": "results",
    "enter_with_typo": "visits",
    "append_history": "requests",
}
"""The collection that each action requires. A busy run skips the action if that collection is disabled."""
RECENT_COUNT = 4
"""The number of most recent records that users edit more often than the rest."""
REMOVABLE = ("visits", "results", "vaccinations", "organizations")
UNUSUAL_TEXTS = (
    "ё и е",
    "тире\u2011неразрывное",
    "  края  ",
    "ПРОПИСНЫЕ",
    "кавычки «ёлочки» \"и\" 'апостроф'",
    "й\u0306",
    "😀",
    "a\u00a0b",
)


class Users:
    """All users of both systems. Each call of `perform_action` chooses an action by its weight."""

    def __init__(self, simulation: Simulation, rng: random.Random) -> None:
        self.simulation = simulation
        self.rng = rng
        self.log = simulation.log
        weights = dict(WEIGHTS)
        for name, (action, weight) in FAULT_ACTIONS.items():
            if name in simulation.faults.rates:
                weights[action] = weight * simulation.faults.rates[name]
        if simulation.plan.reopens and "visits" in simulation.collections:
            weights["reopen"] = 6
        if not set(PERSONAL) & set(simulation.collections):
            weights |= {"unlink": 0, "relink": 0}
        if simulation.plan.busy:
            weights |= {
                action: 0
                for action, collection in REQUIRED_COLLECTION.items()
                if collection not in simulation.collections
            }
        self.fault_of = {action: name for name, (action, _) in FAULT_ACTIONS.items()}
        self.action_names = list(weights)
        self.weights = list(weights.values())
        self.slot_count = 0
        self.numbers = 0
        self.vaccination_counts: Counter[str] = Counter()
        self.invalid_records: list[tuple[SystemModel, str, str, str, Any]] = []
        # Visit with a wrong time -> (system, correct slot).
        self.typos: dict[str, tuple[SystemModel, Any]] = {}

    def perform_action(self) -> None:
        action = self.rng.choices(self.action_names, self.weights)[0]
        getattr(self, action)()
        self.log.actions[action] += 1

    def _record_fault(self, action: str, system: SystemModel, collection: str, ref: str) -> None:
        self.simulation.record_fault(self.fault_of[action], system.side, collection, ref, None)

    # ------------------------------------------------------------ selecting records
    def pick(
        self, sides: tuple[str, ...] = BOTH, among: tuple[str, ...] | None = None
    ) -> tuple[SystemModel, str, str] | None:
        """Return a random record that users can still edit, or None."""
        for _ in range(6):
            system = self.simulation.systems[self.rng.choice(sides)]
            collection = self.rng.choice(
                [c for c in self.simulation.collections if among is None or c in among] or [""]
            )
            if not collection or not (live := system.live_refs(collection)):
                continue
            ref = self.rng.choice(live[-RECENT_COUNT:] if self.rng.random() < 0.3 else live)
            if (system.side, collection, ref) in self.simulation.untouched_records:
                continue
            doc = system.doc(collection, ref)
            if "movedTo" not in doc and not (
                collection == "visits" and status_of(system.side, doc) not in NEXT_STATUSES
            ):
                return system, collection, ref
        return None

    def counterpart(self, system: SystemModel, collection: str, ref: str) -> tuple[SystemModel, str] | None:
        """Return the record with the same natural key in the other system, or None."""
        other = self.simulation.systems[OTHER[system.side]]
        wanted = natural_key(system.side, collection, system.doc(collection, ref))
        for candidate in other.live_refs(collection):
            if (
                wanted is not None
                and natural_key(other.side, collection, other.doc(collection, candidate)) == wanted
            ):
                return other, candidate
        return None

    # ------------------------------------------------------------ creating records
    def create_record(self) -> None:
        collection = self.rng.choice(
            [c for c in self.simulation.collections if c != "policies"] or ["policies"]
        )
        patient = self.rng.choice(self.simulation.patients)
        self.create(collection, patient)

    def create(self, collection: str, patient: str, side: str | None = None, key: Any = None) -> str | None:
        """Create a record and return its ID, or None if the system would reject it."""
        side = (
            side
            or SOURCE_SYSTEM.get(collection)
            or ("gosuslugi" if collection == "requests" else self.rng.choice(BOTH))
        )
        system = self.simulation.systems[side]
        patient = self.log.current_number(patient) or patient
        if collection in PERSONAL and not system._has_policy(patient):  # type: ignore[attr-defined]  # defined by both subclasses
            return None
        return self._create_document(system, collection, patient, key or self.new_key(collection, patient))

    def new_key(self, collection: str, patient: str = "") -> Any:
        """Return a new natural key.

        Keys overlap partly: doctors share times, and vaccinations share dates.
        """
        self.numbers += 1
        if collection == "visits":
            self.slot_count += 1
            at = self.slot_count // 2
            return 1 + at // 40 % 28, 8 + at % 10, at // 10 % 4 * 12, DOCTORS[self.slot_count % 2]
        self.vaccination_counts[patient] += collection == "vaccinations"
        return {
            "policies": None,
            "organizations": f"{CLINIC}.0.{self.numbers}",
            "results": f"d-{self.numbers}",
            "vaccinations": (_date(self.vaccination_counts[patient]), 1),
            "requests": (2_000_000_000 + self.numbers, 7000 + self.numbers),
        }[collection]

    def _create_document(
        self, system: SystemModel, collection: str, patient: str, key: Any, surname: str | None = None
    ) -> str | None:
        side = system.side
        values = {}
        tokens = {}
        surname = surname or (self._surname(system, patient) if collection == "policies" else None)
        for tracked in TRACKED_FIELDS[collection]:
            if surname is not None and tracked.name == "last_name":
                values[tracked.name] = surname
                continue
            formatted, token = self.log.new_value(
                tracked, "gosuslugi", collection, patient if collection != "organizations" else None
            )
            values[tracked.name] = token if tracked.value_type == "phone" else formatted
            tokens[tracked.name] = token
            self.log.tokens[token].side = side
        doc = new_document(side, collection, patient, key, values)
        if system.find_duplicate(collection, doc) is not None or (
            collection == "visits" and side == "emias" and system.is_slot_taken(doc)
        ):  # type: ignore[attr-defined]  # defined by Emias
            return None
        ref = system.user_create(collection, doc)
        for token in tokens.values():
            self.log.record_entry(token, self.simulation.loop.now, ref, None)
        return ref

    def new_policy(self) -> None:
        """Issue a new policy to a patient, and possibly close the old one.

        Later records use the new number.
        """
        emias = self.simulation.systems["emias"]
        patient = self.rng.choice(self.simulation.patients)
        refs = [
            ref
            for ref in emias.live_refs("policies")
            if patient_of("emias", "policies", emias.doc("policies", ref)) == patient
        ]
        if (
            len(refs) != 1
            or patient in self.log.renamed
            or self.simulation.faults.rates.get("shared policy number")
        ):
            return
        old = emias.doc("policies", refs[0])
        number = f"{patient[:10]}2{patient[11:]}"
        snils = snils_of(patient)
        self.log.identifiers |= {number, snils}
        self.log.renamed[patient] = number
        # A different last name requires an operator's review.
        surname = str(old["lastName"]) if self.rng.random() < 0.7 else None
        created_ref = self._create_document(emias, "policies", number, None, surname=surname)
        assert created_ref is not None
        emias.user_update("policies", created_ref, {**emias.doc("policies", created_ref), "snils": snils})
        status = self.rng.choice(("ACTIVE", "CLOSED"))
        emias.user_update("policies", refs[0], {**old, "snils": snils, "status": status})
        self._record_fault("new_policy", emias, "policies", created_ref)

    def _surname(self, system: SystemModel, patient: str) -> str | None:
        """Return the patient's last name in the other system, or None in one case out of five."""
        other = self.simulation.systems[OTHER[system.side]]
        docs = [other.doc("policies", ref) for ref in other.live_refs("policies")]
        tracked = next(candidate for candidate in TRACKED_FIELDS["policies"] if candidate.name == "last_name")
        known = [
            get(doc, tracked.at(other.side))
            for doc in docs
            if patient_of(other.side, "policies", doc) == patient
        ]
        return str(known[0]) if known and known[0] and self.rng.random() < 0.8 else None

    def copy_policy(self, system: SystemModel, ref: str) -> None:
        """Create an identical policy in the other system."""
        doc = system.doc("policies", ref)
        other = self.simulation.systems[OTHER[system.side]]
        values = {
            tracked.name: normalize_value(tracked.value_type, get(doc, tracked.at(system.side))) or ""
            for tracked in TRACKED_FIELDS["policies"]
        }
        patient = patient_of(system.side, "policies", doc) or ""
        other.user_create("policies", new_document(other.side, "policies", patient, None, values))

    def create_patient_with_same_number(self, system: SystemModel, patient: str) -> None:
        """Register another patient under this number.

        Their data must never be mixed (rule: patient-stays).
        """
        self.log.shared_numbers.add(patient)
        values = {}
        tokens = []
        for tracked in TRACKED_FIELDS["policies"]:
            formatted, token = self.log.new_value(tracked, "gosuslugi", "policies", f"another {patient}")
            values[tracked.name] = token if tracked.value_type == "phone" else formatted
            tokens.append(token)
            self.log.tokens[token].side = system.side
        doc = as_other_patient(system.side, new_document(system.side, "policies", patient, None, values))
        ref = system.user_create("policies", doc)
        for token in tokens:
            self.log.record_entry(token, self.simulation.loop.now, ref, None)

    def entered_twice(self) -> None:
        """Enter a record in the other system too, before medmost has synchronized it."""
        target = self.pick(among=("policies", "visits", "vaccinations"))
        if target is None or target[1] == "vaccinations":
            return
        if self.counterpart(*target) is not None:
            system, collection, ref = target
            patient = patient_of(system.side, collection, system.doc(collection, ref)) or ""
            booked = self.create("visits", patient, system.side) if collection == "visits" else None
            if booked is None:
                return
            target = (system, "visits", booked)
        system, collection, ref = target
        doc = system.doc(collection, ref)
        other = self.simulation.systems[OTHER[system.side]]
        patient = patient_of(system.side, collection, doc) or ""
        key = _slot_key(natural_key(system.side, collection, doc)) if collection == "visits" else None
        if collection == "visits" and (key is None or key[1] == CLOSED_HOUR):
            return
        if self.create(collection, patient, other.side, key) is not None:
            self._record_fault("entered_twice", system, collection, ref)

    def book_taken_slot(self) -> None:
        """Book a slot in Gosuslugi that another patient already has in EMIAS."""
        target = self.pick(sides=("emias",), among=("visits",))
        if target is None:
            return
        system, collection, ref = target
        key = _slot_key(natural_key("emias", collection, system.doc(collection, ref)))
        others = [
            candidate
            for candidate in self.simulation.patients
            if candidate != patient_of("emias", collection, system.doc(collection, ref))
        ]
        if (
            key is not None
            and others
            and self.create("visits", self.rng.choice(others), "gosuslugi", key) is not None
        ):
            self._record_fault("book_taken_slot", system, collection, ref)

    def book_closed_hour(self) -> None:
        """Book or move a visit in Gosuslugi to a time that EMIAS rejects."""
        target = self.pick(sides=("gosuslugi",), among=("visits",))
        if target is None or not self._is_editable(*target):
            return
        system, collection, ref = target
        self.numbers += 1
        key = (1 + self.numbers % 28, CLOSED_HOUR, self.numbers // 28 % 48, DOCTORS[0])
        if self.rng.random() < 0.5:
            self.create(collection, self.rng.choice(self.simulation.patients), system.side, key)
        else:
            system.user_update(collection, ref, system.doc(collection, ref) | slot_fields(True, key))
        self._record_fault("book_closed_hour", *target)

    def rebook_slot(self) -> None:
        """Cancel a visit and book its slot again for a random patient."""
        target = self.pick(among=("visits",))
        if (
            target is None
            or "cancelled" not in NEXT_STATUSES[status_of(target[0].side, target[0].doc(*target[1:]))]
        ):
            return
        system, collection, ref = target
        key = _slot_key(natural_key(system.side, collection, system.doc(collection, ref)))
        patient = self.rng.choice(self.simulation.patients)
        self.set_status(system, collection, ref, "cancelled")
        self.create("visits", patient, system.side, key)

    def change_both(self) -> None:
        """Move, cancel or remove a booking at the portal while the clinic changes the same visit."""
        target = self.pick(sides=("gosuslugi",), among=("visits",))
        counterpart = self.counterpart(*target) if target else None
        if target is None or counterpart is None:
            return
        (portal, collection, ref) = target
        (emias, source) = counterpart
        if not (self._is_editable(*target) and self._is_editable(emias, collection, source)):
            return
        for system, record, changes in (
            (portal, ref, ("move", "move", "cancelled", "delete")),
            (emias, source, ("move", "room", "fulfilled", "noshow", "cancelled", "delete")),
        ):
            match change := self.rng.choice(changes):
                case "move":
                    slot = slot_fields(system is portal, self.new_key("visits"))
                    system.user_update(collection, record, system.doc(collection, record) | slot)
                case "room":
                    self.update_field(system, collection, record, "room")
                case "delete":
                    system.user_delete(collection, record)
                case _:
                    self.set_status(system, collection, record, change)

    def cancel_result(self) -> None:
        if target := self.pick(sides=("emias",), among=("results",)):
            emias, collection, ref = target
            emias.user_update(collection, ref, emias.doc(collection, ref) | {"status": "CANCELLED"})

    def enter_with_typo(self) -> None:
        """Enter a visit in both systems, once with a wrong time, and schedule the correction."""
        patient = self.rng.choice(self.simulation.patients)
        (first_side, second_side) = self.rng.sample(BOTH, 2)
        correct = self.new_key("visits")
        wrong = self.new_key("visits")
        if self.create("visits", patient, first_side, correct) is None:
            return
        ref = self.create("visits", patient, second_side, (*wrong[:3], correct[3]))
        if ref is not None:
            self._record_fault("enter_with_typo", self.simulation.systems[second_side], "visits", ref)
            self.typos[ref] = (self.simulation.systems[second_side], correct)
            self.simulation.loop.schedule(
                self.rng.choice((1.0, 10.0, 60.0)) * self.rng.random(), self.correct_typo, ref
            )

    def correct_typo(self, ref: str) -> None:
        if ref not in self.typos:  # already corrected when the faults stopped
            return
        system, key = self.typos.pop(ref)
        if not self._is_editable(system, "visits", ref):
            return
        updated = {**system.doc("visits", ref), **slot_fields(system.side == "gosuslugi", key)}
        if not (system.rules.unique and system.find_duplicate("visits", updated, excluding=ref)):
            system.user_update("visits", ref, updated)

    # ------------------------------------------------------------ updating records
    def edit(self) -> None:
        target = self.pick()
        if (
            target is not None
            and self.simulation.plan.busy
            and SOURCE_SYSTEM.get(target[1]) == OTHER[target[0].side]
        ):
            target = self.pick()  # edits of the read-only side are just reverted, so make them rare
        if target is not None:
            self.update_field(*target)

    def update_field(
        self, system: SystemModel, collection: str, ref: str, name: str | None = None, suffix: str = ""
    ) -> None:
        """Enter a new token in one tracked field."""
        side = system.side
        doc = system.doc(collection, ref)
        tracked = next(
            (candidate for candidate in TRACKED_FIELDS[collection] if candidate.name == name), None
        ) or self.rng.choice(TRACKED_FIELDS[collection])
        if collection == "requests" and side == "emias":
            return
        formatted, token = self.log.new_value(tracked, side, collection, patient_of(side, collection, doc))
        if suffix and tracked.value_type == "text":
            entry = self.log.tokens.pop(token)
            formatted = f"{formatted} {suffix}"
            token = normalize_value(tracked.value_type, formatted) or ""
            self.log.tokens[token] = entry
        replaces = normalize_value(tracked.value_type, get(doc, tracked.at(side)))
        self.log.record_entry(token, self.simulation.loop.now, ref, replaces)
        system.user_update(collection, ref, put(doc, tracked.at(side), formatted))

    def edit_twice(self) -> None:
        """Edit a field twice in quick succession, so that the first value may be in flight."""
        target = self.pick()
        if target is None:
            return
        name = self.rng.choice(TRACKED_FIELDS[target[1]]).name
        self.update_field(*target, name)
        self.simulation.loop.schedule(self.rng.random() * 0.5, self._edit_again, *target, name)

    def _edit_again(self, system: SystemModel, collection: str, ref: str, name: str) -> None:
        if self._is_editable(system, collection, ref):
            self.update_field(system, collection, ref, name)

    def _is_editable(self, system: SystemModel, collection: str, ref: str) -> bool:
        """Return whether the record exists and users can still edit it."""
        doc = system.records_in(collection)[ref].doc
        finished = doc is not None and collection == "visits" and status_of(system.side, doc) != "booked"
        return doc is not None and "movedTo" not in doc and not finished

    def edit_after_create(self, system: SystemModel, collection: str, ref: str) -> None:
        """Edit a record that medmost has just created, possibly before medmost receives the response."""
        if not self._is_editable(system, collection, ref):
            return
        self.simulation.record_fault("edited after create", system.side, collection, ref, None)
        if collection != "visits" or self.rng.random() < 0.4:
            self.update_field(system, collection, ref)
        else:
            updated = slot_fields(system.side == "gosuslugi", self.new_key("visits"))
            system.user_update(collection, ref, {**system.doc(collection, ref), **updated})

    def both_edit(self) -> None:
        """Edit the same field in both systems before either change is synchronized."""
        target = self.pick()
        counterpart = self.counterpart(*target) if target else None
        if target is None or counterpart is None:
            return
        if target[1] == "requests":
            self.add_row(*target)
            self.add_row(counterpart[0], "requests", counterpart[1])
            self._record_fault("both_edit", *target)
            return
        name = self.rng.choice(TRACKED_FIELDS[target[1]]).name
        self.update_field(*target, name)
        self.update_field(counterpart[0], target[1], counterpart[1], name)
        self._record_fault("both_edit", *target)

    def enter_unusual_text(self) -> None:
        target = self.pick(among=("visits", "results", "organizations"))
        if target is not None:
            self.update_field(
                *target,
                {"visits": "comment", "results": "conclusion", "organizations": "hours"}[target[1]],
                self.rng.choice(UNUSUAL_TEXTS[:2] + UNUSUAL_TEXTS[4:]),
            )
            self._record_fault("enter_unusual_text", *target)

    def touch(self) -> None:
        """Save a record unchanged, which creates a new version."""
        target = self.pick()
        if target is not None:
            target[0].user_update(target[1], target[2], dict(target[0].doc(target[1], target[2])))
            self._record_fault("touch", *target)

    def set_unmapped_field(self) -> None:
        """Set a field that no mapping defines."""
        target = self.pick(among=("policies", "organizations", "visits", "results"))
        if target is not None:
            system, collection, ref = target
            system.user_update(
                collection, ref, {**system.doc(collection, ref), UNMAPPED_FIELD: f"п{self.numbers}"}
            )
            self._record_fault("set_unmapped_field", *target)

    def advance_status(self) -> None:
        """Advance the status of a visit. A cancellation also sets a reason."""
        target = self.pick(among=("visits",))
        if target is None:
            return
        system, collection, ref = target
        side = system.side
        doc = system.doc(collection, ref)
        next_statuses = [state for state in NEXT_STATUSES[status_of(side, doc)] if state != "rejected"]
        self.set_status(system, collection, ref, self.rng.choice(next_statuses))

    def reopen(self) -> None:
        """Take back a cancellation or an attendance in EMIAS, unless the slot has been booked again."""
        clinic = self.simulation.systems["emias"]
        docs = {ref: clinic.doc("visits", ref) for ref in clinic.live_refs("visits")}
        finished = [ref for ref, doc in docs.items() if doc["status"] != "BOOKED" and "movedTo" not in doc]
        if not finished:
            return
        ref = self.rng.choice(finished)
        own = {("emias", "visits", ref), *self.log.history.related(("emias", "visits", ref))}
        other_slots = {
            slot_of(side, system.doc("visits", other))[1:]
            for side, system in self.simulation.systems.items()
            for other in system.live_refs("visits")
            if (side, "visits", other) not in own
        }
        if slot_of("emias", docs[ref])[1:] in other_slots:
            return
        copies = {("gosuslugi", "visits", copy) for side, copy in self.log.statuses if side == "gosuslugi"}
        # A copy that was canceled before it followed the clinic's moves has never had the visit's slot.
        own |= {copy for copy in copies if ("emias", "visits", ref) in self.log.history.related(copy)}
        for side, _, related_ref in own:  # these statuses no longer have to be reached
            self.log.statuses.pop((side, related_ref), None)
        doc = {name: value for name, value in docs[ref].items() if name != REASON["emias"]}
        clinic.user_update("visits", ref, doc | {"status": "BOOKED"})
        self.log.actions["reopened"] += 1

    def set_status(self, system: SystemModel, collection: str, ref: str, wanted: str) -> None:
        side = system.side
        doc = system.doc(collection, ref)
        doc = {**doc, STATUS[side]: STATES[wanted][side == "emias"]}
        if wanted == "cancelled":
            doc[REASON[side]] = f"причина {self.log.count}"
        self.log.statuses[side, ref].append((self.simulation.loop.now, wanted))
        system.user_update(collection, ref, doc)

    def append_history(self) -> None:
        """Change the status of a request. Sometimes, a decision and a cancellation cross."""
        target = self.pick(among=("requests",))
        if target is None:
            return
        counterpart = self.counterpart(*target) if self.log.count % 5 == 0 else None
        self.add_row(*target, ends=counterpart is not None)
        if counterpart is not None:
            self.log.actions["status crossed"] += self.add_row(
                counterpart[0], "requests", counterpart[1], ends=True
            )

    def add_row(self, system: SystemModel, collection: str, ref: str, *, ends: bool = False) -> bool:
        """Change a request's history, and return whether that was possible."""
        self.log.count += 1
        doc = system.doc(collection, ref)
        change = change_status(system.side, doc, self.log.count, system.now(), ends=ends)
        if change is not None:
            self.log.actions[f"status {change[0]}"] += 1
            system.user_update(collection, ref, change[1])
        return change is not None

    def rekey(self) -> None:
        """Change the time of a visit within its existing record."""
        target = self.pick(among=("policies", "visits"))
        if target is None:
            return
        system, collection, ref = target
        side = system.side
        doc = system.doc(collection, ref)
        if collection == "policies":
            return  # policy number changes are covered by identities.py
        updated = {**doc, **slot_fields(side == "gosuslugi", self.new_key("visits"))}
        if (
            system.find_duplicate(collection, updated, excluding=ref) is None
            and self.counterpart(*target) is not None
        ):
            system.user_update(collection, ref, updated)
            self._record_fault("rekey", *target)

    def move(self) -> None:
        """Reschedule a visit in EMIAS, which creates a new record and cancels the old one."""
        target = self.pick(sides=("emias",), among=("visits",))
        if target is None:
            return
        system, collection, ref = target
        old = system.doc(collection, ref)
        if old["status"] != "BOOKED":
            return
        if (counterpart := self.counterpart(*target)) is not None:
            self.log.moved[counterpart[1]] = ref
        updated = {**old, **slot_fields(False, self.new_key("visits")), "movedFrom": ref}
        created_ref = system.user_create(collection, updated)
        self.log.predecessors[created_ref] = ref
        system.user_update(collection, ref, {**old, "status": "CANCELLED", "movedTo": created_ref})
        self.log.keys["emias", collection, created_ref] |= self.log.keys["emias", collection, ref]
        self._record_fault("move", *target)

    def correct_patient(self) -> None:
        """Reassign a record that a clinic filed under the wrong patient."""
        target = self.pick(sides=("emias",), among=("visits", "results", "vaccinations"))
        if target is None:
            return
        system, collection, ref = target
        doc = system.doc(collection, ref)
        correct = self.rng.choice(self.simulation.patients)
        updated = {**doc, "policyNumber": correct}
        known = system._has_policy(correct)  # type: ignore[attr-defined]  # defined by Emias
        if (
            correct == doc["policyNumber"]
            or not known
            or system.find_duplicate(collection, updated, excluding=ref) is not None
        ):
            return
        self.log.record_correction(system.side, collection, ref, doc, correct)
        system.user_update(collection, ref, updated)
        self._record_fault("correct_patient", *target)

    def enter_invalid_code(self) -> None:
        """Enter a code that no dictionary contains, and schedule the correction."""
        target = self.pick(among=("policies", "visits"))
        if target is None or len(self.invalid_records) > 3:
            return
        system, collection, ref = target
        name = {
            ("policies", "emias"): "sex",
            ("policies", "gosuslugi"): "Пол",
            ("visits", "emias"): "source",
            ("visits", "gosuslugi"): "Кем записан",
        }[collection, system.side]
        doc = system.doc(collection, ref)
        if doc.get(name) == "?":
            return
        self.invalid_records.append((system, collection, ref, name, doc.get(name)))
        system.user_update(collection, ref, {**doc, name: "?"})
        self._record_fault("enter_invalid_code", *target)
        self.simulation.loop.schedule(self.rng.random() * 120, self.fix_invalid_record)

    def fix_invalid_record(self) -> None:
        if self.invalid_records:
            system, collection, ref, name, correct = self.invalid_records.pop(0)
            stored = system.records_in(collection)[ref]
            if stored.doc is not None and stored.doc.get(name) == "?":
                system.user_update(collection, ref, {**stored.doc, name: correct})

    # ------------------------------------------------------------ deleting records
    def remove(self) -> None:
        target = self.pick(among=REMOVABLE)
        if target is not None:
            target[0].user_delete(target[1], target[2])

    def remove_history(self) -> None:
        """Delete the portal's copy of a visit that has taken place."""
        portal = self.simulation.systems["gosuslugi"]
        refs = [
            ref
            for ref in portal.live_refs("visits")
            if status_of(portal.side, portal.doc("visits", ref)) in TOOK_PLACE
        ]
        if refs:
            portal.user_delete("visits", ref := self.rng.choice(refs))
            self._record_fault("remove_history", portal, "visits", ref)

    def remove_many(self) -> None:
        """Delete most records of a collection in one operation (rule: stops-count-others)."""
        collection = self.rng.choice([c for c in self.simulation.collections if c in REMOVABLE] or [""])
        side = SOURCE_SYSTEM.get(collection) or self.rng.choice(BOTH)
        system = self.simulation.systems[side]
        other = self.simulation.systems[OTHER[side]]
        keys = {
            natural_key(side, collection, system.doc(collection, ref)): ref
            for ref in system.live_refs(collection)
        }
        other_keys = {
            natural_key(other.side, collection, other.doc(collection, ref))
            for ref in other.live_refs(collection)
        }
        both = [key for key in keys if key is not None and key in other_keys]
        allowed = max(20, len(system.records_in(collection)) // 10)
        if len(both) < 2 * allowed + 5:
            return
        self.log.mass_deletions.append(MassDeletion(side, collection, set(both), allowed))
        self._record_fault("remove_many", system, collection, "")
        for key in both:
            system.user_delete(collection, keys[key])

    def delete_against_edit(self) -> None:
        target = self.pick(among=REMOVABLE)
        counterpart = self.counterpart(*target) if target else None
        if target is None or counterpart is None:
            return
        self._record_fault("delete_against_edit", *target)
        self.update_field(counterpart[0], target[1], counterpart[1])
        target[0].user_delete(target[1], target[2])

    def delete_both(self) -> None:
        target = self.pick(among=REMOVABLE)
        counterpart = self.counterpart(*target) if target else None
        if target is None or counterpart is None:
            return
        self._record_fault("delete_both", *target)
        target[0].user_delete(target[1], target[2])
        counterpart[0].user_delete(target[1], counterpart[1])

    # ------------------------------------------------------------ links
    def unlink(self) -> None:
        patient = self.rng.choice(self.simulation.patients)
        if self.simulation.process is not None and self.simulation.process.ready:
            self.simulation.record_fault("unlinked", "emias", "policies", "", None)
            self.simulation.process.unlink(patient)

    def relink(self) -> None:
        patient = self.rng.choice(self.simulation.patients)
        if self.simulation.process is not None and self.simulation.process.ready:
            self.simulation.record_fault("relinked", "emias", "policies", "", None)
            self.simulation.process.link(patient)


def _slot_key(key: Any) -> Any:
    """Convert the natural key of a visit to (day, hour, minute, doctor), so that its slot can be booked
    again.
    """
    if key is None:
        return None
    _, _, doctor, starts = key
    return int(starts[8:10]), int(starts[11:13]), int(starts[14:16]), doctor


def _date(number: int) -> str:
    """Return a unique date for this number."""
    return f"20{10 + number // 300 % 30}-{1 + number // 25 % 12:02d}-{1 + number % 25:02d}"
