"""Extend a link to a patient's new policy, or request manual review if the holder is uncertain.

After the link is extended, both policy numbers resolve to the same patient (rule: former-numbers-count), so
the records of both policies are synchronized.
"""

from typing import Final

from medmost.domain.patients.identity import (
    person_of,
)
from medmost.domain.record import POLICY
from medmost.store import settings
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.sync.commit import compare_policies, finish, review_links
from medmost.sync.identity.policy_matching import (
    ended,
    extend_link,
    is_excluded_by_user,
    last_known_fields,
    load_candidates,
    set_review,
)
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet

SEARCH: Final = "new_policies.search"
"""The setting that stores the progress of the post-upgrade search: its phase and the last pair ID."""
BATCH_SIZE: Final = 200
"""The number of policies searched in one transaction."""


def _extend_confirmed(work: UnitOfWork, row: PairRow, linked: PairRow, **entry: object) -> list[int]:
    """Extend a link to a policy that an operator, the citizen or a register has confirmed, and commit."""
    tx = work.tx
    cipher = work.context.cipher
    ids = extend_link(work, row, linked)
    extended = [link for id_ in ids if (link := links.by_id(tx, cipher, id_))]
    for link in extended:
        link.confirmed[row.pair.id] = person_of(last_known_fields(row) or {})
    links.save(tx, cipher, extended)
    finish(work, links=ids, **entry)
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
    ids, last = pairs.page_of_policies(tx, int(after), BATCH_SIZE, linked=phase == "linked")
    work = WorkingSet(tx, context)
    work.load(ids)
    compare_policies(tx, context, [work.rows[id_] for id_ in ids])
    next_phase = {"linked": "all 0", "all": ""}[phase]
    next_position = next_phase if last is None else f"{phase} {last}"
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
    if row is None or row.pair.ownership.may_follow is None:
        return False
    work.load([row.pair.ownership.may_follow])
    linked = work.rows[row.pair.ownership.may_follow]
    if same:
        _extend_confirmed(work, row, linked, actor=actor)
    else:
        patients.relate(tx, row.pair.id, linked.pair.id, "another")
        set_review(work, row, None)
        finish(work, another_person=True, actor=actor)
        compare_policies(tx, context, [row])  # it may also be similar to another linked policy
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
        or is_excluded_by_user(work, row, linked_row)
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
    review_pending = row.pair.ownership.may_follow == linked.pair.id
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
        [work.rows[id_] for id_ in load_candidates(work, [row]).get(row.pair.id, ())] if chosen else ()
    ):
        if not work.linked(other.patient_index):
            patients.relate(tx, other.pair.id, row.pair.id, "beside")
    compare_policies(tx, context, [row])
