"""Starts the history of a policy from its stored state, including the facts that earlier releases stored.

A history starts only when it is first needed, so an upgrade changes nothing.
"""

from __future__ import annotations

from collections.abc import Iterator

from medmost.domain.attribution import FIRST_HOLDER, UNKNOWN_START, Assignment, is_same, may_be_same
from medmost.domain.identity import Person
from medmost.domain.record import BOTH, Side
from medmost.store.records import links, number_history
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.policy_identity import Card, PolicySnapshot, person_on
from medmost.sync.pairs.working_set import WorkingSet


def number_on(work: WorkingSet, card: Card) -> bytes | None:
    number = card.person.policy_number
    return None if number is None else links.patient_index(work.context.cipher, number)


def previous_consenter(work: WorkingSet, pair: int, number: bytes) -> Person | None:
    """Return the holder of the latest link to this policy."""
    found = links.all_for_patients(work.tx, work.context.cipher, [number])
    return next((link.holder for link in reversed(found) if link.policy_pair == pair), None)


def first_assignments(work: WorkingSet, row: PairRow, policy: PolicySnapshot) -> Iterator[Assignment]:
    """Yield the assignments that describe a policy up to the time of its snapshot."""
    id_ = row.pair.id
    person = policy.person() or person_on(work.context, row)
    if policy.number is None or (person is None and row.pair.emias.ref is row.pair.gosuslugi.ref is None):
        return  # it has no number yet, or its record was merged into another pair
    consenter = previous_consenter(work, id_, policy.number) or person
    numbers = {policy.number, *number_history.numbers_of(work.tx, id_)}
    for side in BOTH:
        card = policy.cards.get(side)
        state = row.pair.side(side)
        changed_ms = (card or state).modified_ms or work.context.system_time_ms(side, work.now)
        number = None if card is None else number_on(work, card) or policy.number
        for previous in sorted(numbers - {number}) if card or policy.deleted else ():
            yield Assignment(
                pair=id_, side=side, number=previous, person=person, start=UNKNOWN_START, end=changed_ms
            )
        if card is None or number is None:
            continue
        holder = next((known for known in (consenter, person) if is_same(known, card.person)), card.person)
        holder = person if holder is not consenter and may_be_same(person, holder) else holder
        start = UNKNOWN_START if policy.hold and _is_new_number(row, side, card) else FIRST_HOLDER
        if not is_same(consenter, holder):
            yield Assignment(
                pair=id_, side=side, number=number, person=consenter, start=start, end=changed_ms
            )
            start = UNKNOWN_START
        if state.overwritten_at_ms is not None:
            end = state.restored_at_ms or work.context.system_time_ms(side, work.now)
            yield Assignment(
                pair=id_, side=side, number=number, person=None, start=state.overwritten_at_ms, end=end
            )
        yield Assignment(pair=id_, side=side, number=number, person=holder, start=start)


def _is_new_number(row: PairRow, side: Side, card: Card) -> bool:
    """Return whether a policy has never been synchronized under the number on this card."""
    return (row.pair.side(side).baseline or {}).get("policy_number") != card.person.policy_number
