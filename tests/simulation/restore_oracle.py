"""The invariants of runs with swaps and restores. This module imports nothing from medmost."""

from collections import defaultdict
from dataclasses import dataclass, field
from typing import Any

from simulation.documents import BOTH, patient_of, slot_of, status_of
from simulation.effect_log import EffectLog
from simulation.labelled_outcome import LABEL, check_copies, content_of, not_shown, records_by_label
from simulation.system_model import Doc, Effect, StoredRecord, SystemModel


@dataclass
class RestoreLog(EffectLog):
    owners: dict[str, str | None] = field(default_factory=dict)  # label -> patient
    cancelled: set[str] = field(default_factory=set)
    lost: set[str] = field(default_factory=set)  # labels that a restore destroyed beyond medmost's reach
    mistakes: set[str] = field(default_factory=set)  # labels that a user has deleted
    withdrawing: set[str] = field(default_factory=set)  # patients who have started to withdraw
    copied: set[str] = field(default_factory=set)
    unpaired: set[str] = field(default_factory=set)  # visits whose pair a rollback has destroyed
    unmatchable: set[str] = field(default_factory=set)
    deleted_copies: set[str] = field(default_factory=set)
    revived: set[str] = field(default_factory=set)  # labels with a copy that was deleted before a restore
    lookalikes: set[str] = field(default_factory=set)  # visits of one patient that cannot be told apart
    under_tombstone: set[str] = field(default_factory=set)  # lost bookings whose ID got another's tombstone
    # Label -> the content of a result's last correction, if a restore has undone it.
    lost_corrections: dict[str, tuple[Any, ...]] = field(default_factory=dict)
    _last_entered: dict[str, tuple[Any, ...]] = field(default_factory=dict)  # label -> a result's content
    _labels_by_pair: dict[str, str] = field(default_factory=dict)
    _labels_by_id: dict[tuple[str, str], set[str]] = field(default_factory=lambda: defaultdict(set))
    _labels_by_key: dict[Any, set[str]] = field(default_factory=lambda: defaultdict(set))

    def record_effect(self, system: SystemModel, effect: Effect, stored: StoredRecord) -> None:
        self.writes += effect.by == "medmost"
        self.history.record(effect)
        if effect.collection not in LABEL:
            return
        side = effect.side
        collection = effect.collection
        doc = effect.after or effect.before or {}
        label = doc[LABEL[collection][side]]
        patient = patient_of(side, collection, doc)
        where = f"{effect.op} of {collection} {effect.ref} at {side}"
        self.owners.setdefault(label, patient)
        self._track_reused_id(effect, label)
        if collection == "visits":
            self._labels_by_key[slot_of(side, doc)].add(label)
            self._exempt_shared_keys()
        if effect.by != "medmost":
            if effect.op == "delete":
                self.mistakes.add(label)
            if collection == "visits" and status_of(side, doc) == "cancelled":
                self.cancelled.add(label)
            if (side, collection) == ("emias", "results"):
                self._last_entered[label] = content_of(collection, side, doc)
                self.lost_corrections.pop(label, None)
            return
        self.synced[effect.op if effect.op != "put" else "edit"] += 1
        previous = effect.before or doc
        labels = {label, previous[LABEL[collection][side]]}
        patients = {patient, self.owners[label], patient_of(side, collection, previous)}
        if len(patients) > 1 or (len(labels) > 1 and not labels <= self.lookalikes):
            self.problems.append(f"wrong-patient: {where} overwrote another record")
        if not self._consented(patient, effect.requested_at) and not self.history.is_retraction(effect):
            self.problems.append(f"no-consent: {where} without an active link")
        if effect.op == "delete":
            self.deleted_copies.add(label)
        if effect.op == "delete" and side == "emias" and label not in self.mistakes | self.lookalikes:
            self.problems.append(f"deleted: {where} although no user deleted it")
        if effect.op == "create" and effect.origin is not None:
            self.copied.add(label)
            pair = effect.origin.split("-")[1]
            if self._labels_by_pair.setdefault(pair, label) != label:
                self.problems.append(f"idempotency: {where} reuses the pair ID of another record")

    def _track_reused_id(self, effect: Effect, label: str) -> None:
        """Exempt a visit that a user edited under the ID of the same patient's lost visit.

        Once it has left its first version, nothing distinguishes it from a moved visit.
        """
        labels = self._labels_by_id[effect.side, effect.ref]
        labels.add(label)
        same_patient = {other for other in labels if self.owners[other] == self.owners[label]}
        if (
            effect.by != "medmost"
            and (effect.op, effect.collection) == ("put", "visits")
            and len(same_patient) > 1
        ):
            self.lookalikes |= same_patient
        if effect.by != "medmost" and effect.op == "delete" and len(labels) > 1:
            self.lookalikes |= labels  # a tombstone does not say which of the records was deleted
            if effect.side == "gosuslugi":
                self.under_tombstone |= labels - {label}

    def _exempt_shared_keys(self) -> None:
        """Exempt a patient's visits that have had the same time if a rollback destroyed the pair of one.

        Such a visit can be matched only by its natural key, which then does not identify it.
        """
        for labels in self._labels_by_key.values():
            if len(labels) > 1 and labels & self.unpaired:
                self.lookalikes |= labels

    def system_restored(self, systems: dict[str, SystemModel], side: str) -> None:
        """Stop expecting the records and cancellations that neither system has any more."""
        visits = records_by_label(systems, "visits")
        results = records_by_label(systems, "results")
        self.revived |= self.deleted_copies
        # Results are never written to EMIAS.
        self.lost |= (
            self.owners.keys() - visits.keys() - {label for label in results if results[label]["emias"]}
        )
        self.lost_corrections = {
            label: self._last_entered[label]
            for label, copies in results.items()
            for doc in copies["emias"]
            if content_of("results", "emias", doc) != self._last_entered[label]
        }
        self.cancelled &= {
            label
            for label, copies in visits.items()
            if any(status_of(at, doc) == "cancelled" for at in BOTH for doc in copies[at])
        }

    def database_rolled_back(self, systems: dict[str, SystemModel], copied_before: set[str]) -> None:
        """Record the visits that lost their pair while their two records differed. Nothing links them now."""
        visits = records_by_label(systems, "visits")
        self.unpaired |= visits.keys() - copied_before
        self._exempt_shared_keys()
        for label in self.unpaired & visits.keys():
            if len({content_of("visits", side, doc) for side in BOTH for doc in visits[label][side]}) > 1:
                self.unmatchable.add(label)

    def check_final_state(self, systems: dict[str, SystemModel], held: set[str]) -> list[str]:
        """Check that each record exists once in each system and is the same there, unless it is `held`."""
        problems = [problem for system in systems.values() for problem in system.violations]
        problems += self._check_outcome(systems, held)
        records = {collection: records_by_label(systems, collection) for collection in LABEL}
        for label, patient in self.owners.items():
            collection = "visits" if label in records["visits"] else "results"
            copies = records[collection][label]
            if label in self.lookalikes:
                continue
            if label in self.mistakes and not any(copies.values()):
                continue
            if any(len(copies[side]) > 1 for side in BOTH):
                # A restore can revive a replaced copy, and a rollback can orphan one. It must then be held
                # for review, unless the visit is canceled in every record.
                if label not in self.revived | self.unmatchable or not (
                    label in held or _all_cancelled(collection, copies)
                ):
                    problems.append(f"duplicate: {label} exists twice in one system")
            elif label in self.lost | held or patient in self.withdrawing or not self.has_link(patient or ""):
                continue
            else:
                problems += self._compare(collection, label, copies)
        return problems

    def _check_outcome(self, systems: dict[str, SystemModel], held: set[str]) -> list[str]:
        """Check what the citizen sees. Neither a hold nor a withdrawal exempts an outdated copy.

        A correction that a restore has undone is still the latest value. Its copy may stay while the result
        is listed for review (rule: replaced-stays-replaced).
        """
        corrections = {entry for entry in self.lost_corrections.items() if entry[0] in held - self.mistakes}
        unlinked = {
            label
            for label, patient in self.owners.items()
            if patient in self.withdrawing or not self.has_link(patient or "")
        }
        reused = {label for labels in self._labels_by_id.values() if len(labels) > 1 for label in labels}
        visits = records_by_label(systems, "visits")
        # The tombstone looks like the citizen's deletion, so medmost cancels the visit.
        taken_for_deleted = {
            label for label in self.under_tombstone & visits.keys() if _all_cancelled("visits", visits[label])
        }
        return [
            *check_copies(systems, destroyed=self.lost - self.mistakes, lost_corrections=corrections),
            *(
                f"not-shown: {ref} ({label}) is neither at gosuslugi nor listed for a real reason"
                for ref, label in not_shown(systems).items()
                if label not in unlinked | taken_for_deleted | (held & (reused | self.unpaired))
                if label not in reused & self.cancelled  # its copy appears deleted, so it has ended in both
            ),
        ]

    def _status_was_decided(self, label: str) -> bool:
        """Return whether an operator has resolved a conflict about the status of this visit."""
        return any(
            self.decisions[ref, "status"]
            for (_, ref), labels in self._labels_by_id.items()
            if label in labels
        )

    def _compare(self, collection: str, label: str, copies: dict[str, list[Doc]]) -> list[str]:
        contents = [content_of(collection, side, doc) for side in BOTH for doc in copies[side]]
        if len(contents) == 1 and "rejected" in contents[0]:
            return []
        if len(contents) < len(BOTH):
            return [f"lost: {label} is missing from a system"]
        if contents[0] != contents[1]:
            return [f"out-of-sync: {label} differs: {contents}"]
        if label in self.cancelled and "booked" in contents[0] and not self._status_was_decided(label):
            return [f"lost: the cancellation of {label}"]
        return []


def _all_cancelled(collection: str, copies: dict[str, list[Doc]]) -> bool:
    return collection == "visits" and all(
        status_of(side, doc) == "cancelled" for side in BOTH for doc in copies[side]
    )
