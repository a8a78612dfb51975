"""The invariants that must hold after the faults have stopped and the systems have converged.

docs/dev/simulation.md explains the prefixes of violation messages. This module imports nothing from medmost.
It parses documents with tests/support/field_tables.py and receives medmost's state as plain values.
"""

from collections import Counter, defaultdict
from typing import Any

from simulation.appointment_oracle import clinic_versions, is_move_at_clinic, was_attended, was_overruled
from simulation.documents import (
    BOTH,
    ENDED,
    KIND,
    NEXT_STATUSES,
    OTHER,
    PERSONAL,
    RARE_FIELD,
    SOURCE_SYSTEM,
    TRACKED_FIELDS,
    TrackedField,
    get,
    is_canceled_result,
    natural_key,
    normalize_value,
    patient_of,
    status_of,
)
from simulation.effect_log import EffectLog, EnteredValue
from simulation.outcome_invariants import Outcome
from simulation.reason_invariants import check_reasons
from simulation.request_statuses import check_in_sync
from simulation.reschedule_invariants import check_rescheduled_visits
from simulation.storage_invariants import COLLECTION, StateDump, check_stored_data
from simulation.system_model import Doc, SystemModel
from support import field_tables

REVIEW_STATES = {"conflict", "invalid", "refused", "ambiguous", "quarantined", "no_consent", "foreign"}
"""Pair states in which the two systems may legitimately differ."""


PARENT = "parent:"
"""The prefix of the wait reason of a delivery that depends on another pair. The pair ID follows."""


def is_drained(rows: list[tuple[Any, ...]]) -> bool:
    """Return whether every remaining delivery is dead, unreadable or waiting for a blocked pair."""
    active_pairs = {pair for pair, _, state, _, _, _ in rows if state != "dead"}
    return all(
        reason == "unreadable"
        or state == "dead"
        or (reason.startswith(PARENT) and int(reason.removeprefix(PARENT)) not in active_pairs)
        for _, _, state, reason, _, _ in rows
    )


def describe_backlog(snapshot: StateDump) -> str:
    waiting = Counter(f"{state} {reason}" for _, _, state, reason, _, _ in snapshot["rows"])
    return f"{dict(waiting)} {dict(Counter(row[2] for row in snapshot['pairs']))}"


def check_final_state(
    log: EffectLog,
    systems: dict[str, SystemModel],
    snapshot: StateDump,
    collections: tuple[str, ...],
    *,
    fault_free: bool = False,
) -> list[str]:
    """Return all violations of the final state.

    If `fault_free` is set, no response was lost, so sequential edits must not cause conflicts and the
    counters must match the writes.
    """
    checker = _Checker(log, systems, snapshot)
    problems: list[str] = []
    for row in snapshot["pairs"]:
        problems += checker.check_pair(row)
    problems += checker.check_shared_records()
    problems += checker.check_unpaired_records(collections)
    problems += checker.check_duplicates(collections)
    problems += checker.check_lost_edits()
    problems += checker.check_overwrites()
    problems += checker.check_backward_writes()
    problems += checker.check_renamed_field()
    problems += check_rescheduled_visits(log, systems)
    problems += check_reasons(log, systems)
    problems += (
        [*checker.check_unnecessary_conflicts(), *checker.check_delivery_counters()] if fault_free else []
    )
    problems += checker.check_internal_state()
    outcome = Outcome(log, systems, collections)
    problems += [*outcome.check_copies(), *outcome.check_canceled_writes(), *outcome.check_missing(snapshot)]
    for system in systems.values():
        problems += system.violations
    return problems or check_stored_data(log, systems, snapshot)


