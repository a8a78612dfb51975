"""Changes to the visits of erased patients, and their invariants (rule: erasure-keeps-protections).

This module imports nothing from medmost.
"""

import random
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from simulation.documents import ENDED, Doc, patient_of, slot_fields, slot_of, status_of

if TYPE_CHECKING:
    from simulation.runner import Simulation

CHANGES = ("none", "cancel", "delete", "move", "clinic cancels", "clinic deletes", "clinic moves")


class ErasedVisits:
    """The visits of these patients. Those change that both systems have booked, and that no hold affects."""

    def __init__(self, simulation: Simulation, patients: set[Any], pairs: list[Any]) -> None:
        self.users = simulation.users
        self.log = simulation.log
        self.portal, self.clinic = simulation.systems["gosuslugi"], simulation.systems["emias"]
        self.patients = patients
        self.rng = random.Random(f"erased {simulation.seed}")
        bookings, visits = self._booked("gosuslugi"), self._booked("emias")
        self.changes = {
            (booking, visit): self.rng.choice(CHANGES)
            for _, _, state, _, booking, _, _, visit, _, _ in sorted(pairs)
            if state in ("level", "no_consent") and booking in bookings and visit in visits
        }

    def _booked(self, side: str) -> dict[str, Doc]:
        system = self.portal if side == "gosuslugi" else self.clinic
        return {
            ref: doc
            for ref in system.live_refs("visits")
            if status_of(side, doc := system.doc("visits", ref)) == "booked"
            if self.log.current_number(patient_of(side, "visits", doc)) in self.patients
        }

    def play(self) -> None:
        """Change each visit in one system, and let each patient book another at the portal."""
        for (booking, visit), change in self.changes.items():
            system, ref = (self.clinic, visit) if change.startswith("clinic") else (self.portal, booking)
            if "cancel" in change:
                self.users.set_status(system, "visits", ref, "cancelled")
            elif "delete" in change:
                system.user_delete("visits", ref)
            elif "move" in change:
                slot = slot_fields(system is self.portal, self._unused_time())
                system.user_update("visits", ref, system.doc("visits", ref) | slot)
        for patient in sorted(self.patients):
            self.users.create("visits", patient, "gosuslugi", self._unused_time())

    def _unused_time(self) -> Any:
        self.users.new_key("visits")  # two consecutive keys can share their time
        return self.users.new_key("visits")

    def violations(self) -> Iterator[str]:
        bookings, visits = self._booked("gosuslugi"), self._booked("emias")
        expected = {
            slot_of("emias", doc)[1:]
            for ref in self.clinic.live_refs("visits")
            if status_of("emias", doc := self.clinic.doc("visits", ref)) not in ENDED
            if self.log.current_number(patient_of("emias", "visits", doc)) in self.patients
        }
        for ref, doc in bookings.items():
            if slot_of("gosuslugi", doc)[1:] not in expected:
                yield f"not-booked: visits {ref} of an erased patient is booked only at gosuslugi"
        for (booking, visit), change in self.changes.items():
            if change in ("cancel", "delete") and visit in visits:
                yield f"lost: the cancellation of an erased patient's visits {booking}"
            if change in ("none", "move") and visit not in visits:
                yield f"not-asked: visits {visit} of an erased patient has ended at emias"
            if change == "none" and booking not in bookings:
                yield f"not-shown: visits {booking} of an erased patient has ended at gosuslugi"
