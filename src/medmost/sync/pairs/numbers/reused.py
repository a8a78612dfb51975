"""Separates two patients after a policy number has passed from one to the other."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from medmost.domain.kinds import POLICY
from medmost.domain.record import BOTH, Pair, Side
from medmost.domain.states import Hold, Presence
from medmost.store.records import number_history, patients
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.numbers import holds
from medmost.sync.pairs.numbers.changes import (
    NumberChanges,
    has_number,
    has_same_holder,
)
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet


def separate_patients(work: UnitOfWork, changes: NumberChanges) -> None:
    """Take each reused number away from its previous holder, and hold the records under it."""
    for number, previous, current in _load(work, changes.reuses):
        if has_same_holder(work, previous, current):
            continue
        patients.reassign_number(work.tx, number, previous.pair.id, current.pair.id)
        work.invalidate_patient_cache()
        records = holds.hold_records(work, [number])
        holds.hold_exposing_policy(work, current, number, records)
        if records:
            work.add_journal_note("incident", holds.NUMBER_REUSED)
            if current.pair.hold or work.linked(previous.patient_index) or work.linked(number):
                work.emit_event("link", "", POLICY, holds.NUMBER_REUSED)


def protect_erased_patients(work: UnitOfWork, changes: NumberChanges) -> None:
    """Hold each policy that has received an erased patient's number, and detach it again after a typo.

    The policy must be held before its link is reviewed, so that the link does not move to the number.
    """
    work.load(changes.after_erasure)
    for id_ in sorted(changes.after_erasure):
        if holds.hold_policy(work, work.rows[id_]):
            holds.report(work)
    for number, id_ in sorted(changes.erased_typos):
        patients.remove_previous_number(work.tx, number, id_)
        work.invalidate_patient_cache()


def hold_claimants(work: UnitOfWork, changes: NumberChanges) -> None:
    """Hold each policy that has received another patient's number, and the records entered since then.

    The other patient's records wait while the target system shows both (`sync.outbound.previous_holders`).
    """
    for number, claimant, other in _load(work, changes.claims):
        if has_same_holder(work, claimant, other) and not _describes_another_patient(other.pair):
            continue
        number_history.add(work.tx, [(number, claimant.pair.id)])
        sides = [side for side in BOTH if has_number(work, claimant.pair.side(side).current, number)]
        records = [
            row
            for row in holds.personal_records(work, [number])
            if not row.pair.hold and any(_is_later(row.pair, claimant.pair, side) for side in sides)
        ]
        holds.hold_each(work, records)
        if holds.hold_policy(work, claimant) or records:
            holds.report(work)


def _is_later(record: Pair, policy: Pair, side: Side) -> bool:
    """Return whether the record was entered or changed in one system since the policy's last change.

    If either time is unknown, every record that has not been synchronized yet counts as later.
    """
    state, since = record.side(side), policy.side(side).modified_ms
    if state.origin or state.presence != Presence.HERE:
        return False
    if since is None or state.modified_ms is None:
        return state.baseline is None
    return state.modified_ms >= since


def _describes_another_patient(policy: Pair) -> bool:
    return policy.hold == Hold.QUARANTINED and any(policy.side(side).mismatched for side in BOTH)


def _load(
    work: WorkingSet, shared: Iterable[tuple[bytes, int, int]]
) -> Iterator[tuple[bytes, PairRow, PairRow]]:
    for number, *ids in sorted(shared):
        work.load(ids)
        first, second = map(work.rows.get, ids)
        if first and second and not second.pair.closed:
            yield number, first, second
