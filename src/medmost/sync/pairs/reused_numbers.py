"""Separates two patients after a policy number has passed from one to the other.

A personal record names its patient only by the policy number, so medmost cannot tell whose the records under
a reused number are. It holds them until the clinic corrects their number or an operator releases them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from medmost.domain.record import BOTH, Pair, Side
from medmost.domain.states import Hold, Presence
from medmost.store.records import number_history, pairs, patients
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.erased_numbers import linked_by_others
from medmost.sync.pairs.number_changes import (
    NumberChanges,
    has_number,
    has_same_holder,
    other_patients,
    other_patients_policy,
)
from medmost.sync.pairs.policy_identity import POLICY
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet

NUMBER_REUSED: Final = "MM-LINK-NUMBER-REUSED"


def separate_patients(work: UnitOfWork, changes: NumberChanges) -> None:
    """Take each reused number away from its previous holder, and hold the records under it."""
    for number, previous, current in _of_different_patients(work, changes.reuses):
        patients.reassign_number(work.tx, number, previous.pair.id, current.pair.id)
        work.patients_merged()
        records = hold_records(work, [number])
        _hold_exposing_policy(work, current, number, records)
        if records:
            work.add_journal_note("incident", NUMBER_REUSED)
            if current.pair.hold or work.linked(previous.patient_index) or work.linked(number):
                work.emit_event("link", "", POLICY, NUMBER_REUSED)


def hold_claimants(work: UnitOfWork, changes: NumberChanges) -> None:
    """Hold each policy that has received another patient's number, and the records entered since then.

    The other patient's records wait while the target system shows both (`sync.outbound.previous_holders`).
    """
    work.load(changes.after_erasure)
    for id_ in sorted(changes.after_erasure):
        if _hold_policy(work, work.rows[id_]):
            _report(work)
    for number, claimant, _ in _of_different_patients(work, changes.claims):
        number_history.add(work.tx, [(number, claimant.pair.id)])
        sides = [side for side in BOTH if has_number(work, claimant.pair.side(side).current, number)]
        records = [
            row
            for row in personal_records(work, [number])
            if not row.pair.hold and any(_is_later(row.pair, claimant.pair, side) for side in sides)
        ]
        _hold(work, records)
        if _hold_policy(work, claimant) or records:
            _report(work)


def _report(work: UnitOfWork) -> None:
    work.add_journal_note("incident", NUMBER_REUSED)
    work.emit_event("link", "", POLICY, NUMBER_REUSED)


def _is_later(record: Pair, policy: Pair, side: Side) -> bool:
    """Return whether the record was entered or changed in one system since the policy's last change."""
    state, since = record.side(side), policy.side(side).modified_ms
    return (
        not state.origin
        and since is not None
        and state.modified_ms is not None
        and state.modified_ms >= since
    )


def _of_different_patients(
    work: WorkingSet, shared: Iterable[tuple[bytes, int, int]]
) -> Iterator[tuple[bytes, PairRow, PairRow]]:
    for number, *ids in sorted(shared):
        work.load(ids)
        first, second = map(work.rows.get, ids)
        if first and second and not second.pair.closed and not has_same_holder(work, first, second):
            yield number, first, second


def hold_late_arrivals(source: UnitOfWork, records: list[PairRow]) -> None:
    """Hold new records that may have been entered while their number was another patient's."""
    numbers = {row.patient_index for row in records if row.patient_index}
    history = number_history.policies_by_number(source.tx, numbers)
    if not history:
        return
    work = UnitOfWork(source.tx, source.context, "link.review", source.correlation)
    reassignments = patients.reassignments(work.tx, history)
    for number, policy_ids in history.items():
        handovers = [ids for reused, *ids in reassignments if reused == number]
        work.load([id_ for ids in handovers for id_ in ids])
        policies = [[work.rows[id_].pair for id_ in ids if id_ in work.rows] for ids in handovers]
        policies += [[row.pair] for row in other_patients(work, number, policy_ids)]
        misleading = [side for side in BOTH if other_patients_policy(work, number, policy_ids, side)]
        late = [
            row.pair.id
            for row in records
            if row.patient_index == number
            and not row.pair.hold
            and not row.pair.closed
            and (
                any(_may_precede(row.pair, both) for both in policies)
                or any(row.pair.side(side).presence == Presence.HERE for side in misleading)
            )
        ]
        work.load(late)
        held = [work.rows[id_] for id_ in late]
        _hold(work, held)
        for _, current in handovers:
            if _hold_exposing_policy(work, work.rows[current], number, held):
                work.emit_event("link", "", POLICY, NUMBER_REUSED)
    work.commit()


