"""Detects policy numbers that pass from one policy to another, in either system.

A pair is indexed by its number in EMIAS. A number that has been changed only at Gosuslugi is checked as soon
as it is read, because delivering it could put another patient's records on this patient's card.
`reused` acts on the results.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from medmost.domain.identity import compare_with_consenter, person_of
from medmost.domain.kinds import POLICY
from medmost.domain.record import BOTH, Fields, Side
from medmost.domain.states import Hold, Presence
from medmost.store.records import links, number_history, patients
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.numbers.erased import is_of_other_erased_patient
from medmost.sync.pairs.policy_identity import (
    PolicySnapshot,
    is_deleted,
    person_at,
    person_on,
    snapshot,
)
from medmost.sync.pairs.working_set import WorkingSet

_NUMBER_HOLDS: Final = (Hold.IDENTITY, Hold.DUPLICATE)


class Reuse(NamedTuple):
    """A number that belonged to the policy `previous` and now belongs to the policy `current`."""

    number: bytes
    previous: int
    current: int


class Claim(NamedTuple):
    """A number that the policy `claimant` has received in one system while the policy `other` has it too."""

    number: bytes
    claimant: int
    other: int


@dataclass
class NumberChanges:
    """The numbers that two policies may share. Both policies can still be the same patient's."""

    reuses: set[Reuse] = field(default_factory=set)
    claims: set[Claim] = field(default_factory=set)
    after_erasure: set[int] = field(default_factory=set)
    """The policies that have received the number of another patient who was erased."""
    erased_typos: set[tuple[bytes, int]] = field(default_factory=set)
    """Such numbers that were corrected before they were synchronized, each with the policy's pair ID."""

    def __bool__(self) -> bool:
        return bool(self.reuses or self.claims or self.after_erasure or self.erased_typos)


@dataclass
class _Movements:
    """The numbers that policies have received and given up, each with the policy's pair ID."""

    arrivals: set[tuple[bytes, int]] = field(default_factory=set)
    rechecks: set[tuple[bytes, int]] = field(default_factory=set)
    """Unchanged numbers of policies that were not in EMIAS, and that may describe another person now."""
    departures: set[tuple[bytes, int]] = field(default_factory=set)
    typos: set[tuple[bytes, int]] = field(default_factory=set)
    """Numbers that a policy has given up without ever being synchronized under them."""
    history: set[tuple[bytes, int]] = field(default_factory=set)

    def add(self, work: WorkingSet, row: PairRow, before: PolicySnapshot | None) -> None:
        id_ = row.pair.id
        old, new = before.number if before else None, None if row.pair.closed else row.patient_index
        had = _numbers(work, before) if before else set()
        has = set() if row.pair.closed else _numbers(work, snapshot(work.context, row))
        self.history |= {(number, id_) for number in had | has if number != row.patient_index}
        self.arrivals |= {(number, id_) for number in has if number not in had or number == new != old}
        if before is not None and before.hold not in (*_NUMBER_HOLDS, None) and not row.pair.hold:
            # The policy could not be held for its number meanwhile, so nobody has reviewed that number.
            self.arrivals |= {(number, id_) for number in has if not _was_synchronized_as(work, row, number)}
        if new is not None and new == old and before is not None and before.emias is None:
            self.rechecks.add((new, id_))
        if old is not None and old != new:
            (self.departures if _was_synchronized_as(work, row, old) else self.typos).add((old, id_))


def track(work: WorkingSet, changes: Mapping[int, PolicySnapshot | None]) -> NumberChanges:
    """Add these changes of policies to the number history, and return the numbers that they share."""
    tx, moves, found = work.tx, _Movements(), NumberChanges()
    for id_, before in changes.items():
        moves.add(work, work.rows[id_], before)
    number_history.add(tx, moves.history)
    received = moves.arrivals | moves.rechecks
    numbers = {number for number, _ in received | moves.departures}
    holders = patients.current_holders(tx, numbers)
    earlier = number_history.policies_by_number(tx, numbers)
    for number, id_ in moves.departures:
        others = {
            other for other in earlier.get(number, ()) if _may_have(work, other, number, Side.GOSUSLUGI)
        }
        found.reuses |= {Reuse(number, id_, other) for other in others.union(holders.get(number, ())) - {id_}}
    for number, previous_id in patients.previous_holders(tx, {number for number, _ in received}):
        earlier.setdefault(number, []).append(previous_id)
    for number, id_ in received:
        others = set(holders.get(number, ())) - {id_}
        previous = set(earlier.get(number, ())) - others - {id_}
        if (number, id_) in moves.rechecks:
            previous = {other for other in previous if not patients.was_reassigned(tx, other, id_)}
        if others or previous:
            _check_arrival(work, found, number, id_, others, previous)
    if work.context.cipher.has_erasures:
        found.after_erasure = {id_ for _, id_ in _of_erased_patients(work, moves.arrivals)}
        found.erased_typos = _of_erased_patients(work, moves.typos)
    return found


def _of_erased_patients(work: WorkingSet, numbers: set[tuple[bytes, int]]) -> set[tuple[bytes, int]]:
    """Return the (number, policy pair ID) items whose number was erased for another patient."""
    return {
        (number, id_)
        for number, id_ in numbers
        if is_of_other_erased_patient(work.context.cipher, number, person_on(work.context, work.rows[id_]))
    }


