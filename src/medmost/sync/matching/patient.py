"""Verify that a record belongs to the patient of its pair.

Each pair is encrypted for one patient, and data that refers to another patient is an incident. When two
policy records are first matched, `domain.patients.identity` must confirm that they describe the same person.
If a known record refers to a different patient, for example because of a faulty portal cache, the pair is
quarantined and the record is neither stored nor sent (rule: patient-stays).
"""

from medmost.domain.kinds import Kind
from medmost.domain.patients.identity import (
    ATTRIBUTES,
    compare_with_consenter,
    has_other_policy,
    has_same_name,
    may_be_different_patients,
    person_of,
    same_person,
)
from medmost.domain.reads.restores import compare_times
from medmost.domain.record import BOTH, OTHER_ONCE, Doc, Fields, Reading, Side
from medmost.domain.states import Hold, Presence
from medmost.store import settings
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.patients.owners import number_at
from medmost.sync.pairs.patients.policy_identity import Card
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

OTHER_PERSON = "MM-OTHER-PERSON"


# ---------------------------------------------------------------- inbound records
def refers_to_other_patient(work: UnitOfWork, row: PairRow, mapped: MappedObservation) -> bool:
    """Return whether this version of a known record refers to a different patient than its pair."""
    observation = mapped.observation
    kind = work.context.kind(mapped.observation.kind)
    if kind.personal:
        if observation.version < row.pair.side(observation.side).version:
            return False  # an older version may refer to a previous patient, and it is never stored
        observed_patient = mapped.patient_index
        return (
            observed_patient is not None
            and row.patient_index is not None
            and not work.same_patient(row.patient_index, observed_patient)
        )
    if not kind.is_policy or mapped.identity_confirmed or mapped.reading is None or mapped.reading.problems:
        return False
    stored_fields = row.pair.side(mapped.observation.side).current
    # The patient's identity is already in question, and a corrected record resolves it.
    under_review = Hold.IDENTITY in row.pair.holds and row.pair.hold != Hold.QUARANTINED
    return (
        stored_fields is not None
        and not under_review
        and (
            is_other_person(stored_fields, mapped.reading.fields)
            or _departs_from_consenter(work, row, stored_fields, mapped.reading.fields)
            or _may_reuse_lost_id(work, row, mapped, stored_fields, mapped.reading.fields)
        )
    )


def _may_reuse_lost_id(
    work: UnitOfWork, row: PairRow, mapped: MappedObservation, stored_fields: Fields, new_fields: Fields
) -> bool:
    """Return whether a similar patient may have received a lost card's ID (rule: restored-system).

    Both systems are paused for a restore. A correction would move the link before the operator has stated the
    time of the backup, whereas a quarantined card can still be detached. Without a pause, a correction is
    more likely, unless it would move a link to another name, or replace the last name and the birth date.
    """
    observation = mapped.observation
    is_renumbered = stored_fields.get("policy_number") != new_fields.get("policy_number")
    if observation.side is not Side.EMIAS or not is_renumbered:
        return False
    if Hold.DUPLICATE in row.pair.holds:  # a newborn's card can have the mother's number at first
        return False
    previous, current = person_of(stored_fields), person_of(new_fields)
    is_later = compare_times(row.pair.emias.modified_ms, observation.modified_ms) > 0
    if not (is_later and has_other_policy(previous, current)):
        return False
    is_dissimilar = {"last_name", "birth_date"}.issubset(compare_with_consenter(previous, current).reasons)
    would_move_link = work.linked(row.patient_index) and not has_same_name(previous, current)
    is_paused = settings.paused_systems(work.tx).issuperset(side.value for side in BOTH)
    return is_paused or would_move_link or is_dissimilar


def _departs_from_consenter(
    work: UnitOfWork, row: PairRow, stored_fields: Fields, new_fields: Fields
) -> bool:
    """Return whether this edit completes a series of small edits that replaced the person who consented."""
    status = work.link_status(row.patient_index)
    if status is None or [*map(stored_fields.get, ATTRIBUTES)] == [*map(new_fields.get, ATTRIBUTES)]:
        return False
    link = links.by_id(work.tx, work.context.cipher, status.id)
    holder = None if link is None else link.confirmed.get(row.pair.id) or link.holder
    if holder is None:
        return False
    before, after = (
        compare_with_consenter(holder, person_of(fields)) for fields in (stored_fields, new_fields)
    )
    return after.answer == "different" and before.answer != "different"


def is_other_person(stored_fields: Fields, new_fields: Fields) -> bool:
    """Return whether the new fields of a record describe a different person.

    If the ref is the same and only the policy number has changed, the change is a correction.
    """
    if [*map(stored_fields.get, ATTRIBUTES)] == [*map(new_fields.get, ATTRIBUTES)]:
        return False
    numbers = {str(fields.get("policy_number")) for fields in (stored_fields, new_fields)}
    return (
        same_person(person_of(stored_fields, numbers), person_of(new_fields, numbers)).answer == "different"
    )


def check_same_person(work: UnitOfWork, row: PairRow, mapped: MappedObservation) -> None:
    """Hold the pair that a record joins if its sides may describe different patients.

    No data is propagated while the pair is held.
    """
    kind = work.context.kind(row.pair.kind)
    new_fields = mapped.reading.fields if mapped.reading is not None and not mapped.reading.problems else None
    other = row.pair.side(mapped.observation.side.other)
    if other.presence == Presence.HERE and may_be_different_patients(
        kind.is_policy, other.current, new_fields
    ):
        row.pair.holds.add(Hold.IDENTITY)
        work.emit_event("ambiguous", mapped.observation.side.value, kind.name, "MM-IDENTITY")


