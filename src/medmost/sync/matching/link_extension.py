"""Extend a link to a patient's new policy, or request manual review if the holder is uncertain.

After the link is extended, both policy numbers resolve to the same patient (rule: former-numbers-count), so
the records of both policies are synchronized.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from medmost.domain.consent import Suspension
from medmost.domain.identity import (
    IdentityVerdict,
    name_and_birth,
    person_of,
    same_holder,
    shares_snils_with_consenter,
)
from medmost.domain.kinds import POLICY
from medmost.domain.record import BOTH, Fields
from medmost.domain.states import PairState
from medmost.store import settings
from medmost.store.records import links, pairs, patients
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.commit import commit
from medmost.sync.identity.link_review import review_links
from medmost.sync.matching.reassignment import reread_records
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import identifying_fields, replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet

NEW_POLICY: Final = "MM-NEW-POLICY"
SEARCH: Final = "new_policies.search"
"""The setting that stores the progress of the post-upgrade search: its phase and the last pair ID."""
BATCH_SIZE: Final = 200
"""The number of policies searched in one transaction."""


# ---------------------------------------------------------------- automatic matching
def match_changed_policies(work: UnitOfWork) -> None:
    """Compare the policies that were just ingested with the policies of linked patients."""
    changed = [work.rows[id_] for id_ in sorted(work.dirty)]
    policies = [row for row in changed if row.pair.kind == POLICY]
    if policies and links.any_active(work.tx):
        work.due_sides |= compare_policies(work.tx, work.context, policies).due_sides


def with_similar_policies(work: UnitOfWork, policies: Iterable[PairRow]) -> set[int]:
    """Return the IDs of the policies that may have the same holder as another policy."""
    return set(_load_candidates(work, policies))


def compare_policies(tx: Transaction, context: Context, policies: Iterable[PairRow]) -> UnitOfWork:
    """Compare these policies with all candidates for the same holder, and store the result.

    A link is extended to a policy that certainly has the same holder. An ambiguous match is flagged for
    manual review.
    """
    work = UnitOfWork(tx, context, "link.follow")
    candidates = _load_candidates(work, policies)
    link_ids = []
    for id_ in sorted(candidates):
        row = work.rows[id_]
        linked = _compare(work, row, [work.rows[other] for other in sorted(candidates[id_])])
        link_ids += [] if linked is None else _extend_link(work, row, linked)
    if work.dirty:
        commit(work, **({"links": link_ids} if link_ids else {}))
    if link_ids:
        review_links(tx, context, link_ids)
    return work


def _load_candidates(work: UnitOfWork, policies: Iterable[PairRow]) -> dict[int, set[int]]:
    """Load the policies that may have the same holders, and return the candidate IDs for each policy.

    Candidates share a SNILS, or are linked and have the same name and birth date.
    """
    rows = {row.pair.id: row for row in policies}
    snils = {id_: row.snils | patients.reported_snils(row.pair) for id_, row in rows.items()}
    fields_by_id = {
        id_: fields for id_, row in rows.items() if (fields := _last_known_fields(row)) is not None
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
            if other.pair.hold or not _is_extensible(work, other) or _is_excluded_by_user(work, row, other):
                continue
            verdict = _verdict(row, other).answer
            if verdict == "same" and _matches_consenter(work, row, other):
                return other
            if verdict != "different" and ambiguous_id is None:
                ambiguous_id = other.pair.id
    if ambiguous_id != row.pair.may_follow:
        if row.pair.may_follow is None:
            work.emit_event("ambiguous", "", POLICY, NEW_POLICY)
        _set_review(work, row, ambiguous_id)
    return None


def _set_review(work: UnitOfWork, row: PairRow, linked_id: int | None) -> None:
    """Start or end the review of whether a policy belongs to the holder of a linked policy."""
    if row.pair.may_follow is not None:
        reread_records(work, row.pair.may_follow)
    row.pair.may_follow = linked_id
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
    person = person_of(_last_known_fields(row) or {})
    return link is not None and (link.holder is None or shares_snils_with_consenter(link.holder, person))


def _is_excluded_by_user(work: UnitOfWork, row: PairRow, linked: PairRow) -> bool:
    """Return whether a user has already decided that the link does not apply to this policy."""
    relation = patients.relation(work.tx, row.pair.id, linked.pair.id)
    return relation == "another" or (relation == "beside" and not (ended(row) or ended(linked)))


def _verdict(row: PairRow, other: PairRow) -> IdentityVerdict:
    fields, other_fields = _last_known_fields(row), _last_known_fields(other)
    if fields is None or other_fields is None:  # unreadable; compared again when it becomes readable
        return IdentityVerdict("different")
    return same_holder(person_of(fields), person_of(other_fields))


def _last_known_fields(row: PairRow) -> Fields | None:
    """Return the policy's current fields, or its baseline if it was deleted."""
    return identifying_fields(row.pair) or row.pair.emias.baseline or row.pair.gosuslugi.baseline


