"""Holds records that medmost first reads after their policy number has described another patient."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from medmost.domain.kinds import POLICY
from medmost.domain.record import BOTH, Pair
from medmost.domain.states import Presence
from medmost.store.records import cursors, number_history, patients
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.numbers import holds
from medmost.sync.pairs.numbers.changes import (
    other_patients,
    other_patients_policy,
)
from medmost.sync.pairs.numbers.erased import linked_by_others
from medmost.sync.pairs.numbers.overwritten import was_entered_while_overwritten
from medmost.sync.pairs.unit_of_work import UnitOfWork

CATCH_UP_SECONDS: Final = 3600.0
"""A list that was read to its end this long after a change of holder has returned every earlier record."""


def hold_late_arrivals(source: UnitOfWork, records: list[PairRow]) -> None:
    """Hold new records that may have been entered while their number was another patient's."""
    _hold_under_shared_numbers(source, records)
    _hold_under_erased_numbers(source, records)


def _hold_under_shared_numbers(source: UnitOfWork, records: list[PairRow]) -> None:
    numbers = {row.patient_index for row in records if row.patient_index}
    history = number_history.policies_by_number(source.tx, numbers)
    if not history:
        return
    work = UnitOfWork(source.tx, source.context, "link.review", source.correlation)
    reassignments = patients.reassignments(work.tx, history)
    read_at = cursors.cycle_finish_times(work.tx)
    for number, policy_ids in history.items():
        handovers = [ids for reused, *ids in reassignments if reused == number]
        work.load([*policy_ids, *(id_ for ids in handovers for id_ in ids)])
        changes = [[work.rows[id_] for id_ in ids if id_ in work.rows] for ids in handovers]
        changes += [[row] for row in other_patients(work, number, policy_ids)]
        misleading = [side for side in BOTH if other_patients_policy(work, number, policy_ids, side)]
        policies = [work.rows[id_].pair for id_ in policy_ids if id_ in work.rows]
        late = [
            record.id
            for record in (row.pair for row in records if row.patient_index == number)
            if not (record.hold or record.closed)
            and (
                any(record.side(side).presence == Presence.HERE for side in misleading)
                or any(_may_precede(record, [row.pair for row in rows]) for rows in changes)
                or any(_may_have_been_missed(record, rows, read_at) for rows in changes)
                or any(
                    was_entered_while_overwritten(record, policy, side)
                    for policy in policies
                    for side in BOTH
                )
            )
        ]
        work.load(late)
        held = [work.rows[id_] for id_ in late]
        holds.hold_each(work, held)
        for _, current in handovers:
            if holds.hold_exposing_policy(work, work.rows[current], number, held):
                work.emit_event("link", "", POLICY, holds.NUMBER_REUSED)
    work.commit()


def _may_have_been_missed(
    record: Pair, policies: list[PairRow], read_at: Mapping[tuple[str, str], float | None]
) -> bool:
    """Return whether a record of unknown age may have existed, unread, when its number changed hands.

    The modification time shows when a record was created only if the record still has its first version.
    `read_at` has the time at which each system's list of each kind was last read to its end.
    """
    changed_at = max((at for row in policies for at in row.observed_at.values()), default=0.0)
    return any(
        state.presence == Presence.HERE
        and (state.version > 1 or state.stamp is None)
        and (read_at.get((side.value, record.kind)) or 0.0) < changed_at + CATCH_UP_SECONDS
        for side, state in zip(BOTH, map(record.side, BOTH), strict=True)
    )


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


def _hold_under_erased_numbers(source: UnitOfWork, records: list[PairRow]) -> None:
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
        holds.hold_each(work, [work.rows[id_] for id_ in earlier])
        work.emit_event("link", "", POLICY, holds.NUMBER_REUSED)
        work.commit()
