"""Compare policies with those of linked patients, and extend a link if the holder is certainly the same."""

from collections.abc import Iterable
from typing import Final

from medmost.domain.consents.consent import Suspension
from medmost.domain.patients.identity import (
    IdentityVerdict,
    name_and_birth,
    person_of,
    same_holder,
    shares_snils_with_consenter,
)
from medmost.domain.record import BOTH, POLICY, Fields, Side
from medmost.domain.states import PairState
from medmost.store.records import counterparts, pairs
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import patients
from medmost.sync.pairs.replan import identifying_fields, replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet

NEW_POLICY: Final = "MM-NEW-POLICY"


def match_policies(work: UnitOfWork, policies: Iterable[PairRow]) -> list[int]:
    """Compare these policies with all candidates for the same holder. Return the IDs of the extended links.

    An ambiguous match is flagged for manual review. The caller finishes `work` and then reviews the links.
    """
    candidates = load_candidates(work, policies)
    link_ids = []
    for id_ in sorted(candidates):
        row = work.rows[id_]
        linked = _compare(work, row, [work.rows[other] for other in sorted(candidates[id_])])
        link_ids += [] if linked is None else extend_link(work, row, linked)
    return link_ids


def with_similar_policies(work: UnitOfWork, policies: Iterable[PairRow]) -> set[int]:
    """Return the IDs of the policies that may have the same holder as another policy."""
    return set(load_candidates(work, policies))


def load_candidates(work: UnitOfWork, policies: Iterable[PairRow]) -> dict[int, set[int]]:
    """Load the policies that may have the same holders, and return the candidate IDs for each policy.

    Candidates share a SNILS, or are linked and have the same name and birth date.
    """
    rows = {row.pair.id: row for row in policies}
    snils = {id_: row.snils | patients.reported_snils(row.pair) for id_, row in rows.items()}
    fields_by_id = {
        id_: fields for id_, row in rows.items() if (fields := last_known_fields(row)) is not None
    }
    person_keys = {
        id_: key
        for id_, fields in fields_by_id.items()
        if (key := name_and_birth(person_of(fields))) is not None
    }
    linked = links.active(work.tx, {row.patient_index for row in rows.values() if row.patient_index})
    if linked_people := {id_: key for id_, key in person_keys.items() if rows[id_].patient_index in linked}:
        patients.index_people(work.tx, work.context.cipher, linked_people)
    candidates = patients.find_similar(work.tx, work.context.cipher, snils, person_keys)
    work.load(candidates)
    return candidates


def _compare(work: UnitOfWork, row: PairRow, others: list[PairRow]) -> PairRow | None:
    """Return the linked policy that certainly has the same holder, if any. Flag an ambiguous match."""
    ambiguous_id = None
    # A held pair is skipped because it is already awaiting manual review.
    if not (row.pair.closed or row.pair.hold or work.linked(row.patient_index)):
        for other in others:
            if other.pair.hold or not _is_extensible(work, other) or is_excluded_by_user(work, row, other):
                continue
            verdict = _verdict(row, other).answer
            if verdict == "same" and _matches_consenter(work, row, other):
                return other
            if verdict != "different" and ambiguous_id is None:
                ambiguous_id = other.pair.id
    if ambiguous_id != row.pair.ownership.may_follow:
        if row.pair.ownership.may_follow is None:
            work.emit_event("ambiguous", "", POLICY, NEW_POLICY)
        set_review(work, row, ambiguous_id)
    return None


def set_review(work: UnitOfWork, row: PairRow, linked_id: int | None) -> None:
    """Start or end the review of whether a policy belongs to the holder of a linked policy."""
    if row.pair.ownership.may_follow is not None:
        reread_records(work, row.pair.ownership.may_follow)
    row.pair.ownership.may_follow = linked_id
    replan(work, row)


def _is_extensible(work: WorkingSet, policy: PairRow) -> bool:
    """Return whether a policy has a link and is known to describe the person who consented."""
    status = work.link_status(policy.patient_index)
    if status is None or status.suspension not in (None, Suspension.POLICY_DELETED, Suspension.UNCHECKED):
        return False
    # The number of a deleted policy may be linked for another patient by now.
    return not policy.pair.closed or not patients.has_successor(work.tx, policy.pair.id)


def _matches_consenter(work: WorkingSet, row: PairRow, linked: PairRow) -> bool:
    status = work.link_status(linked.patient_index)
    link = None if status is None else links.by_id(work.tx, work.context.cipher, status.id)
    person = person_of(last_known_fields(row) or {})
    return link is not None and (link.holder is None or shares_snils_with_consenter(link.holder, person))


def is_excluded_by_user(work: UnitOfWork, row: PairRow, linked: PairRow) -> bool:
    """Return whether a user has already decided that the link does not apply to this policy."""
    relation = patients.relation(work.tx, row.pair.id, linked.pair.id)
    return relation == "another" or (relation == "beside" and not (ended(row) or ended(linked)))


def _verdict(row: PairRow, other: PairRow) -> IdentityVerdict:
    fields = last_known_fields(row)
    other_fields = last_known_fields(other)
    if fields is None or other_fields is None:  # unreadable; compared again when it becomes readable
        return IdentityVerdict("different")
    return same_holder(person_of(fields), person_of(other_fields))


def last_known_fields(row: PairRow) -> Fields | None:
    """Return the policy's current fields, or its baseline if it was deleted."""
    return identifying_fields(row.pair) or row.pair.emias.baseline or row.pair.gosuslugi.baseline


def ended(row: PairRow) -> bool:
    """Return whether the policy is no longer in force or was deleted."""
    fields = identifying_fields(row.pair)
    return row.pair.closed or fields is None or fields.get("status") == "closed"


def extend_link(work: UnitOfWork, row: PairRow, linked: PairRow) -> list[int]:
    """Extend the link of `linked` to `row`, and schedule the waiting records to be read.

    Return the IDs of the patient's links.
    """
    patients.relate(work.tx, row.pair.id, linked.pair.id, "same")
    work.invalidate_patient_cache()
    set_review(work, row, None)
    group = work.group(row.patient_index) if row.patient_index else frozenset[bytes]()
    kinds = [name for name, mapping in work.context.mappings.items() if mapping.kind.personal]
    ids = [
        id_ for patient_index in sorted(group) for id_ in pairs.ids_of_patient(work.tx, patient_index, kinds)
    ]
    work.load(ids)
    for id_ in ids:
        if work.rows[id_].state == PairState.NO_CONSENT:
            replan(work, work.rows[id_])
    work.context.schema_watch.to_read.update(BOTH)
    return [link.id for link in links.of_patients(work.tx, work.context.cipher, group)]


def reread_records(work: UnitOfWork, policy_id: int) -> None:
    """Request a read of a linked patient's EMIAS records after the review of another card has ended."""
    work.load([policy_id])
    number = work.rows[policy_id].patient_index if policy_id in work.rows else None
    kinds = [name for name, mapping in work.context.mappings.items() if mapping.kind.personal]
    for index in sorted(work.group(number)) if number else ():
        for kind, side, ref in counterparts.of_pairs(work.tx, pairs.ids_of_patient(work.tx, index, kinds)):
            if side == Side.EMIAS:
                work.request_read(kind, Side.EMIAS, ref)