def ended(row: PairRow) -> bool:
    """Return whether the policy is no longer in force or was deleted."""
    fields = identifying_fields(row.pair)
    return row.pair.closed or fields is None or fields.get("status") == "closed"


def _extend_link(work: UnitOfWork, row: PairRow, linked: PairRow) -> list[int]:
    """Extend the link of `linked` to `row`, and schedule the waiting records to be read.

    Return the IDs of the patient's links.
    """
    patients.relate(work.tx, row.pair.id, linked.pair.id, "same")
    work.invalidate_patient_cache()
    _set_review(work, row, None)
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


def _extend_confirmed(work: UnitOfWork, row: PairRow, linked: PairRow, **entry: object) -> list[int]:
    """Extend a link to a policy that an operator, the citizen or a register has confirmed, and commit."""
    tx, cipher = work.tx, work.context.cipher
    ids = _extend_link(work, row, linked)
    extended = [link for id_ in ids if (link := links.by_id(tx, cipher, id_))]
    for link in extended:
        link.confirmed[row.pair.id] = person_of(_last_known_fields(row) or {})
    links.save(tx, cipher, extended)
    commit(work, links=ids, **entry)
    review_links(tx, work.context, ids)
    return ids


def search_next_batch(tx: Transaction, context: Context) -> bool:
    """Compare the next batch of policies that existed before an upgrade, and return whether more remain.

    Linked policies are processed first. Their holders can be found by SNILS immediately, but by name and
    birth date only after this step has indexed them.
    """
    position = settings.setting(tx, SEARCH)
    if not position:
        return False
    phase, _, after = position.partition(" ")
    ids = pairs.ids_of_policies(tx, int(after), BATCH_SIZE, linked=phase == "linked")
    work = WorkingSet(tx, context)
    work.load(ids)
    compare_policies(tx, context, [work.rows[id_] for id_ in ids])
    next_phase = {"linked": "all 0", "all": ""}[phase]
    next_position = f"{phase} {ids[-1]}" if ids else next_phase
    settings.set_setting(tx, SEARCH, next_position)
    return bool(next_position)


# ---------------------------------------------------------------- manual decisions


def record_holder_decision(tx: Transaction, context: Context, id_: int, *, same: bool, actor: str) -> bool:
    """Record whether the policy belongs to the linked patient (`same`) or to a different patient.

    Return False if no review is pending for the policy.
    """
    work = UnitOfWork(tx, context, "link.follow")
    work.load([id_])
    row = work.rows.get(id_)
    if row is None or row.pair.may_follow is None:
        return False
    work.load([row.pair.may_follow])
    linked = work.rows[row.pair.may_follow]
    if same:
        _extend_confirmed(work, row, linked, actor=actor)
    else:
        patients.relate(tx, row.pair.id, linked.pair.id, "another")
        _set_review(work, row, None)
        commit(work, another_person=True, actor=actor)
        match_changed_policies(work)  # it may also be similar to another linked policy
    return True


