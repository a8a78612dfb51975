"""Holds the records that were entered while a quarantined policy described another patient.

Nothing is sent during the quarantine. If the policy is then restored or its overwritten copy is deleted, the
link resumes, but the records that this system received in the meantime may be the other patient's.
"""

from __future__ import annotations

from typing import Final

from medmost.domain.record import Observation, Pair, Side, SideState
from medmost.domain.states import Presence
from medmost.store.records import number_history
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.numbers import holds
from medmost.sync.pairs.unit_of_work import UnitOfWork

EDIT_MARGIN_MS: Final = 3_600_000
"""A record that was edited this soon after the period may have been created during it."""


def start_period(policy: PairRow, observation: Observation) -> None:
    """Record the time of a version that describes another patient.

    A version that is not newer than the stored one comes from a faulty cache. The policy was not overwritten.
    """
    state = policy.pair.side(observation.side)
    if observation.version > state.version and not is_overwritten(state):
        state.overwritten_at_ms, state.restored_at_ms = observation.modified_ms or 0, None


def is_overwritten(state: SideState) -> bool:
    return state.overwritten_at_ms is not None and state.restored_at_ms is None


def end_period(work: UnitOfWork, policy: PairRow, side: Side) -> None:
    """Hold the records from the period that the newly stored version of the policy has ended."""
    state, number = policy.pair.side(side), policy.patient_index
    if state.is_unread or number is None:
        return  # an invalid version may still describe the other patient
    state.restored_at_ms = state.modified_ms or round(work.now * 1000) + state.skew_ms
    number_history.add(work.tx, [(number, policy.pair.id)])  # makes `late_records` check this number
    records = [
        row
        for row in holds.personal_records(work, work.group(number))
        if not row.pair.hold and was_entered_while_overwritten(row.pair, policy.pair, side)
    ]
    if records:
        holds.hold_each(work, records)
        holds.report(work)


def was_entered_while_overwritten(record: Pair, policy: Pair, side: Side) -> bool:
    """Return whether a system may have received this record while its policy described another patient.

    A record that was synchronized before is not doubtful, and neither is a copy that medmost created.
    """
    state, period = record.side(side), policy.side(side)
    if period.overwritten_at_ms is None or period.restored_at_ms is None:
        return False
    if state.presence != Presence.HERE or state.origin or state.baseline is not None:
        return False
    if (modified_ms := state.modified_ms) is None:
        return True
    margin_ms = EDIT_MARGIN_MS if state.version > 1 else 0
    return period.overwritten_at_ms <= modified_ms <= period.restored_at_ms + margin_ms
