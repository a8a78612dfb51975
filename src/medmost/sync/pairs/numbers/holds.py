"""Puts records and policies on hold because their patient is uncertain."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from medmost.domain.kinds import POLICY
from medmost.domain.record import BOTH
from medmost.domain.states import Hold, Presence
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.numbers.changes import has_number
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet

NUMBER_REUSED: Final = "MM-LINK-NUMBER-REUSED"


def report(work: UnitOfWork) -> None:
    """Record the incident in the journal and notify operators."""
    work.add_journal_note("incident", NUMBER_REUSED)
    work.emit_event("link", "", POLICY, NUMBER_REUSED)


def hold_each(work: UnitOfWork, records: Iterable[PairRow]) -> None:
    for row in records:
        row.pair.holds.add(Hold.IDENTITY)
        replan(work, row)
        work.add_journal_note("incident", NUMBER_REUSED)


def hold_exposing_policy(work: UnitOfWork, policy: PairRow, number: bytes, records: list[PairRow]) -> bool:
    """Hold the new holder's policy if a system that receives it would show `records` as the new holder's.

    Return whether the policy was put on hold.
    """
    lacking = [side for side in BOTH if not has_number(work, policy.pair.side(side).current, number)]
    states = [record.pair.side(side) for record in records for side in lacking]
    exposes = any(state.presence == Presence.HERE or state.sent is not None for state in states)
    return exposes and hold_policy(work, policy)


def hold_policy(work: UnitOfWork, policy: PairRow) -> bool:
    """Hold a policy for review, and return True unless it is closed or is already held."""
    if policy.pair.hold or policy.pair.closed:
        return False
    policy.pair.holds.add(Hold.IDENTITY)
    replan(work, policy)
    return True


def hold_records(work: UnitOfWork, numbers: Iterable[bytes]) -> list[PairRow]:
    """Hold the personal records under these numbers because their patient is uncertain, and return them."""
    records = personal_records(work, numbers)
    for row in records:
        if row.pair.hold not in (Hold.QUARANTINED, Hold.REASSIGNED):
            row.pair.holds.add(Hold.IDENTITY)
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
