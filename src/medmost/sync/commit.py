"""Saves a unit of work and applies the identity rules to its changes, in the same transaction."""

from __future__ import annotations

from medmost.domain.attribution import is_contested
from medmost.domain.kinds import POLICY
from medmost.domain.states import Hold
from medmost.store.records import links
from medmost.store.records.pairs import PairRow
from medmost.sync.identity import erased, history
from medmost.sync.identity.history import Changes
from medmost.sync.identity.link_review import LinkReview, load_active
from medmost.sync.pairs.owners import related_numbers
from medmost.sync.pairs.policy_identity import snapshot
from medmost.sync.pairs.unit_of_work import UnitOfWork


def commit(work: UnitOfWork, **entry: object) -> None:
    """Save the changes, record who holds each number, and review the affected links and records."""
    rows = [row for id_ in sorted(work.dirty) if (row := work.rows[id_]).patient_index]
    new_numbers = {
        row.patient_index
        for row in rows
        if row.patient_index and (row.stored is None or row.stored.patient != row.patient_index)
    }
    work.commit(**entry)
    changes = _changed_policies(work, rows)
    erased.restore_history(work, new_numbers)
    history.record_changes(work, changes, new_numbers)
    numbers = related_numbers(work, {row.patient_index for row in rows if row.patient_index})
    work.numbers.expect(numbers)
    contested = {number for number in numbers if is_contested(work.numbers.history(number))}
    link_ids, affected = _dependents(work, changes)
    if link_ids or affected or contested or work.numbers.changed:
        review = UnitOfWork(work.tx, work.context, "link.review", work.correlation)
        review.numbers.changed, work.numbers.changed = work.numbers.changed, set()
        LinkReview(review, changes, affected=affected).apply(
            load_active(work.tx, work.context, link_ids), contested
        )
        if any(review.rows[id_].pair.kind == POLICY for id_ in review.dirty):
            commit(review)  # a policy that was held or released affects its link in turn
        else:
            review.commit()
        work.due_sides |= review.due_sides


def _changed_policies(work: UnitOfWork, rows: list[PairRow]) -> Changes:
    changes = {}
    for row in rows:
        if row.pair.kind == POLICY:
            before, now = work.policies_at_load.get(row.pair.id), snapshot(work.context, row)
            if before != now:
                changes[row.pair.id], work.policies_at_load[row.pair.id] = before, now
    return changes


def _dependents(work: UnitOfWork, changes: Changes) -> tuple[set[int], set[bytes]]:
    """Return the links of changed policies, and the numbers whose quarantine has started or ended."""
    ids = [
        id_
        for id_, before in changes.items()
        if not (before and work.policies_at_load[id_].is_copy_of(before))
    ]
    numbers = {number for id_ in ids if (number := work.rows[id_].patient_index)}
    link_ids, quarantined = links.ids_of_policies(work.tx, ids, numbers), set[bytes]()
    for id_ in ids:
        if (before := changes[id_]) is not None and before.number is not None:
            if status := work.link_status(before.number):
                link_ids.add(status.id)
            if (before.hold == Hold.QUARANTINED) != (work.rows[id_].pair.hold == Hold.QUARANTINED):
                quarantined |= work.group(before.number)  # affects visits booked without a link
    return link_ids, quarantined
