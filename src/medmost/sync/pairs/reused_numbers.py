"""Separates two patients after a policy number has passed from one to the other.

A personal record names its patient only by the policy number, so medmost cannot tell whose the records under
a reused number are. It holds them until the clinic corrects their number or an operator releases them.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from medmost.domain.identity import compare_with_consenter
from medmost.domain.record import BOTH, Pair, Side
from medmost.domain.states import Hold, Presence
from medmost.store.records import pairs, patients
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.policy_identity import POLICY, PolicySnapshot, person_on
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet

NUMBER_REUSED: Final = "MM-LINK-NUMBER-REUSED"


class Reuse(NamedTuple):
    """A number that belonged to the policy `previous` and now belongs to the policy `current`."""

    number: bytes
    previous: int
    current: int


def find_candidates(work: WorkingSet, changes: Mapping[int, PolicySnapshot | None]) -> list[Reuse]:
    """Return the numbers that may have passed to another patient through these changes of policies."""
    arrivals: dict[bytes, list[int]] = {}
    found = set()
    for id_, before in changes.items():
        row = work.rows[id_]
        old, new = before.number if before else None, None if row.pair.closed else row.patient_index
        if new is not None and (new != old or (before is not None and before.emias is None)):
            arrivals.setdefault(new, []).append(id_)
        if old is not None and old != new and _was_synchronized_as(work, row, old):
            found |= {Reuse(old, id_, other) for other in pairs.ids_of_patient(work.tx, old, [POLICY])}
    for number, previous in patients.previous_holders(work.tx, arrivals):
        found |= {Reuse(number, previous, current) for current in arrivals[number]}
    return sorted(reuse for reuse in found if reuse.previous != reuse.current)


def _was_synchronized_as(work: WorkingSet, row: PairRow, number: bytes) -> bool:
    """Return False if the policy had this number only as a typo that was never propagated."""
    baselines = [baseline for side in BOTH if (baseline := row.pair.side(side).baseline)]
    kind = work.context.kind(POLICY)
    return not baselines or any(work.context.patient_index(kind, fields) == number for fields in baselines)


def separate_patients(work: UnitOfWork, candidates: Iterable[Reuse]) -> None:
    """Take each reused number away from its previous holder, and hold the records under it."""
    for number, previous_id, current_id in candidates:
        work.load([previous_id, current_id])
        previous, current = work.rows.get(previous_id), work.rows.get(current_id)
        if previous is None or current is None or current.pair.closed:
            continue
        if _has_same_holder(work, previous, current) or patients.was_reassigned(
            work.tx, previous_id, current_id
        ):
            continue
        patients.reassign_number(work.tx, number, previous_id, current_id)
        work.patients_merged()
        records = hold_records(work, [number])
        _hold_exposing_policy(work, current, records)
        if records:
            work.add_journal_note("incident", NUMBER_REUSED)
            if current.pair.hold or work.linked(previous.patient_index) or work.linked(number):
                work.emit_event("link", "", POLICY, NUMBER_REUSED)


def hold_late_arrivals(source: UnitOfWork, records: list[PairRow]) -> None:
    """Hold new records that may have been entered while their number was still the previous holder's."""
    found = patients.reassignments(source.tx, {row.patient_index for row in records if row.patient_index})
    if not found:
        return
    work = UnitOfWork(source.tx, source.context, "link.review", source.correlation)
    for number, previous, current in found:
        work.load([previous, current])
        policies = [work.rows[id_].pair for id_ in (previous, current) if id_ in work.rows]
        outdated = [side for side in BOTH if outdated_policy(work, number, previous, current, side)]
        late = [
            row.pair.id
            for row in records
            if row.patient_index == number
            and not row.pair.hold
            and not row.pair.closed
            and (
                _may_precede(row.pair, policies)
                or any(row.pair.side(side).presence == Presence.HERE for side in outdated)
            )
        ]
        work.load(late)
        for id_ in late:
            work.rows[id_].pair.hold = Hold.IDENTITY
            replan(work, work.rows[id_])
            work.add_journal_note("incident", NUMBER_REUSED)
        policy, held = work.rows.get(current), [work.rows[id_] for id_ in late]
        if (
            policy is not None
            and policy.patient_index == number
            and _hold_exposing_policy(work, policy, held)
        ):
            work.emit_event("link", "", POLICY, NUMBER_REUSED)
    work.commit()


def _hold_exposing_policy(work: UnitOfWork, policy: PairRow, records: list[PairRow]) -> bool:
    """Hold the new holder's policy if a system that receives it would show `records` as the new holder's.

    Return whether the policy was put on hold.
    """
    pair = policy.pair
    if pair.hold or pair.closed or not any(_would_expose(work, policy, records, side) for side in BOTH):
        return False
    pair.hold = Hold.IDENTITY
    replan(work, policy)
    return True


def outdated_policy(work: WorkingSet, number: bytes, previous: int, current: int, side: Side) -> int | None:
    """Return the pair ID of an earlier holder's policy that may still have a reused number in one system.

    `previous` and `current` are the policies between which the number has passed.
    """
    ids = sorted({previous, *patients.predecessors(work.tx, previous)} - {current})
    work.load(ids)
    return next((id_ for id_ in ids if id_ in work.rows and _may_have(work, id_, number, side)), None)


def _may_have(work: WorkingSet, policy_id: int, number: bytes, side: Side) -> bool:
    """Return whether a system has the policy under this number, or an unconfirmed write may put it there."""
    pair = work.rows[policy_id].pair
    state, kind = pair.side(side), work.context.kind(POLICY)
    if pair.closed:
        return False
    if state.is_unread:
        return True
    versions = [state.current] if state.presence == Presence.HERE else []
    versions += [state.sent.fields] if state.sent is not None else []
    return any(fields and work.context.patient_index(kind, fields) == number for fields in versions)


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


def _has_same_holder(work: WorkingSet, previous: PairRow, current: PairRow) -> bool:
    if current.pair.id in patients.of_same_patient(work.tx, previous.pair.id):
        return True
    before, now = person_on(work.context, previous), person_on(work.context, current)
    if before is None and previous.pair.emias.ref is previous.pair.gosuslugi.ref is None:
        return True  # an empty pair, whose record was merged into the other one
    return before is not None and now is not None and compare_with_consenter(before, now).answer == "same"


def _would_expose(work: WorkingSet, policy: PairRow, records: list[PairRow], side: Side) -> bool:
    there = policy.pair.side(side).current
    if (
        there is not None
        and work.context.patient_index(work.context.kind(POLICY), there) == policy.patient_index
    ):
        return False
    states = [record.pair.side(side) for record in records]
    return any(state.presence == Presence.HERE or state.sent is not None for state in states)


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
