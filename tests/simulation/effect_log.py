"""The oracle's log of user input and accepted writes, and the invariants that it checks after each write.

This module imports nothing from medmost. docs/dev/simulation.md explains the prefixes of violation messages.
"""

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from typing import Any

from simulation.appointment_oracle import check_clinic_write, clinic_versions, is_last_resort
from simulation.documents import (
    OTHER,
    PERSONAL,
    RARE_FIELD,
    SOURCE_SYSTEM,
    TOOK_PLACE,
    TRACKED_FIELDS,
    Doc,
    TrackedField,
    format_value,
    get,
    natural_key,
    normalize_value,
    patient_of,
    slot_of,
    status_of,
)
from simulation.documents import token as new_token
from simulation.request_statuses import check_write, rows
from simulation.retraction_oracle import RecordHistory
from simulation.system_model import Effect, StoredRecord, SystemModel

WITHDRAWAL_GRACE_SECONDS = 60.0
"""How long after a withdrawal the last write may be sent, excluding network latency (rule: linked-only)."""
MAX_LATENCY = 40.0
MAX_SEARCH_AGE = 45.0
"""The maximum time from the search for duplicates until the create is applied: two timeouts plus latency."""
RELEASE_GRACE_SECONDS = MAX_LATENCY + 5.0
"""How long after a release a write may still be based on a record that was read before it."""
UNMAPPED_FIELD = "особая пометка"
"""A field that no mapping defines. medmost's writes must preserve it."""


@dataclass(slots=True)
class EnteredValue:
    """A value that a user entered."""

    n: int
    at: float
    side: str
    collection: str
    ref: str
    name: str
    patient: str | None
    replaces: str | None  # the previous token in this field
    later: tuple[str, ...] = ()  # patients to whom the record was later reassigned


@dataclass
class MassDeletion:
    """A mass deletion in one system. Most of it must wait until an operator releases the safety stop."""

    side: str
    collection: str
    keys: set[Any]
    allowed: int
    propagated: int = 0
    reviewed: bool = False


