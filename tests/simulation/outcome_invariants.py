"""The invariants on what the citizen sees once the faults have ended.

`check_copies` reads only the two systems, so no hold can exempt a record. `check_missing` also reads the
states that medmost lists, and requires a cause for each. This module imports nothing from medmost.
"""

from collections import defaultdict
from collections.abc import Iterator
from typing import Any

from simulation.appointment_oracle import MERGED_FIELDS, is_ordinary
from simulation.documents import (
    BOTH,
    ENDED,
    PERSONAL,
    SOURCE_SYSTEM,
    TRACKED_FIELDS,
    Doc,
    is_canceled_result,
    patient_of,
    shows_values,
    status_of,
)
from simulation.effect_log import EffectLog, is_invalid
from simulation.retraction_oracle import RecordKey, content, identity
from simulation.storage_invariants import COLLECTION, StateDump
from simulation.system_model import Effect, SystemModel

LISTED_STATES = ("conflict", "invalid", "refused", "ambiguous", "quarantined", "foreign")


def listed_pairs(snapshot: StateDump) -> set[int]:
    """Return the pairs that medmost lists for an operator, and those that wait for such a pair."""
    listed = {row[0] for row in snapshot["pairs"] if row[2] in LISTED_STATES}
    parents = {f"parent:{pair}" for pair in listed}
    return listed | {row[0] for row in snapshot["rows"] if row[3] in parents}