def run_deferred_identity_check(
    work: UnitOfWork, row: PairRow, mapped: MappedObservation, *, first: bool
) -> None:
    """Run the deferred identity check for two records that were matched while one was unreadable."""
    if (
        first
        and not row.pair.hold
        and not mapped.identity_confirmed
        and all(row.pair.side(side).baseline is None for side in BOTH)
    ):
        check_same_person(work, row, mapped)
    release_identity_hold(row)


def release_identity_hold(row: PairRow) -> None:
    """Release an identity hold automatically if the records match after a correction."""
    gosuslugi_fields = row.pair.gosuslugi.current
    emias_fields = row.pair.emias.current
    if (
        row.pair.hold == Hold.IDENTITY
        and row.pair.is_policy
        and gosuslugi_fields is not None
        and emias_fields is not None
        and not may_be_different_patients(True, gosuslugi_fields, emias_fields)
    ):
        row.pair.holds.discard(Hold.IDENTITY)


def response_has_other_patient(row: PairRow, side: Side, response: Reading | None) -> bool:
    """Return whether the response to a policy write contains another patient's record."""
    sent = row.pair.side(side).sent
    if response is None or response.problems or sent is None:
        return False
    numbers = sent.fields.get("policy_number"), response.fields.get("policy_number")
    if sent.op == "create" and None not in numbers and numbers[0] != numbers[1]:
        # A new record must have the number that it was created with, even if the patients are similar.
        return True
    return is_other_person({**(row.pair.side(side).current or {}), **sent.fields}, response.fields)


# ---------------------------------------------------------------- outbound writes
def is_for_this_patient(work: UnitOfWork, row: PairRow, kind: Kind, side: Side, doc: Doc | None) -> bool:
    """Return whether a write refers to the patient of its pair (rule: patient-stays).

    The check covers both stored records and the exact document that is about to be sent.
    """
    context = work.context
    name = context.patient_field(kind)
    if name is None:
        return not kind.personal
    field_sets = [row.pair.side(pair_side).current for pair_side in BOTH]
    # If the policy number has moved to another path, a record with a known ref still belongs to its patient.
    if doc is not None:
        patient = context.mappings[kind.name].read_field(name, side, doc)
        field_sets.append(context.schema_watch.with_held_values((side, kind.name), patient, row).fields)
    patient_indexes = [context.patient_index(kind, fields) for fields in field_sets if fields is not None]
    if kind.personal:
        return all(work.same_patient(row.patient_index, index) for index in patient_indexes)
    if kind.is_policy and doc is not None:
        return patient_indexes[-1] in patient_indexes[:-1] or work.same_patient(
            row.patient_index, patient_indexes[-1]
        )
    return True


def quarantine(work: UnitOfWork, row: PairRow, side: Side) -> None:
    """Quarantine the pair, notify operators and record the incident in the journal.

    Unconfirmed writes remain unconfirmed.
    """
    row.pair.side(side).mismatched = row.pair.is_policy
    row.pair.side(side).reread = OTHER_ONCE
    if row.pair.hold != Hold.QUARANTINED:
        row.pair.holds.add(Hold.QUARANTINED)
        row.pair.side(side.other).reread = None
        row.pair.side(side.other).mismatched = False  # it may remain from an earlier quarantine
        work.emit_event("quarantined", side.value, row.pair.kind, OTHER_PERSON)
        work.add_journal_note("incident", f"{OTHER_PERSON} {side.value}")
    replan(work, row)


def quarantine_observed(work: UnitOfWork, row: PairRow, mapped: MappedObservation) -> bool:
    """Quarantine the pair because of this version of its record. Return False if that changes nothing."""
    side = mapped.observation.side
    is_policy = row.pair.is_policy
    state = row.pair.side(side)
    version = mapped.observation.version
    # A version that is not newer comes from a faulty cache, so it says nothing about the policy's holder.
    if is_policy and version > max(state.version, state.unstored_version):
        assert mapped.reading is not None  # a tombstone describes no patient
        work.unstored_cards[row.pair.id, side] = Card.of(mapped.reading.fields, mapped.observation)
        state.unstored_version = version
        work.dirty.add(row.pair.id)
    # Every poll returns the record until it has been reviewed.
    if row.pair.hold == Hold.QUARANTINED and (not is_policy or row.pair.side(side).mismatched):
        return False
    quarantine(work, row, side)
    return True


def record_reread(work: UnitOfWork, row: PairRow, mapped: MappedObservation, *, is_direct: bool) -> None:
    """Record whose data a quarantined record now contains, so that retractions can pass.

    A change of patient is confirmed only if a direct read repeats it, and only in a new version.
    """
    state = row.pair.side(mapped.observation.side)
    version = mapped.observation.version
    if mapped.patient_index is None or version < state.version:
        return
    previous = state.reread
    # The number may have passed to another patient, although the record is unchanged.
    is_unchanged = mapped.patient_index == number_at(work, row, mapped.observation.side)
    if is_unchanged or not refers_to_other_patient(work, row, mapped):
        state.reread = "expected"
    elif previous != "other":
        state.reread = (
            "other" if is_direct and previous == OTHER_ONCE and version > state.version else OTHER_ONCE
        )
    if state.reread != previous:
        replan(work, row)


def quarantine_ref(tx: Transaction, context: Context, kind: str, side: Side, ref: str) -> bool:
    """Quarantine the pair of `ref` after a read of that ref returned a different record.

    Return False if the ref has no open pair.
    """
    work = UnitOfWork(tx, context, "incident")
    id_, _ = work.alias(kind, side, ref)
    row = work.rows.get(id_ or 0)
    if row is None or row.pair.closed:
        return False
    quarantine(work, row, side)
    finish(work)
    return True