@dataclass
class EffectLog:
    """The history of one run. Each message in `problems` starts with the name of the violated invariant."""

    problems: list[str] = field(default_factory=list)
    tokens: dict[str, EnteredValue] = field(default_factory=dict)
    children: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    systems_by_value: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    synced: Counter[str] = field(default_factory=Counter)
    actions: Counter[str] = field(default_factory=Counter)
    lags: list[float] = field(default_factory=list)
    writes: int = 0
    forwards: bool = False  # bookings without a link are forwarded
    count: int = 0
    links: dict[str, list[list[float]]] = field(default_factory=lambda: defaultdict(list))
    decision_counts: dict[int, int] = field(default_factory=dict)  # conflict ID -> accepted decisions
    decisions: dict[tuple[str, str], list[float]] = field(default_factory=lambda: defaultdict(list))
    """(ref, field) -> the times of the submitted decisions that medmost has not rejected."""
    predecessors: dict[str, str] = field(default_factory=dict)  # a moved visit's ref -> its previous ref
    renamed: dict[str, str] = field(default_factory=dict)  # old policy number -> new number
    released_at: float = float("inf")  # when a release renamed a field
    old_schema_read_at: float = float("-inf")  # the last read of a policy that had the field's old name
    # Policies that lost the renamed field before medmost could detect the rename.
    lost_in_release: set[str] = field(default_factory=set)
    keys: dict[tuple[str, str, str], set[Any]] = field(default_factory=lambda: defaultdict(set))
    deleted: dict[tuple[str, Any], set[str]] = field(default_factory=lambda: defaultdict(set))
    overwritten: list[tuple[Effect, str, str, str | None]] = field(default_factory=list)
    statuses: dict[tuple[str, str], list[tuple[float, str]]] = field(
        default_factory=lambda: defaultdict(list)
    )
    identifiers: set[str] = field(default_factory=set)  # must never appear in logs or files
    lines: list[str] = field(default_factory=list)
    reassigned: set[tuple[str, Any, str | None]] = field(default_factory=set)
    """The (collection, key, previous patient) of each record that a clinic has reassigned."""
    # Gosuslugi visit -> the rescheduled EMIAS visit.
    moved: dict[str, str] = field(default_factory=dict)
    history: RecordHistory = field(default_factory=RecordHistory)
    shared_numbers: set[str] = field(default_factory=set)  # policy numbers that two people have
    undone: set[str] = field(default_factory=set)  # details of undone portal moves and of deleted visits
    retracted: set[str] = field(default_factory=set)  # outdated copies that medmost has deleted
    replaced: set[str] = field(default_factory=set)
    last_resorts: set[str] = field(default_factory=set)  # false bookings that could only be deleted
    """The retracted copies that were deleted in order to create them again."""
    substituted_records: set[tuple[str, str, str]] = field(default_factory=set)
    """The (side, collection, ref) of both records in each response that contained the wrong record."""
    mass_deletions: list[MassDeletion] = field(default_factory=list)
    # Side -> the time at which an operator paused it.
    paused: dict[str, float] = field(default_factory=dict)
    touched: dict[tuple[str, str, str], float] = field(default_factory=dict)
    _last_written: dict[tuple[str, str, str], str] = field(default_factory=dict)
    _written: dict[tuple[str, str, str, str], int] = field(default_factory=lambda: defaultdict(int))
    _origins: dict[tuple[str, str, str], str] = field(default_factory=dict)
    _observed: set[str] = field(default_factory=set)
    suspensions: list[tuple[float, float]] = field(default_factory=list)
    """The (start, end) of each period in which the process was suspended or blocked."""

    def suspended_seconds(self, since: float) -> float:
        """Return the total time since `since` during which the process was suspended or blocked."""
        return sum(max(0.0, until - max(start, since)) for start, until in self.suspensions)

    # ------------------------------------------------------------ user actions
    def new_value(
        self, tracked: TrackedField, side: str, collection: str, patient: str | None
    ) -> tuple[str, str]:
        """Create a token. Return it in the format of `side` and in normalized form."""
        self.count += 1
        value = new_token(tracked.value_type, self.count)
        token = normalize_value(tracked.value_type, value) or ""
        self.tokens[token] = EnteredValue(self.count, 0.0, side, collection, "", tracked.name, patient, None)
        if tracked.value_type in ("phone", "email"):
            self.identifiers.add(value)
        return format_value(tracked.value_type, side, value), token

    def record_entry(self, token: str, at: float, ref: str, replaces: str | None) -> None:
        entry = self.tokens[token]
        entry.at = at
        entry.ref = ref
        if (
            replaces is not None
            and replaces in self.tokens
            and SOURCE_SYSTEM.get(entry.collection, entry.side) == entry.side
        ):
            entry.replaces = replaces
            self.children[replaces].add(token)

    def record_correction(self, side: str, collection: str, ref: str, doc: Doc, patient: str) -> None:
        """Record a reassignment.

        The values now belong to the new patient, and the old copy must be deleted.
        """
        for tracked in TRACKED_FIELDS[collection]:
            entry = self.tokens.get(normalize_value(tracked.value_type, get(doc, tracked.at(side))) or "")
            if entry is not None:
                entry.later += (patient,)
        for key in self.keys[side, collection, ref]:
            self.deleted[collection, key].add(side)
            self.reassigned.add((collection, key, patient_of(side, collection, doc)))

    def is_about(self, entry: EnteredValue, patient: str | None) -> bool:
        """Return whether the value was entered for this patient or was later reassigned to them."""
        return self.current_number(patient) in {
            self.current_number(number) for number in (entry.patient, *entry.later)
        }

    def linked(self, patient: str, at: float) -> None:
        self.links[patient].append([at, float("inf")])

    def unlinked(self, patient: str, at: float) -> None:
        if self.links[patient]:
            self.links[patient][-1][1] = min(self.links[patient][-1][1], at)

    def safety_stops_released(self, collections: set[str]) -> None:
        """Record that an operator released the safety stops of these collections, or of all if empty."""
        for deletion in self.mass_deletions:
            deletion.reviewed |= bool({"", deletion.collection} & collections)

    def record_decision(self, id_: int) -> None:
        self.decision_counts[id_] = self.decision_counts.get(id_, 0) + 1

    def current_number(self, number: str | None) -> str | None:
        """Return the current policy number of the patient who had this number."""
        while number in self.renamed:
            number = self.renamed[number]
        return number

    def is_resolved(self, ref: str, name: str, entered_at: float) -> bool:
        """Return whether an operator decided this field after a value was entered.

        A decision does not cover later edits. It may date from before the visit was moved to `ref`.
        """
        if any(at >= entered_at for at in (*self.decisions[ref, name], *self.decisions[ref, "*"])):
            return True
        return ref in self.predecessors and self.is_resolved(self.predecessors[ref], name, entered_at)

    def is_status_resolved(self, side: str, ref: str, at: float) -> bool:
        """Return whether an operator decided a visit's status after its last edit before the time `at`."""
        edits = [edited_at for edited_at, _ in self.statuses[side, ref] if edited_at <= at]
        return self.is_resolved(ref, "status", max(edits, default=0.0))

    # ------------------------------------------------------------ effects
    def record_effect(self, system: SystemModel, effect: Effect, stored: StoredRecord) -> None:
        """Record an accepted write, and check it if it came from medmost."""
        side = effect.side
        collection = effect.collection
        after = effect.after
        before = effect.before
        by_medmost = effect.by == "medmost"
        self.writes += by_medmost
        self.history.record(effect)
        self.touched[side, collection, effect.ref] = effect.at
        if after is not None:
            self.keys[side, collection, effect.ref].add(natural_key(side, collection, after))
        if by_medmost:
            if is_last_resort(self.history, effect, system.rejected_updates.get(effect.ref, [])):
                self.last_resorts.add(effect.ref)
            self.problems += check_clinic_write(self.history, effect)
            self._check_write(effect)
            if effect.op == "create":
                self._check_duplicate(system, effect)
        for tracked in TRACKED_FIELDS[collection]:
            previous = (
                normalize_value(tracked.value_type, get(before, tracked.at(side)))
                if before is not None
                else None
            )
            current = (
                normalize_value(tracked.value_type, get(after, tracked.at(side)))
                if after is not None
                else None
            )
            if current is not None:
                self.systems_by_value[current].add(side)
            if by_medmost and current != previous:
                self._check_field_write(effect, tracked, previous, current)
            elif not by_medmost and current != previous:
                self._last_written.pop((side, effect.ref, tracked.name), None)
                if previous is not None:
                    self._written.pop((side, effect.ref, tracked.name, previous), None)
        if by_medmost and self._is_replaced(system, effect):
            self.retracted.add(effect.ref)
            self.replaced.add(effect.ref)
        elif by_medmost:
            self._check_record_write(effect)
        if effect.op == "delete" and not by_medmost:
            for key in self.keys[side, collection, effect.ref]:
                self.deleted[collection, key].add(side)

    def _is_replaced(self, system: SystemModel, effect: Effect) -> bool:
        """Return whether a copy is deleted because Gosuslugi has rejected the clinic's status or slot."""
        if (effect.side, effect.collection, effect.op) != ("gosuslugi", "visits", "delete"):
            return False
        sources = [version.after for version in clinic_versions(self.history, effect.ref) if version.after]
        values = {(slot_of("emias", doc)[1:], status_of("emias", doc)) for doc in sources}
        return any(
            (slot_of("gosuslugi", doc)[1:], status_of("gosuslugi", doc)) in values
            for doc in system.rejected_updates.get(effect.ref, ())
        )

    def _check_write(self, effect: Effect) -> None:
        """Check consent, patient identity, unmapped fields and the uniqueness of the origin ID.

        See rule: linked-only, rule: patient-stays and rule: held-field.
        """
        side = effect.side
        collection = effect.collection
        doc = effect.after if effect.after is not None else effect.before or {}
        patient = patient_of(side, collection, doc)
        is_reassigned = (
            effect.op == "delete"
            and (collection, natural_key(side, collection, doc), patient) in self.reassigned
        )
        if (
            collection in PERSONAL
            and not (is_reassigned or self._is_misplaced(effect) or effect.ref in self.last_resorts)
            and not self._consented(patient, effect.requested_at)
            and not self.history.is_retraction(effect)
            and not self.is_forwarded((side, collection, effect.ref))
        ):
            self.problems.append(
                f"no-consent: {effect.op} of {collection} {effect.ref} at {side} without an active link"
            )
        if effect.op == "put" and (effect.before or {}).get(UNMAPPED_FIELD) != (effect.after or {}).get(
            UNMAPPED_FIELD
        ):
            self.problems.append(f"field-lost: {collection} {effect.ref} at {side} lost an unmapped field")
        if effect.op == "put" and collection != "policies":
            previous = patient_of(side, collection, effect.before or {})
            if self.current_number(previous) != self.current_number(patient):
                self.problems.append(
                    f"wrong-patient: {collection} {effect.ref} at {side} was moved to another patient"
                )
        if effect.op == "create" and effect.origin is not None:
            first = self._origins.setdefault((side, collection, effect.origin), effect.ref)
            if first != effect.ref:
                self.problems.append(
                    f"duplicate: {collection} {first} and {effect.ref} at {side} have the same origin ID"
                )

    def _check_duplicate(self, system: SystemModel, effect: Effect) -> None:
        """Check that medmost did not create a duplicate of a record that a search would have found."""
        duplicate = system.find_duplicate(effect.collection, effect.after or {}, excluding=effect.ref)
        if duplicate is None:
            return
        where = f"{effect.collection} {effect.ref} at {effect.side}"
        other = system.records_in(effect.collection)[duplicate]
        if (other.origin or "").startswith("mm-"):
            self.problems.append(f"duplicate: {where} was created although medmost had created {duplicate}")
        age = effect.at - self.touched.get((effect.side, effect.collection, duplicate), effect.at)
        if age - self.suspended_seconds(since=effect.at - age) > MAX_SEARCH_AGE:
            self.problems.append(
                f"duplicate: {where} was created although {duplicate} had existed for {age:.0f} s"
            )

    def is_forwarded(self, record: tuple[str, str, str]) -> bool:
        """Return whether the citizen booked this visit, and had no link before the clinic received it."""
        if not self.forwards or record[1] != "visits":
            return False
        firsts = [self.history.versions[other][0] for other in self.history.related(record) | {record}]
        return any(
            not self._consented(patient_of(first.side, "visits", first.after or {}), at)
            for first in firsts
            if (first.side, first.by) == ("gosuslugi", "person")
            for sent_at in [[other.at for other in firsts if (other.side, other.by) == ("emias", "medmost")]]
            for at in (first.at, min(sent_at, default=float("inf")) + WITHDRAWAL_GRACE_SECONDS + MAX_LATENCY)
        )

    def has_link(self, patient: str) -> bool:
        """Return whether the patient has an active link under a current or previous number."""
        current = self.current_number(patient)
        linked_numbers = [
            number for number, spans in self.links.items() if any(end == float("inf") for _, end in spans)
        ]
        return any(self.current_number(number) == current for number in linked_numbers)

    def _consented(self, patient: str | None, at: float) -> bool:
        current = self.current_number(patient)
        spans = [
            span
            for number, periods in self.links.items()
            if self.current_number(number) == current
            for span in periods
        ]
        return any(start <= at <= end + WITHDRAWAL_GRACE_SECONDS + MAX_LATENCY for start, end in spans)

    def _check_field_write(
        self, effect: Effect, tracked: TrackedField, previous: str | None, current: str | None
    ) -> None:
        """Check the patient, order and uniqueness of a value that medmost wrote to a tracked field."""
        side = effect.side
        ref = effect.ref
        field_key = (effect.side, effect.ref, tracked.name)
        entry = self.tokens.get(current or "")
        is_undone = self.history.undoes_move(effect, tracked.at(side))
        if is_undone:  # the earlier details return with the earlier time
            self._written.pop((*field_key, current or ""), None)
        if entry is not None and current is not None:
            self._observe(effect, entry, current)
            if not self.is_about(entry, patient_of(side, effect.collection, effect.after or {})):
                self.problems.append(
                    f"wrong-patient: {tracked.name} of another patient in {effect.collection} {ref} at {side}"
                )
            self._written[*field_key, current] += 1
            if (
                self._written[*field_key, current] > 1
                and effect.op == "put"
                and not self.is_resolved(ref, tracked.name, entry.at)
            ):
                self.problems.append(
                    f"duplicate: {tracked.name} {current!r} written again "
                    f"to {effect.collection} {ref} at {side}"
                )
            last = self._last_written.get(field_key)
            if (
                last is not None
                and effect.op == "put"
                and not self.is_resolved(ref, tracked.name, self.tokens[last].at)
            ):
                previous_entry = self.tokens[last]
                if (
                    previous_entry.side == entry.side
                    and previous_entry.n > entry.n
                    and previous_entry.ref == entry.ref
                ):
                    self.problems.append(
                        f"order: {tracked.name} of {effect.collection} {ref} at {side} "
                        f"reverted to {current!r}"
                    )
            self._last_written[field_key] = current
        if previous is not None and tracked.owner == "emias" and is_undone:
            self.undone.add(previous)
        elif (
            previous is not None
            and current is None
            and tracked.at(side) in self.history.cleared_details(effect)
            and self._may_be_blocked(effect)
        ):
            self.undone.add(previous)  # like the edits of a blocked copy that is deleted
        elif previous is not None and previous in self.tokens and effect.op != "create":
            self.overwritten.append((effect, tracked.name, previous, current))

    def _observe(self, effect: Effect, entry: EnteredValue, current: str) -> None:
        if entry.side == OTHER[effect.side] and current not in self._observed:
            self._observed.add(current)
            self.lags.append(effect.at - entry.at)
            if effect.op == "put":
                self.synced["edit"] += 1

    def _check_record_write(self, effect: Effect) -> None:
        side = effect.side
        collection = effect.collection
        if (
            collection == "policies"
            and (effect.before or {}).get(RARE_FIELD[side])
            and not (effect.after or {}).get(RARE_FIELD[side])
        ):
            just_released = 0 <= effect.requested_at - self.released_at <= RELEASE_GRACE_SECONDS
            # The response to that read can be delayed too.
            was_checked = effect.requested_at - self.old_schema_read_at <= RELEASE_GRACE_SECONDS + MAX_LATENCY
            if side == "emias" and just_released and was_checked:
                self.lost_in_release.add(effect.ref)
            else:
                self.problems.append(
                    f"field-lost: {RARE_FIELD[side]} of {effect.ref} at {side} was cleared "
                    "although no user cleared it"
                )
        if effect.op == "create":
            self.synced["create"] += 1
        elif effect.op == "delete":
            self.synced["delete"] += 1
            self._check_delete(effect)
        if collection == "visits" and effect.op == "put":
            previous = status_of(side, effect.before or {})
            current = status_of(side, effect.after or {})
            if previous != current:
                self.synced["status"] += 1
        if collection == "requests" and effect.after is not None:
            added = len(rows(side, effect.after)) - len(rows(side, effect.before) if effect.before else [])
            self.synced["row"] += max(0, added) if effect.op == "put" else 0
            self.problems += check_write(effect)

    def _check_delete(self, effect: Effect) -> None:
        """Check that a user deleted or superseded the counterpart, and that no new edit is lost."""
        side = effect.side
        collection = effect.collection
        keys = self.keys[side, collection, effect.ref]
        propagated = any(OTHER[side] in self.deleted.get((collection, key), ()) for key in keys)
        # The portal's attendance of a visit that the clinic has deleted cannot be canceled.
        is_attendance = (side, collection) == ("gosuslugi", "visits") and status_of(
            side, effect.before or {}
        ) in TOOK_PLACE
        if (
            self._is_misplaced(effect)
            or effect.ref in self.last_resorts
            or (propagated and is_attendance)
            or (self._may_be_blocked(effect) and self.history.is_retraction(effect))
        ):
            self.retracted.add(effect.ref)
        elif not propagated:
            self.problems.append(
                f"deleted: {collection} {effect.ref} deleted at {side} although no user deleted it"
            )
        self._check_safety_stop(effect, keys)
        edited_at = max((at for at, _ in self.statuses[side, effect.ref]), default=0.0)
        is_history = collection != "visits" or status_of(side, effect.before or {}) in TOOK_PLACE
        if side == "emias" and is_history and not self.is_resolved(effect.ref, "*", edited_at):
            self.problems.append(f"history: {collection} {effect.ref} deleted at emias without a review")
        if SOURCE_SYSTEM.get(collection) or effect.ref in self.retracted:
            return
        for tracked in TRACKED_FIELDS[collection]:
            value = normalize_value(tracked.value_type, get(effect.before or {}, tracked.at(side)))
            entry = self.tokens.get(value or "")
            if (
                entry
                and entry.side == side
                and OTHER[side] not in self.systems_by_value[value or ""]
                and tracked.owner != OTHER[side]
                and not self.is_resolved(effect.ref, tracked.name, entry.at)
            ):
                self.problems.append(
                    f"deleted: {collection} {effect.ref} deleted at {side} with new {tracked.name} {value!r}"
                )

    def _is_misplaced(self, effect: Effect) -> bool:
        """Return whether a write removes a synchronized record from a portal number that two people have."""
        return (
            (effect.side, effect.op) == ("gosuslugi", "delete")
            and effect.collection in PERSONAL
            and patient_of(effect.side, effect.collection, effect.before or {}) in self.shared_numbers
            and any(
                side == "emias"
                for side, _, _ in self.history.related((effect.side, effect.collection, effect.ref))
            )
        )

    def _may_be_blocked(self, effect: Effect) -> bool:
        """Return whether the scenario gave a cause to hold this record or to suspend its patient's link."""
        record = (effect.side, effect.collection, effect.ref)
        patient = patient_of(effect.side, effect.collection, effect.before or {})
        history = self.history
        known = {*self.links, *self.renamed, *self.renamed.values(), patient}
        numbers = [n for n in known if self.current_number(n) == self.current_number(patient)]
        related = history.related(record)
        policies = {policy for number in numbers for policy in history.with_key("policies", number)}
        versions = [version for other in related for version in history.versions[other]]
        created_at = history.versions[record][0].at - WITHDRAWAL_GRACE_SECONDS - MAX_LATENCY
        unlinked = [
            end
            for number in numbers
            for _, end in self.links.get(number, ())
            if created_at <= end <= effect.at
        ]
        rivals = related.union(*map(history.related, related))  # the source may have moved onto a duplicate
        creates = [
            v.side
            for other in rivals
            for v in history.versions[other]
            if v.op == "create" and (v.side, v.collection, (v.after or {}).get("movedFrom")) not in rivals
        ]
        return bool(
            unlinked
            or (
                not any(start <= created_at for number in numbers for start, _ in self.links.get(number, ()))
                and not any(v.by == "medmost" and v.op == "create" for v in versions)
            )
            or (related | policies) & self.substituted_records
            or any(map(is_invalid, versions))
            or len(creates) > len(set(creates))
            or len({patient_of(v.side, v.collection, v.after) for v in versions if v.after}) > 1
            or sum(history.versions[policy][0].by == "person" for policy in policies) > 1
        )

    def _check_safety_stop(self, effect: Effect, keys: set[Any]) -> None:
        """Check that a mass deletion stops for review.

        The limit is doubled because the count can reset once.
        """
        for deletion in self.mass_deletions:
            if (deletion.side, deletion.collection) != (
                OTHER[effect.side],
                effect.collection,
            ) or not keys & deletion.keys:
                continue
            deletion.propagated += not deletion.reviewed
            if deletion.propagated == 2 * deletion.allowed + 1:
                self.problems.append(
                    f"deletes: {deletion.propagated} of {len(deletion.keys)} deletes "
                    f"of {deletion.collection} propagated"
                )


def is_invalid(version: Effect) -> bool:
    """Return whether a version has an unknown code, or is a result with a member that no mapping defines."""
    doc = version.after or {}
    is_clinical = (version.side, version.collection) == ("emias", "results")
    return "?" in doc.values() or (is_clinical and UNMAPPED_FIELD in doc)