class _Checker:
    def __init__(self, log: EffectLog, systems: dict[str, SystemModel], snapshot: StateDump) -> None:
        self.log = log
        self.systems = systems
        self.snapshot = snapshot
        self.pair_of = {
            (COLLECTION[kind], side, ref): pair
            for kind, side, ref, pair in snapshot["aliases"]
            if kind in COLLECTION
        }
        self.state = {row[0]: row[2] for row in snapshot["pairs"]}
        self.waits_for: dict[int, list[int]] = defaultdict(list)
        for pair, _, _, reason, _, _ in snapshot["rows"]:
            if reason.startswith(PARENT):
                self.waits_for[pair].append(int(reason.removeprefix(PARENT)))
        self.refs: dict[int, list[str]] = defaultdict(list)
        for _, _, ref, pair in snapshot["aliases"]:
            self.refs[pair].append(ref)
        self.open_conflicts: dict[int, set[str]] = defaultdict(set)
        self.recorded = set(log.undone)
        for _, pair, name, state, g, e in snapshot["conflicts"]:
            if state == "open":
                self.open_conflicts[pair].add(name)
            for value in (g, e):
                for part in value.values() if isinstance(value, dict) else [value]:
                    self.recorded |= {
                        normalize_value("text", part) or "",
                        normalize_value("phone", part) or "",
                    }

    def doc(self, collection: str, side: str, ref: str | None) -> Doc | None:
        stored = self.systems[side].records_in(collection).get(ref or "")
        return stored.doc if stored is not None else None

    def has_decision(self, pair: int, name: str, entered_at: float) -> bool:
        return any(self.log.is_resolved(ref, name, entered_at) for ref in self.refs[pair])

    # ------------------------------------------------------------ pairs
    def check_pair(self, row: tuple[Any, ...]) -> list[str]:
        """Check that a pair is in sync, or is in a state that explains the difference to an operator."""
        id_, kind, state, _, g_ref, g_version, g_presence, e_ref, e_version, e_presence = row
        collection = COLLECTION[kind]
        name = f"{collection} pair {id_} ({g_ref}, {e_ref})"
        g = self.doc(collection, "gosuslugi", g_ref)
        e = self.doc(collection, "emias", e_ref)
        if state == "closed":
            return (
                [f"lost: closed although a record exists: {name}"] if g is not None or e is not None else []
            )
        problems = []
        for side, ref, known, presence in (
            ("gosuslugi", g_ref, g_version, g_presence),
            ("emias", e_ref, e_version, e_presence),
        ):
            stored = self.systems[side].records_in(collection).get(ref or "")
            # medmost does not store the version of another patient's record.
            if stored is not None and stored.version != known and state != "quarantined":
                problems.append(f"stale: {name} at {side} is stored as v{known} but is v{stored.version}")
            is_deleted = stored is not None and stored.doc is None and stored.version == known
            # A substituted response can have the version of the tombstone.
            if (
                is_deleted
                and presence == "here"
                and (side, collection, ref) not in self.log.substituted_records
            ):
                problems.append(f"stale: {name} at {side} is stored as existing but is deleted")
            if (
                stored is not None
                and stored.doc is not None
                and self.pair_of.get((collection, side, ref or "")) != id_
            ):
                problems.append(f"duplicate: {name}: its record at {side} has an alias to another pair")
        summary = f"{state} g{g_version} e{e_version}"
        if (journaled := self.snapshot["journal_states"].get(id_)) != summary:
            problems.append(f"journal: {name} is {summary!r}, the journal has {journaled!r}")
        problems += self._check_own_delete(collection, id_, g_ref, e_ref)
        if state == "no_consent" or not (g_ref and self.log.is_forwarded(("gosuslugi", collection, g_ref))):
            problems += self._check_consent(collection, name, state, g, e)
        if state in REVIEW_STATES and not (state == "conflict" and collection == "policies"):
            return problems
        if "*" in self.open_conflicts[id_]:
            return problems
        if g is None or e is None:
            return problems + self._check_missing_side(collection, id_, name, state, g, e)
        return problems + self._check_fields(collection, id_, name, g, e)

    def _check_consent(
        self, collection: str, name: str, state: str, g: Doc | None, e: Doc | None
    ) -> list[str]:
        """Check that a pair is in the `no_consent` state if and only if its patient has no link."""
        if collection not in PERSONAL or state in ("quarantined", "ambiguous"):
            return []
        patients = [
            patient_of(side, collection, doc) for side, doc in (("gosuslugi", g), ("emias", e)) if doc
        ]
        links = {self.log.has_link(patient) for patient in patients if patient is not None}
        if state == "no_consent":
            held = any(
                self._policy_held(patient) or self._new_policy_is_unrecognizable(patient)
                for patient in patients
                if patient is not None
            )
            return (
                [f"out-of-sync: {name} has not been read although its patient has a link"]
                if links == {True} and not held
                else []
            )
        return [f"no-consent: {name} is {state} although its patient has no link"] if False in links else []

    def _policy_held(self, patient: str) -> bool:
        """Return whether one of the patient's policies is held, which prevents a link from following a new
        policy.
        """
        return any(
            self.state.get(pair) in ("quarantined", "ambiguous")
            and self.log.current_number(patient_of(side, collection, self.doc(collection, side, ref) or {}))
            == self.log.current_number(patient)
            for (collection, side, ref), pair in self.pair_of.items()
            if collection == "policies"
        )

    def _new_policy_is_unrecognizable(self, number: str) -> bool:
        """Return whether `number` is a new policy whose holder cannot be identified from the linked one.

        That is the case if the two have different last names and an operator removed the SNILS from either.
        """
        emias = self.systems["emias"]
        policies = {ref: emias.doc("policies", ref) for ref in emias.live_refs("policies")}
        old = [ref for ref, doc in policies.items() if self.log.renamed.get(doc["policyNumber"]) == number]
        new = [ref for ref, doc in policies.items() if doc["policyNumber"] == number]
        return any(
            policies[previous]["lastName"].casefold() != policies[current]["lastName"].casefold()
            and any(
                self.log.decisions[ref, "snils"] and not policies[ref].get("snils")
                for ref in (previous, current)
            )
            for previous in old
            for current in new
        )

    def _check_missing_side(
        self, collection: str, id_: int, name: str, state: str, g: Doc | None, e: Doc | None
    ) -> list[str]:
        if state == "conflict":
            return []
        if g is None and e is None:
            return [f"lost: {name} is {state} but exists in neither system"]
        if collection == "visits" and g is not None and status_of("gosuslugi", g) == "rejected":
            return []
        if state == "withheld" and is_canceled_result(collection, e):
            return []  # `Outcome.check_missing` verifies that the patient has never had a copy
        side, doc = ("emias", e) if g is None else ("gosuslugi", g)
        is_deleted = any(
            stored.doc is None
            for ref in self.refs[id_]
            if (stored := self.systems[OTHER[side]].records_in(collection).get(ref))
        )
        if collection == "visits" and is_deleted and status_of(side, doc or {}) in ENDED:
            return []  # the visit has ended in both systems
        if any(self.state.get(parent) in REVIEW_STATES for parent in self.waits_for[id_]):
            return []  # fixing the parent record also releases this one
        return [f"out-of-sync: {name} is {state} but exists in only one system"]

    def _check_own_delete(self, collection: str, id_: int, g_ref: str | None, e_ref: str | None) -> list[str]:
        """Check that medmost's own delete did not cause a conflict."""
        if "*" not in self.open_conflicts[id_]:
            return []
        problems = []
        for side, ref in (("gosuslugi", g_ref), ("emias", e_ref)):
            deleted_by = [
                effect.by
                for effect in self.systems[side].effects
                if effect.op == "delete" and effect.ref == ref and effect.collection == collection
            ]
            if deleted_by and deleted_by[-1] == "medmost":
                problems.append(
                    f"deleted: a conflict was raised for medmost's own delete of {collection} {ref} at {side}"
                )
        return problems

    def _check_fields(self, collection: str, id_: int, name: str, g: Doc, e: Doc) -> list[str]:
        problems: list[str] = []
        if is_canceled_result(collection, e):
            e = e | {"conclusion": None, "documentUrl": None}  # `Outcome.check_copies` also checks the rows
            g = {"Показатели": []} | g  # a create omits an empty list
        if collection == "requests":
            problems += check_in_sync(name, g, e)
        else:
            problems += self._check_untracked_fields(collection, id_, name, g, e)
        for tracked in TRACKED_FIELDS[collection]:
            if tracked.name in self.open_conflicts[id_]:
                continue
            g_value = normalize_value(tracked.value_type, get(g, tracked.gosuslugi))
            e_value = normalize_value(tracked.value_type, get(e, tracked.emias))
            if g_value != e_value:
                problems.append(
                    f"out-of-sync: {name}.{tracked.name} is {g_value!r} at gosuslugi and {e_value!r} at emias"
                )
            elif g_value is not None:
                newer = self._newer(collection, id_, g_value)
                problems += self._check_newer_values(id_, name, tracked, g_value, newer)
        if collection == "visits" and "status" not in self.open_conflicts[id_]:
            problems += self._check_status_order(id_, name, status_of("gosuslugi", g))
        return problems

    def _check_untracked_fields(self, collection: str, id_: int, name: str, g: Doc, e: Doc) -> list[str]:
        """Compare all other mapped fields, using a field table that is independent of medmost."""
        try:
            g_value = field_tables.read("gosuslugi", collection, g)
            e_value = field_tables.read("emias", collection, e)
        except (ValueError, TypeError, KeyError) as error:
            return [f"out-of-sync: {name} is marked as in sync but cannot be parsed: {error!r}"]
        skipped = {tracked.name for tracked in TRACKED_FIELDS[collection]} | {"observations"}
        skipped |= self.open_conflicts[id_]
        numbers = {self.log.current_number(fields.get("policy_number")) for fields in (g_value, e_value)}
        if collection in PERSONAL and len(numbers) == 1:
            skipped.add("policy_number")  # a system that rejects the previous number gets the current one
        unequal = [
            field
            for field in g_value
            if field not in skipped and _casefolded(g_value[field]) != _casefolded(e_value[field])
        ]
        return [
            f"out-of-sync: {name}.{field} is {g_value[field]!r} and {e_value[field]!r}" for field in unequal
        ]

    def _newer(self, collection: str, id_: int, value: str) -> set[str]:
        """Return the values that replaced `value` in this pair. A rescheduled visit may belong to another
        pair.
        """
        result = {token for token in self.log.children.get(value, ()) if self._value_exists(token)}
        entries = {token: self.log.tokens[token] for token in result}
        return {
            token
            for token, entry in entries.items()
            if self.pair_of.get((collection, entry.side, entry.ref), id_) == id_
            and not self.has_decision(id_, entry.name, entry.at)
        }

    def _check_newer_values(
        self, id_: int, name: str, field: TrackedField, value: str, newer: set[str]
    ) -> list[str]:
        """Check that the current value has not overwritten a newer one."""
        if self._newest(newer) <= self.log.undone:
            return []
        is_declined = all(
            (entry.side, entry.collection) == ("gosuslugi", "visits")
            and was_overruled(self.log.history, entry.ref)
            for entry in map(self.log.tokens.__getitem__, self._newest(newer))
        )
        order_unknown = field.owner == "latest" or is_declined or self._entered_before_pairing(id_, newer)
        if order_unknown and self._newest(newer) <= self.recorded:
            return []
        return [f"lost: {name}.{field.name} is {value!r} although users replaced it with {sorted(newer)}"]

    def _entered_before_pairing(self, id_: int, values: set[str]) -> bool:
        """Return whether the values were entered before medmost had read both records under this link."""
        first_versions = dict(zip(BOTH, self.snapshot["linked_versions"].get(id_, (0, 0)), strict=True))
        return all(
            self._version(self.log.tokens[value]) <= first_versions[self.log.tokens[value].side]
            for value in values
        )

    def _version(self, entry: EnteredValue) -> int:
        """Return the first version of the record that contained the value."""
        versions = [
            effect.version
            for effect in self.systems[entry.side].effects
            if (effect.collection, effect.ref) == (entry.collection, entry.ref) and effect.at >= entry.at
        ]
        return min(versions)

    def _value_exists(self, value: str) -> bool:
        entry = self.log.tokens[value]
        if self.doc(entry.collection, entry.side, entry.ref) is not None:
            return True
        return any(self._value_exists(later) for later in self.log.children.get(value, ()))

    def _newest(self, values: set[str]) -> set[str]:
        result: set[str] = set()
        for value in values:
            later = self.log.children.get(value, set())
            result |= self._newest(later) if later else {value}
        return result

    def _check_status_order(self, id_: int, name: str, current: str) -> list[str]:
        """Check that every status that a user set is the current status or precedes it.

        A citizen's attendance may be declined if the clinic has also changed the visit, but a cancellation
        only if the visit was attended.
        """
        user_statuses = [
            state
            for side in BOTH
            for ref in self.refs[id_]
            if not self._was_deleted_in_quarantine(id_, side, ref)
            for at, state in self.log.statuses.get((side, ref), ())
            if side == "emias"
            or not (was_attended if state == "cancelled" else was_overruled)(self.log.history, ref)
            if ref not in self.log.retracted or (ref in self.log.replaced and state == "cancelled")
            if not self.has_decision(id_, "status", at)
        ]
        return [
            f"order: {name} is {current} although a user set {state}"
            for state in user_statuses
            if state != current and current not in NEXT_STATUSES.get(state, ())
        ]

    def _was_deleted_in_quarantine(self, id_: int, side: str, ref: str) -> bool:
        """Return whether a user deleted this record of a pair for which a system returned a wrong record.

        Such a pair is quarantined, so the record's status may never have been propagated.
        """
        return any(key[2] in self.refs[id_] for key in self.log.substituted_records) and any(
            (effect.ref, effect.op, effect.by) == (ref, "delete", "person")
            for effect in self.systems[side].effects
        )

    # ------------------------------------------------------------ global invariants
    def check_shared_records(self) -> list[str]:
        """Check that no record belongs to two pairs."""
        rows = [row for row in self.snapshot["pairs"] if row[2] != "closed"]
        held = Counter(
            (row[1], side, row[at])
            for row in rows
            for side, at in (("gosuslugi", 4), ("emias", 7))
            if row[at] is not None and row[at + 2] == "here"
        )
        return [
            f"duplicate: {kind} {ref} at {side} is in {times} pairs"
            for (kind, side, ref), times in held.items()
            if times > 1
        ]

    def check_unpaired_records(self, collections: tuple[str, ...]) -> list[str]:
        """Check that every existing record belongs to a pair."""
        live = [
            (collection, side, ref)
            for side in BOTH
            for collection in collections
            for ref in self.systems[side].live_refs(collection)
        ]
        return [
            f"lost: {collection} {ref} at {side} is in no pair"
            for collection, side, ref in live
            if (collection, side, ref) not in self.pair_of
        ]

    def check_duplicates(self, collections: tuple[str, ...]) -> list[str]:
        """Check that medmost has not created a second record with the same natural key."""
        problems = []
        for side in BOTH:
            for collection in collections:
                by_key: dict[Any, list[str]] = defaultdict(list)
                for ref in self.systems[side].live_refs(collection):
                    key = natural_key(side, collection, self.systems[side].doc(collection, ref))
                    if key is not None:
                        by_key[key].append(ref)
                for refs in by_key.values():
                    pairs = [self.pair_of.get((collection, side, ref), 0) for ref in refs]
                    under_review = any(self.state.get(pair) in REVIEW_STATES for pair in pairs)
                    if (
                        len(refs) > 1
                        and not under_review
                        and self._created_by_medmost(collection, side, refs)
                    ):
                        problems.append(f"duplicate: {collection} {refs} at {side} have the same natural key")
        return problems

    def _created_by_medmost(self, collection: str, side: str, refs: list[str]) -> bool:
        return any(self.systems[side].records_in(collection)[ref].origin is not None for ref in refs)

    def check_lost_edits(self) -> list[str]:
        """Check that each user's last edit is either present or stored in a conflict."""
        problems = []
        for value, entry in self.log.tokens.items():
            if (
                not entry.ref
                or SOURCE_SYSTEM.get(entry.collection, entry.side) != entry.side
                or self.log.systems_by_value[value] == set(BOTH)
            ):
                continue
            doc = self.doc(entry.collection, entry.side, entry.ref)
            if doc is None or self.log.children.get(value) or value in self.recorded:
                continue
            field = next(
                tracked for tracked in TRACKED_FIELDS[entry.collection] if tracked.name == entry.name
            )
            if normalize_value(field.value_type, get(doc, field.at(entry.side))) == value:
                continue
            pair = self.pair_of.get((entry.collection, entry.side, entry.ref), 0)
            if self.has_decision(pair, entry.name, entry.at):
                continue
            problems.append(
                f"lost: {entry.name} {value!r} of {entry.collection} {entry.ref} at {entry.side} is missing"
            )
        return problems

    def check_overwrites(self) -> list[str]:
        """Check that medmost recorded a conflict whenever it overwrote an unsynchronized value."""
        problems = []
        for effect, name, previous, current in self.log.overwritten:
            if effect.op == "delete" and effect.ref in self.log.retracted:
                continue  # the portal's edits are withdrawn with the outdated copy
            entry = self.log.tokens[previous]
            other = OTHER[effect.side]
            is_chosen_with_slot = is_move_at_clinic(effect) and self._was_entered_at(other, current)
            must_not_lose = not is_chosen_with_slot and any(
                tracked.name == name and tracked.owner in ("person", effect.side)
                for tracked in TRACKED_FIELDS[effect.collection]
            )
            if (
                entry.side != effect.side
                or other in self.log.systems_by_value[previous]
                or (previous in self.recorded and not must_not_lose)
            ):
                # Recording the losing value is not enough if this system or an operator decides the field.
                continue
            if SOURCE_SYSTEM.get(effect.collection) == other or self.log.is_resolved(
                effect.ref, name, entry.at
            ):
                continue
            where = f"{effect.collection} {effect.ref} at {effect.side}"
            problems.append(f"conflict: {name} {previous!r} of {where} was wrongly replaced by {current!r}")
        return problems

    def _was_entered_at(self, side: str, value: str | None) -> bool:
        return value in self.log.tokens and self.log.tokens[value].side == side

    def check_unnecessary_conflicts(self) -> list[str]:
        """Check that no conflict concerns a field that changed in only one system.

        The journal also records a portal edit that was declined because the clinic had changed the visit.
        """
        problems = []
        for id_, pair, name, state, g, e in self.snapshot["conflicts"]:
            if state == "decided" and any(was_overruled(self.log.history, ref) for ref in self.refs[pair]):
                continue
            g_value, e_value = (
                normalize_value("phone" if name == "phone" else "text", value) for value in (g, e)
            )
            for newer, older in ((g_value, e_value), (e_value, g_value)):
                entry = self.log.tokens.get(newer or "")
                if (
                    entry is not None
                    and older is not None
                    and entry.replaces == older
                    and older in self.log.tokens
                ):
                    problems.append(
                        f"conflict: {id_} is unnecessary: in {name}, {newer!r} replaced {older!r}"
                    )
        return problems

    def check_delivery_counters(self) -> list[str]:
        """Check that the delivery counters match the writes if no response was lost.

        A small difference is allowed for pairs that were held during a write. Requests are excluded because
        one delivery writes several history rows.
        """
        writes = Counter(
            (system.side, effect.collection)
            for system in self.systems.values()
            for effect in system.effects
            if effect.by == "medmost" and effect.collection != "requests"
        )
        counters = self.snapshot["counters"]
        known = {key: counters.get((key[0], KIND[key[1]], "delivered"), 0) for key in writes}
        return [
            f"lost: {number} writes of {key[1]} at {key[0]} were counted as {known[key]}"
            for key, number in writes.items()
            if abs(known[key] - number) > 1 + number // 10
        ]

    def check_backward_writes(self) -> list[str]:
        """Check that medmost never tried to move a status backward, except to show the clinic's status."""
        return [
            f"order: visits {ref} at {side} received a backward status change"
            for side in BOTH
            for ref, at in self.systems[side].backward_transitions
            if not self.log.is_status_resolved(side, ref, at)
            if side == "emias" or not self._showed_clinic_status(ref)
        ]

    def _showed_clinic_status(self, ref: str) -> bool:
        statuses = {status_of("emias", v.after) for v in clinic_versions(self.log.history, ref) if v.after}
        rejected = self.systems["gosuslugi"].rejected_updates[ref]
        return all(status_of("gosuslugi", doc) in statuses for doc in rejected)

    def check_renamed_field(self) -> list[str]:
        """Check that a field lost during a release is restored, unless its pair is quarantined."""
        emias = self.systems["emias"]
        return [
            f"field-lost: {RARE_FIELD['emias']} of {ref} was never restored"
            for ref in sorted(self.log.lost_in_release)
            if (doc := emias.records_in("policies")[ref].doc) is not None
            and not doc.get(RARE_FIELD["emias"])
            and self.state.get(self.pair_of.get(("policies", "emias", ref), 0)) != "quarantined"
        ]

    def check_internal_state(self) -> list[str]:
        """Check medmost's journal, counters, links, decisions and failed deliveries, and search its logs for
        leaks.
        """
        snapshot = self.snapshot
        problems = [
            *(f"journal: {message}" for message in snapshot["journal"]),
            *(f"wrong-patient: {message}" for message in snapshot["misbound_bodies"]),
        ]
        sums: Counter[str] = Counter()
        for (system, kind, name), count in snapshot["counters"].items():
            if name == "detected":
                sums[f"{system} {kind}"] += count
            elif name not in ("delivered", "refusals"):
                sums[f"{system} {kind}"] -= count
        problems += [
            f"lost: the counters of {name} do not balance by {difference}"
            for name, difference in sums.items()
            if difference
        ]
        number, policies, accounts = snapshot["links"]
        if not number == policies == accounts:
            problems.append(
                f"double-link: {number} active links of {policies} policies and {accounts} accounts"
            )
        problems += [
            f"decided-twice: conflict {id_} was decided {times} times"
            for id_, times in self.log.decision_counts.items()
            if times > 1
        ]
        known = {row[0] for row in snapshot["pairs"]}
        problems += [
            f"unpaired: a delivery without a pair: {row}" for row in snapshot["rows"] if row[0] not in known
        ]
        problems += [
            f"unexplained: a dead letter without a reason: {row}"
            for row in snapshot["rows"]
            if row[2] == "dead" and not row[3]
        ]
        if ("refused", "emias", "visit", "SIM_SLOT_TAKEN") in snapshot["events"]:
            problems.append(
                "conflict: a visit for a taken slot was held for review instead of being rejected"
            )
        lines = [*self.log.lines, *(" ".join(event) for event in snapshot["events"])]
        text = "\n".join(lines)
        problems += [f"leaked: {name} in a log line" for name in self.log.identifiers if name in text]
        return problems


def _casefolded(value: Any) -> Any:
    return value.strip().casefold() if isinstance(value, str) else value


__all__ = ["check_final_state", "describe_backlog", "is_drained"]