class Outcome:
    """The final records of both systems, matched by patient and natural key."""

    def __init__(self, log: EffectLog, systems: dict[str, SystemModel], collections: tuple[str, ...]) -> None:
        self.log = log
        self.systems = systems
        self.records: dict[Any, dict[str, dict[str, Doc]]] = defaultdict(lambda: {side: {} for side in BOTH})
        for side, system in systems.items():
            for collection in (name for name in PERSONAL if name in collections):
                for ref in system.live_refs(collection):
                    doc = system.doc(collection, ref)
                    key = identity(side, collection, doc)
                    patient = patient_of(side, collection, doc)
                    key = key[1:] if isinstance(key, tuple) else key
                    self.records[collection, log.current_number(patient), key][side][ref] = doc

    # ------------------------------------------------------------ everything shown is true
    def check_copies(self) -> Iterator[str]:
        """Report retracted or superseded values and bookings that the clinic does not have."""
        for (collection, _, _), records in self.records.items():
            sources = list(records["emias"].values())
            for ref, copy in records["gosuslugi"].items():
                if collection in SOURCE_SYSTEM and not any(
                    self._is_current(collection, copy, source) for source in sources
                ):
                    yield f"outdated: {collection} {ref} shows a retracted or superseded value"
                if (
                    collection == "visits"
                    and status_of("gosuslugi", copy) == "booked"
                    and all(status_of("emias", source) in ENDED for source in sources)
                ):
                    yield f"not-booked: visits {ref} is booked only at gosuslugi"

    def check_canceled_writes(self) -> Iterator[str]:
        """Report each write that left values in a canceled result, or made it the patient's first copy."""
        for (side, collection, ref), versions in list(self.log.history.versions.items()):
            for write in versions:
                if (side, write.by) != ("gosuslugi", "medmost"):
                    continue
                if write.after is None or not is_canceled_result(collection, write.after):
                    continue
                if shows_values(write.after):
                    yield f"outdated: results {ref} was written as canceled with its values"
                if write.op == "create" and self._first_copy(side, write.after) is write:
                    yield f"outdated: results {ref} was canceled before its first copy"

    def _first_copy(self, side: str, result: Doc) -> Effect | None:
        """Return the first version that the portal has ever had of this patient's result."""
        history = self.log.history
        patient = self.log.current_number(patient_of(side, "results", result))
        copies = (
            version
            for record in history.with_key("results", identity(side, "results", result))
            for version in history.versions[record]
            if version.side == "gosuslugi" and version.after
            if self.log.current_number(patient_of(version.side, "results", version.after)) == patient
        )
        return min(copies, key=lambda version: version.at, default=None)

    def _is_current(self, collection: str, copy: Doc, source: Doc) -> bool:
        """Return whether every value that the copy has from the clinic is the clinic's latest."""
        shown = content("gosuslugi", collection, copy)
        latest = content("emias", collection, source)
        if is_canceled_result(collection, source):
            return is_canceled_result(collection, copy) and not shows_values(copy)
        return all(
            shown[name] == latest[name] or self.log.tokens[shown[name]].side == "gosuslugi"
            for name in (tracked.name for tracked in TRACKED_FIELDS[collection])
        )

    # ------------------------------------------------------------ everything else is listed for a real reason
    def check_missing(self, snapshot: StateDump) -> Iterator[str]:
        """Report linked patients' records that are neither shown nor listed, and states without a cause."""
        members: dict[int, set[RecordKey]] = defaultdict(set)
        for kind, side, ref, pair in snapshot["aliases"]:
            members[pair].add((side, COLLECTION[kind], ref))
        listed = {row[0]: row[2] for row in snapshot["pairs"] if row[2] in LISTED_STATES}
        for pair, state in listed.items():
            if not self._has_cause(state, members[pair]):
                yield f"unexplained: {sorted(members[pair])} is {state} without a cause"
        for _, pair, name, state, *_ in snapshot["conflicts"]:
            is_visit = any(collection == "visits" for _, collection, _ in members[pair])
            is_task = is_visit and state in ("open", "resolved") and name not in MERGED_FIELDS
            if (
                is_task
                and is_ordinary(self.log.history, members[pair])
                and members[pair].isdisjoint(self.log.substituted_records)
            ):
                yield f"operator: {sorted(members[pair])} had a conflict on {name} without a mistake"
        explained = listed_pairs(snapshot)
        # `invariants` checks that a linked patient's record is unread only because of a held policy.
        explained |= {row[0] for row in snapshot["pairs"] if row[2] == "no_consent"}
        excused = {record for pair in explained for record in members[pair]}
        for (collection, patient, _), records in self.records.items():
            if self.log.has_link(patient):
                for ref, doc in records["emias"].items():
                    is_shown = _is_shown(collection, doc, list(records["gosuslugi"].values()))
                    is_recalled = is_canceled_result(collection, doc) and not self._first_copy("emias", doc)
                    if not (is_shown or is_recalled) and ("emias", collection, ref) not in excused:
                        yield f"not-shown: {collection} {ref} is neither at gosuslugi nor listed"

    def _has_cause(self, state: str, members: set[RecordKey]) -> bool:
        history = self.log.history
        related = members.union(*map(history.related, members))
        effects = [effect for record in related for effect in history.versions[record]]
        has_duplicate = len(related) > len({side for side, _, _ in related})
        if state == "invalid":
            return any(is_invalid(history.versions[record][-1]) for record in members)
        if state == "refused":
            return related != members or self._was_rejected(effects)
        if state == "foreign":
            return any(
                effect.by == "person" and effect.op == "create" for effect in effects if _is_copy(effect)
            )
        if state == "conflict":
            edits = [effect for effect in effects if effect.by == "person"]
            return {effect.side for effect in edits} == set(BOTH) or any(map(_removes, edits))
        if effects[0].collection != "policies":
            return True  # `storage_invariants` checks the causes of these holds
        if state == "ambiguous" and _was_invalid_and_renamed(effects):
            return True
        return has_duplicate or bool(related & self.log.substituted_records) or self._is_unclear(effects)

    def _was_rejected(self, effects: list[Effect]) -> bool:
        keys = {(e.collection, identity(e.side, e.collection, e.after)) for e in effects if e.after}
        return any(
            (collection, identity(side, collection, doc)) in keys
            for side, system in self.systems.items()
            for collection, doc in system.rejected_writes
        )

    def _is_unclear(self, policy: list[Effect]) -> bool:
        """Return whether users entered a policy in both systems, or its holder has a second policy."""
        entered = [effect for effect in policy if (effect.op, effect.by) == ("create", "person")]
        numbers = {patient_of(effect.side, "policies", effect.after or {}) for effect in entered}
        return len(entered) > 1 or not numbers.isdisjoint(self.log.renamed.values())


def _is_shown(collection: str, source: Doc, copies: list[Doc]) -> bool:
    """Return whether the portal shows a record. A visit needs a copy with its status, unless it has ended."""
    if collection != "visits":
        return bool(copies)
    status = status_of("emias", source)
    return status in ENDED or any(status_of("gosuslugi", copy) == status for copy in copies)


def _is_copy(effect: Effect) -> bool:
    """Return whether the record is in a system where records of its collection do not originate."""
    return (SOURCE_SYSTEM | {"requests": "gosuslugi"}).get(effect.collection, effect.side) != effect.side


def _removes(effect: Effect) -> bool:
    """Return whether a write deleted a record or gave it to another patient."""
    before, after = (
        doc and patient_of(effect.side, effect.collection, doc) for doc in (effect.before, effect.after)
    )
    return effect.op != "create" and before != after


def _was_invalid_and_renamed(policy: list[Effect]) -> bool:
    """Return whether staff made medmost's new card invalid with their first edit, and then renamed it.

    The response to a repeated create is then invalid, so the card is compared as on a first match.
    """
    card = [effect for effect in policy if effect.side == "emias" and effect.after]
    if len(card) < 2 or card[0].by != "medmost" or not is_invalid(card[1]):
        return False
    return card[-1].after["lastName"] != card[0].after["lastName"]