def extend_account_link(
    tx: Transaction, context: Context, account: str, number: str, *, proven: bool
) -> int | None:
    """Extend the account's link to the policy with this number.

    This is allowed if a review of exactly these two policies is pending. If `proven` is true, the account is
    verified as the holder of the new policy, and it is also allowed if the linked policy has ended and the
    new policy is in force.

    Return the link ID, or None if the change is not allowed.
    """
    link_id = _covering_link(tx, context, account, number)
    if link_id is not None:
        return link_id
    work = UnitOfWork(tx, context, "link.follow")
    policies = _current_and_new_policy(work, account, number, proven=proven)
    if policies is None:
        return None
    linked, row = policies
    return _extend_confirmed(work, row, linked)[0]


def extend_confirmed_link(
    tx: Transaction, context: Context, linked: int, number: str, by: str
) -> PairRow | None:
    """Extend a policy's link to this number after a registry has confirmed that the holder is the same.

    Both policies must have the same SNILS and birth date in EMIAS, and no user may have decided otherwise.
    `by` names the source of the confirmation for the journal.

    Return the other policy, or None if the change is not allowed.
    """
    work = UnitOfWork(tx, context, "link.follow")
    work.load([linked])
    row = _policy_of(work, links.patient_index(context.cipher, number))
    linked_row = work.rows.get(linked)
    if row is None or linked_row is None or row.pair.hold or linked_row.pair.hold:
        return None
    if (
        work.linked(row.patient_index)
        or not work.linked(linked_row.patient_index)
        or _is_excluded_by_user(work, row, linked_row)
    ):
        return None
    holder, linked_holder = (person_of(policy.pair.emias.current or {}) for policy in (row, linked_row))
    same_identity = (holder.snils, holder.birth_date) == (linked_holder.snils, linked_holder.birth_date)
    if not same_identity or holder.snils is None or holder.birth_date is None:
        return None
    _extend_confirmed(work, row, linked_row, confirmed_by=by)
    return row


def _covering_link(tx: Transaction, context: Context, account: str, number: str) -> int | None:
    """Return the ID of the account's link if it was created for another number of the same patient."""
    group = patients.group(tx, links.patient_index(context.cipher, number))
    for link in links.of_accounts(tx, context.cipher, [account]):
        has_moved = bool(link.previous_numbers) and link.suspension is None
        if (has_moved or link.policy_number != number) and links.patient_index(
            context.cipher, link.policy_number
        ) in group:
            return link.id
    return None


def can_extend_account_link(tx: Transaction, context: Context, account: str, number: str) -> bool:
    """Return whether the account holder may extend the current link to the policy with this number."""
    return _current_and_new_policy(WorkingSet(tx, context), account, number, proven=True) is not None


def _current_and_new_policy(
    work: WorkingSet, account: str, number: str, *, proven: bool
) -> tuple[PairRow, PairRow] | None:
    current_links = links.of_accounts(work.tx, work.context.cipher, [account])
    if not current_links:
        return None
    linked, row = (
        _policy_of(work, links.patient_index(work.context.cipher, policy_number))
        for policy_number in (current_links[0].policy_number, number)
    )
    if linked is None or row is None or work.linked(row.patient_index):
        return None
    review_pending = row.pair.may_follow == linked.pair.id
    return (linked, row) if review_pending or (proven and ended(linked) and not ended(row)) else None


def _policy_of(work: WorkingSet, patient: bytes) -> PairRow | None:
    """Return the patient's most recent policy, preferring a pair that is not closed."""
    ids = pairs.ids_of_patient(work.tx, patient, [POLICY])
    work.load(ids)
    return max(
        (work.rows[id_] for id_ in ids), key=lambda row: (not row.pair.closed, row.pair.id), default=None
    )


# ---------------------------------------------------------------- link creation and revocation
def compare_linked(tx: Transaction, context: Context, patient: bytes, *, chosen: bool = False) -> None:
    """Compare a patient's policies again after a link was created or revoked.

    If `chosen` is true, the patient selected this policy from those in force, and the others remain unlinked.
    """
    work = UnitOfWork(tx, context, "link.follow")
    row = _policy_of(work, patient)
    if row is None:
        return
    for other in (
        [work.rows[id_] for id_ in _load_candidates(work, [row]).get(row.pair.id, ())] if chosen else ()
    ):
        if not work.linked(other.patient_index):
            patients.relate(tx, other.pair.id, row.pair.id, "beside")
    compare_policies(tx, context, [row])