def hold_under_erased_numbers(source: UnitOfWork, records: list[PairRow]) -> None:
    """Hold new records that were entered under an erased number before another patient linked it."""
    link_times = linked_by_others(source, {row.patient_index for row in records if row.patient_index})
    earlier = [
        row.pair.id
        for row in records
        if (linked_at := link_times.get(row.patient_index or b"")) is not None
        and not (row.pair.hold or row.pair.closed)
        and min((stamp.timestamp() for side in BOTH if (stamp := row.pair.side(side).stamp)), default=0)
        <= linked_at
    ]
    if earlier:
        work = UnitOfWork(source.tx, source.context, "link.review", source.correlation)
        work.load(earlier)
        _hold(work, [work.rows[id_] for id_ in earlier])
        work.emit_event("link", "", POLICY, NUMBER_REUSED)
        work.commit()


def _hold(work: UnitOfWork, records: list[PairRow]) -> None:
    for row in records:
        row.pair.hold = Hold.IDENTITY
        replan(work, row)
        work.add_journal_note("incident", NUMBER_REUSED)


def _hold_exposing_policy(work: UnitOfWork, policy: PairRow, number: bytes, records: list[PairRow]) -> bool:
    """Hold the new holder's policy if a system that receives it would show `records` as the new holder's.

    Return whether the policy was put on hold.
    """
    lacking = [side for side in BOTH if not has_number(work, policy.pair.side(side).current, number)]
    states = [record.pair.side(side) for record in records for side in lacking]
    exposes = any(state.presence == Presence.HERE or state.sent is not None for state in states)
    return exposes and _hold_policy(work, policy)


def _hold_policy(work: UnitOfWork, policy: PairRow) -> bool:
    """Hold a policy for review, and return True unless it is closed or is already held."""
    if policy.pair.hold or policy.pair.closed:
        return False
    policy.pair.hold = Hold.IDENTITY
    replan(work, policy)
    return True


def _may_precede(record: Pair, policies: list[Pair]) -> bool:
    """Return whether a record may be older than the change of holder, given both policies.

    In each system, the number changed hands no later than the last modification of either policy. Times from
    one system are compared as it reported them, because the estimate of its clock skew can change.
    """
    in_emias = [policy.emias.stamp.timestamp() for policy in policies if policy.emias.stamp]
    for side in BOTH:
        state = record.side(side)
        reported = [time for policy in policies if (time := policy.side(side).modified_ms) is not None]
        if _is_before(state.modified_ms, reported):
            return True
        if state.stamp is not None and _is_before(state.stamp.timestamp(), in_emias):
            return True
    return False


def _is_before(time: float | None, changes: Sequence[float]) -> bool:
    """Return whether `time` is before the last change, or simultaneous with the first."""
    return time is not None and bool(changes) and (time < max(changes) or time <= min(changes))


def hold_records(work: UnitOfWork, numbers: Iterable[bytes]) -> list[PairRow]:
    """Hold the personal records under these numbers because their patient is uncertain, and return them."""
    records = personal_records(work, numbers)
    for row in records:
        if row.pair.hold not in (Hold.QUARANTINED, Hold.REASSIGNED):
            row.pair.hold = Hold.IDENTITY
        replan(work, row)
    return records


def personal_records(work: WorkingSet, numbers: Iterable[bytes]) -> list[PairRow]:
    """Load and return the open pairs of personal kinds under these numbers."""
    kinds = [name for name, mapping in work.context.mappings.items() if mapping.kind.personal]
    ids = (
        [id_ for number in sorted(numbers) for id_ in pairs.ids_of_patient(work.tx, number, kinds)]
        if kinds
        else []
    )
    work.load(ids)
    return [work.rows[id_] for id_ in ids if not work.rows[id_].pair.closed]
