"""The end of every transaction that changes pairs: the rules that follow from its changes, and the save."""

from collections.abc import Iterable

from medmost.domain.patients.attribution import is_contested
from medmost.domain.reasons import is_restricted
from medmost.domain.record import Side
from medmost.domain.states import Hold, PairState
from medmost.store.channels import documents
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.identity import erased, history
from medmost.sync.identity.history import Changes
from medmost.sync.identity.link_review import LinkReview, load_active
from medmost.sync.identity.policy_matching import match_policies
from medmost.sync.pairs.appointments.absent_doctors import track_absences
from medmost.sync.pairs.appointments.slot_copies import recheck_affected_slots
from medmost.sync.pairs.consents.authorization import Access, authorize
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.document_cards import request_comparison
from medmost.sync.pairs.patients import lost_reports
from medmost.sync.pairs.patients.erased_pairs import is_erased
from medmost.sync.pairs.patients.owners import related_numbers
from medmost.sync.pairs.patients.policy_changes import expedite_checks
from medmost.sync.pairs.patients.policy_identity import snapshot
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.results.reviews import keeps_signature
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.stops import safety_stops
from medmost.sync.waits import postpone, slot_waits, swaps


def finish(work: UnitOfWork, **entry: object) -> None:
    """Apply the rules that depend on the changes of a unit of work, and save it with one journal entry.

    Each step checks what has changed, so it costs no query otherwise.
    """
    swaps.hand_over_copies(work)  # first, because a replaced record is no deletion for a safety stop
    # Responses to medmost's own writes and operators' actions never count toward a safety stop.
    if work.received is not None:
        safety_stops.check_safety_stops(work)
        swaps.release_different_records(work, [work.rows[id_] for id_ in work.dirty])
    slot_waits.release_waiting_visits(work, work.received or ())
    swaps.release_handed_over_keys(work)
    slot_waits.refresh_stale_slots(work, work.received or ())
    rows = [work.rows[id_] for id_ in sorted(work.dirty)]
    new_numbers = _new_numbers(rows)
    has_new_versions = bool(work.received) or any(map(work.has_new_version, rows))
    _save(work, **entry)
    track_absences(work, rows)  # before `terms_at_load` is updated
    recheck_affected_slots(work, rows)
    changes = _changed_policies(work, [row for row in rows if row.patient_index])
    _review_identities(work, rows, changes, new_numbers)
    _compare_unlinked_cards(work, changes)
    if has_new_versions:
        postpone.release_children(work)
    policies = [row for row in rows if row.pair.is_policy]
    if policies and (has_new_versions or changes) and links.any_active(work.tx):
        work.due_sides |= compare_policies(work.tx, work.context, policies).due_sides


def compare_policies(tx: Transaction, context: Context, policies: Iterable[PairRow]) -> UnitOfWork:
    """Extend links to those of these policies that certainly have the same holder, and flag doubtful ones."""
    work = UnitOfWork(tx, context, "link.follow")
    link_ids = match_policies(work, policies)
    if work.dirty:
        finish(work, **({"links": link_ids} if link_ids else {}))
    if link_ids:
        review_links(tx, context, link_ids)
    return work


def review_links(tx: Transaction, context: Context, ids: Iterable[int]) -> list[PairRow]:
    """Review these links, and return the policies that they no longer cover."""
    review = LinkReview(UnitOfWork(tx, context, "link.review"))
    review.apply(load_active(tx, context, ids), set())
    finish(review.work)
    return review.dropped


def _save(work: UnitOfWork, **entry: object) -> None:
    """Reopen the reports that a rollback removed, delete the documents that may not be sent, and save."""
    rows = [work.rows[id_] for id_ in sorted(work.dirty)]
    for row in rows:
        if failures := row.pair.delivery.failures:  # they end with their deliveries
            row.pair.delivery.failures = {
                side: text for side, text in failures.items() if work.delivery(row.pair.id, Side(side))
            }
        if row.pair.ownership.disputed:
            lost_reports.attach(work.tx, work.context.cipher, row, work.waiting_reports)
    if withdrawn := [row.pair.id for row in rows if _loses_documents(work, row)]:
        documents.delete_unsent(work.tx, withdrawn)
    work.save(**entry)
    if work.context.uses_ferzl:
        expedite_checks(work.tx, work.context.cipher, [row.pair for row in rows if row.pair.is_policy])