def track_unstored(work: WorkingSet, policy: PairRow, fields: Fields) -> None:
    """Add the number of a quarantined version to the policy's history.

    The number is ignored if the version describes the patient who has it. A faulty cache then returned that
    patient's policy, or a clerk entered it on the wrong card. In both cases, its records are correct.
    """
    number = work.context.patient_index(work.context.kind(POLICY), fields)
    if number is None or number == policy.patient_index:
        return
    ids = patients.current_holders(work.tx, [number]).get(number, [])
    work.load(ids)
    holders = filter(None, (person_at(work.context, work.rows[id_], side) for id_ in ids for side in BOTH))
    if all(compare_with_consenter(holder, person_of(fields)).answer != "same" for holder in holders):
        number_history.add(work.tx, [(number, policy.pair.id)])


def _check_arrival(
    work: WorkingSet, found: NumberChanges, number: bytes, id_: int, holders: set[int], earlier: set[int]
) -> None:
    """Compare a policy that has received a number with the policies that have it and those that had it."""
    work.load(holders)
    is_indexed = work.rows[id_].patient_index == number
    deleted = {holder for holder in holders if is_indexed and is_deleted(work.rows[holder])}
    found.claims |= {Claim(number, id_, holder) for holder in holders - deleted}
    # Any other deleted policy gives up its number when its pair is closed. A held pair is never closed.
    found.reuses |= {Reuse(number, holder, id_) for holder in deleted if work.rows[holder].pair.hold}
    if is_indexed or not holders:  # otherwise, the number stays with its holder until it changes in EMIAS
        found.reuses |= {Reuse(number, other, id_) for other in earlier}
        found.claims |= {
            Claim(number, other, id_) for other in earlier if _is_undelivered(work, other, number)
        }


def _numbers(work: WorkingSet, policy: PolicySnapshot) -> set[bytes]:
    indexes = {links.patient_index(work.context.cipher, number) for number in policy.numbers()}
    return indexes if policy.number is None else indexes | {policy.number}


def has_number(work: WorkingSet, policy: Fields | None, number: bytes) -> bool:
    return policy is not None and work.context.patient_index(work.context.kind(POLICY), policy) == number


def _was_synchronized_as(work: WorkingSet, row: PairRow, number: bytes) -> bool:
    """Return False if the policy had this number only as a typo that was never propagated."""
    baselines = [baseline for side in BOTH if (baseline := row.pair.side(side).baseline)]
    return not baselines or any(has_number(work, fields, number) for fields in baselines)


def _is_undelivered(work: WorkingSet, policy_id: int, number: bytes) -> bool:
    """Return whether a policy has received this number at Gosuslugi, and does not have it in EMIAS yet."""
    work.load([policy_id])
    row = work.rows.get(policy_id)
    if row is None or row.patient_index == number:
        return False
    state = row.pair.gosuslugi
    return has_number(work, state.current, number) and not has_number(work, state.baseline, number)


def other_patients_policy(
    work: WorkingSet, number: bytes, history: Collection[int], side: Side
) -> int | None:
    """Return the pair ID of another patient's policy that may have this number in one system, or None.

    `history` contains the policies that have the number in their history.
    """
    others = other_patients(work, number, history)
    return next((row.pair.id for row in others if _may_have(work, row.pair.id, number, side)), None)


def other_patients(work: WorkingSet, number: bytes, history: Collection[int]) -> list[PairRow]:
    """Return the policies in a number's history that do not belong to the patient who has the number."""
    work.load(history)
    rows = [work.rows[id_] for id_ in history if id_ in work.rows]
    return [
        row
        for row in rows
        if (
            _is_shared(work, row)
            if row.patient_index == number
            else not work.same_patient(number, row.patient_index)
        )
    ]


def _is_shared(work: WorkingSet, policy: PairRow) -> bool:
    """Return whether another patient's policy is indexed by the same number."""
    assert policy.patient_index is not None
    ids = patients.current_holders(work.tx, [policy.patient_index]).get(policy.patient_index, [])
    work.load(ids)
    return any(not has_same_holder(work, policy, work.rows[id_]) for id_ in ids)


def _may_have(work: WorkingSet, policy_id: int, number: bytes, side: Side) -> bool:
    """Return whether a system has the policy under this number, or an unconfirmed write may put it there."""
    work.load([policy_id])
    row = work.rows.get(policy_id)
    if row is None or row.pair.closed:
        return False
    state = row.pair.side(side)
    if state.is_unread or (state.mismatched and row.pair.hold == Hold.QUARANTINED):
        return True
    versions = [state.current] if state.presence == Presence.HERE else []
    versions += [state.sent.fields] if state.sent is not None else []
    return any(has_number(work, fields, number) for fields in versions)


def has_same_holder(work: WorkingSet, previous: PairRow, current: PairRow) -> bool:
    if current.pair.id in patients.of_same_patient(work.tx, previous.pair.id):
        return True
    before, now = person_on(work.context, previous), person_on(work.context, current)
    if before is None and previous.pair.emias.ref is previous.pair.gosuslugi.ref is None:
        return True  # an empty pair, whose record was merged into the other one
    if before is None or now is None or compare_with_consenter(before, now).answer != "same":
        return False
    copies = [person_at(work.context, row, Side.GOSUSLUGI) for row in (previous, current)]
    return all(copy is None or compare_with_consenter(now, copy).answer != "different" for copy in copies)
