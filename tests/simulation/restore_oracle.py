"""The invariants of runs with swaps and restores. This module imports nothing from medmost."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from typing import Any

from simulation.log import Log
from simulation.model import Doc, Effect, Kept, Portal
from simulation.papers import BOTH, hour_of, patient_of, status_of

LABEL = {
    "visits": {"gosuslugi": "Врач", "emias": "doctorFio"},
    "results": {"gosuslugi": "Наименование", "emias": "title"},
}
"""The field that identifies a real visit or result. Nobody edits it."""
CONCLUSION = {"gosuslugi": "Заключение", "emias": "conclusion"}


@dataclass
class RestoreLog(Log):
    owners: dict[str, str | None] = field(default_factory=dict)  # label -> patient
    cancelled: set[str] = field(default_factory=set)
    lost: set[str] = field(default_factory=set)  # labels that a restore destroyed beyond medmost's reach
    withdrawing: set[str] = field(default_factory=set)  # patients who have started to withdraw
    copied: set[str] = field(default_factory=set)
    unpaired: set[str] = field(default_factory=set)  # visits whose pair a rollback has destroyed
    unmatchable: set[str] = field(default_factory=set)
    deleted_copies: set[str] = field(default_factory=set)
    revived: set[str] = field(default_factory=set)  # labels with a copy that was deleted before a restore
    _labels_by_pair: dict[str, str] = field(default_factory=dict)

    def effect(self, portal: Portal, effect: Effect, kept: Kept) -> None:
        self.writes += effect.by == "medmost"
        if effect.collection not in LABEL:
            return
        side, collection = effect.side, effect.collection
        doc = effect.after or effect.before or {}
        label, patient = doc[LABEL[collection][side]], patient_of(side, collection, doc)
        where = f"{effect.op} of {collection} {effect.ref} at {side}"
        if effect.by != "medmost":
            self.owners.setdefault(label, patient)
            if collection == "visits" and status_of(side, doc) == "cancelled":
                self.cancelled.add(label)
            return
        self.synced[effect.op if effect.op != "put" else "edit"] += 1
        if self.owners[label] != patient or (effect.before or doc)[LABEL[collection][side]] != label:
            self.problems.append(f"wrong-patient: {where} overwrote another record")
        if not self._consented(patient, effect.asked):
            self.problems.append(f"no-consent: {where} without a link in force")
        if effect.op == "delete":
            self.deleted_copies.add(label)
        if effect.op == "delete" and side == "emias":
            self.problems.append(f"deleted: {where} though nobody deleted it")
        if effect.op == "create" and effect.origin is not None:
            self.copied.add(label)
            pair = effect.origin.split("-")[1]
            if self._labels_by_pair.setdefault(pair, label) != label:
                self.problems.append(f"idempotency: {where} reuses the pair ID of another record")

    def system_restored(self, portals: dict[str, Portal], side: str) -> None:
        """Stop expecting the records and cancellations that neither system has any more."""
        visits, results = _records(portals, "visits"), _records(portals, "results")
        self.revived |= self.deleted_copies
        # Results are never written to EMIAS.
        self.lost |= (
            self.owners.keys() - visits.keys() - {label for label in results if results[label]["emias"]}
        )
        self.cancelled &= {
            label
            for label, copies in visits.items()
            if any(status_of(at, doc) == "cancelled" for at in BOTH for doc in copies[at])
        }

    def database_rolled_back(self, portals: dict[str, Portal], copied_before: set[str]) -> None:
        """Exempt visits that lost their pair while their two records differed. Nothing links them now."""
        visits = _records(portals, "visits")
        self.unpaired |= visits.keys() - copied_before
        for label in self.unpaired & visits.keys():
            if len({_content("visits", side, doc) for side in BOTH for doc in visits[label][side]}) > 1:
                self.unmatchable.add(label)

    def at_rest(self, portals: dict[str, Portal], held: set[str]) -> list[str]:
        """Check that each record exists once in each system and is the same there, unless it is `held`."""
        problems = [problem for portal in portals.values() for problem in portal.wrong]
        found = {collection: _records(portals, collection) for collection in LABEL}
        for label, patient in self.owners.items():
            collection = "visits" if label in found["visits"] else "results"
            copies = found[collection][label]
            if label in self.unmatchable:
                continue
            # A restore can bring back a copy that medmost had replaced. An operator must be asked about it.
            if any(len(copies[side]) > 1 for side in BOTH) and label not in self.revived & held:
                problems.append(f"doubled: {label} exists twice in one system")
            elif label in self.lost | held or patient in self.withdrawing or not self.has_link(patient or ""):
                continue
            else:
                problems += self._compare(collection, label, copies)
        return problems

    def _compare(self, collection: str, label: str, copies: dict[str, list[Doc]]) -> list[str]:
        contents = [_content(collection, side, doc) for side in BOTH for doc in copies[side]]
        if len(contents) == 1 and "rejected" in contents[0]:
            return []
        if len(contents) < len(BOTH):
            return [f"lost: {label} is missing from a system"]
        if contents[0] != contents[1]:
            return [f"not-level: {label} differs: {contents}"]
        if label in self.cancelled and "booked" in contents[0]:
            return [f"lost: the cancellation of {label}"]
        return []


def _records(portals: dict[str, Portal], collection: str) -> dict[str, dict[str, list[Doc]]]:
    """Return the existing records by label and system."""
    found: dict[str, dict[str, list[Doc]]] = defaultdict(lambda: {side: [] for side in BOTH})
    for side, portal in portals.items():
        for ref in portal.live(collection):
            doc = portal.doc(collection, ref)
            found[doc[LABEL[collection][side]]][side].append(doc)
    return found


def _content(collection: str, side: str, doc: Doc) -> tuple[Any, ...]:
    return (
        (hour_of(side, doc)[3], status_of(side, doc)) if collection == "visits" else (doc[CONCLUSION[side]],)
    )