def _loses_documents(work: UnitOfWork, row: PairRow) -> bool:
    if not work.context.declared_kind(row.pair.kind).sole_writer_sides:
        return False
    if row.pair.first_copy.awaits_clinic or row.pair.closed:
        return True
    if is_restricted(row.pair) and not keeps_signature(work, row.pair):
        return True
    return (
        row.state is PairState.NO_CONSENT
        and authorize(work, row.patient_index, row.pair) is Access.NO_CONSENT
    )


def _new_numbers(rows: list[PairRow]) -> set[bytes]:
    return {
        row.patient_index
        for row in rows
        if row.patient_index and (row.stored is None or row.stored.patient != row.patient_index)
    }


def _review_identities(
    work: UnitOfWork, rows: list[PairRow], changes: Changes, new_numbers: set[bytes]
) -> None:
    """Record who holds each number, and review the affected links and records."""
    new_numbers = {number for number in new_numbers if not is_erased(work, number)}
    erased.restore_history(work, new_numbers)
    history.record_changes(work, changes, new_numbers)
    numbers = related_numbers(work, {row.patient_index for row in rows if row.patient_index})
    work.numbers.expect(numbers)
    contested = {number for number in numbers if is_contested(work.numbers.history(number))}
    link_ids, affected = _dependents(work, changes)
    if not (link_ids or affected or contested or work.numbers.changed):
        return
    review = UnitOfWork(work.tx, work.context, "link.review", work.correlation)
    review.numbers.changed = work.numbers.changed
    work.numbers.changed = set()
    LinkReview(review, changes, affected=affected).apply(
        load_active(work.tx, work.context, link_ids), contested
    )
    if any(review.rows[id_].pair.is_policy for id_ in review.dirty):
        finish(review)  # a policy that was held or released affects its link in turn
    else:
        _save(review)
    work.due_sides |= review.due_sides


def _compare_unlinked_cards(work: UnitOfWork, changes: Changes) -> None:
    """Compare changed cards with the documents that were registered before their consents ended."""
    edited = [work.rows[id_].patient_index for id_, before in changes.items() if before]
    if not (edited and work.context.document_kinds):
        return
    review = UnitOfWork(work.tx, work.context, "link.review", work.correlation)
    unlinked = [review.group(number) for number in edited if number and not review.linked(number)]
    if rows := request_comparison(review, set[bytes]().union(*unlinked)):
        for row in rows:
            replan(review, row)
        _save(review)
        work.due_sides |= review.due_sides


def _changed_policies(work: UnitOfWork, rows: list[PairRow]) -> Changes:
    changes = {}
    for row in rows:
        if row.pair.is_policy:
            before = work.policies_at_load.get(row.pair.id)
            now = snapshot(work.context, row)
            if before != now:
                changes[row.pair.id] = before
                work.policies_at_load[row.pair.id] = now
    return changes


def _dependents(work: UnitOfWork, changes: Changes) -> tuple[set[int], set[bytes]]:
    """Return the links of changed policies, and the numbers whose quarantine has started or ended."""
    ids = [
        id_
        for id_, before in changes.items()
        if not (before and work.policies_at_load[id_].is_copy_of(before))
    ]
    numbers = {number for id_ in ids if (number := work.rows[id_].patient_index)}
    link_ids = links.ids_of_policies(work.tx, ids, numbers)
    quarantined = set[bytes]()
    for id_ in ids:
        if (before := changes[id_]) is not None and before.number is not None:
            if status := work.link_status(before.number):
                link_ids.add(status.id)
            if (before.hold == Hold.QUARANTINED) != (work.rows[id_].pair.hold == Hold.QUARANTINED):
                quarantined |= work.group(before.number)  # affects visits booked without a link
    return link_ids, quarantined
