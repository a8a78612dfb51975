"""Starts the history of a policy from its stored state, including the facts that earlier releases stored.

A history starts only when it is first needed, because an upgrade step would have to read every policy.
"""

from collections.abc import Iterator
from functools import partial
from typing import NamedTuple

from medmost.domain.patients.attribution import (
    FIRST_HOLDER,
    OPEN,
    UNKNOWN_START,
    Assignment,
    is_same,
    may_be_same,
)
from medmost.domain.patients.identity import Person
from medmost.domain.record import BOTH, Side, SideState
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import number_history
from medmost.sync.pairs.patients.policy_identity import Card, PolicySnapshot, person_on
from medmost.sync.pairs.working_set import WorkingSet


def number_on(work: WorkingSet, card: Card) -> bytes | None:
    number = card.person.policy_number
    return None if number is None else links.patient_index(work.context.cipher, number)


def previous_consenter(work: WorkingSet, pair: int, number: bytes) -> Person | None:
    """Return the holder of the latest link to this policy."""
    found = links.all_for_patients(work.tx, work.context.cipher, [number])
    return next((link.holder for link in reversed(found) if link.policy_pair == pair), None)


class _People(NamedTuple):
    """The person whom a policy describes, and the one who last consented to its link."""

    described: Person | None
    consenter: Person | None

    def on_card(self, card: Card) -> Person | None:
        """Return the holder of a card, as the known person that it describes or may describe."""
        known = (self.consenter, self.described)
        holder = next((person for person in known if is_same(person, card.person)), card.person)
        is_described = holder is not self.consenter and may_be_same(self.described, holder)
        return self.described if is_described else holder


def first_assignments(work: WorkingSet, row: PairRow, policy: PolicySnapshot) -> Iterator[Assignment]:
    """Yield the assignments that describe a policy up to the time of its snapshot."""
    id_ = row.pair.id
    person = policy.person() or person_on(work.context, row)
    was_merged = person is None and row.pair.emias.ref is row.pair.gosuslugi.ref is None
    if policy.number is None or was_merged:
        return
    people = _People(person, previous_consenter(work, id_, policy.number) or person)
    numbers = {policy.number, *number_history.numbers_of(work.tx, id_)}
    for side in BOTH:
        card = policy.cards.get(side)
        if card is None and not policy.deleted:
            continue
        now_ms = work.context.system_time_ms(side, work.now)
        changed_ms = (card or row.pair.side(side)).modified_ms or now_ms
        number = None if card is None else number_on(work, card) or policy.number
        assign = partial(Assignment, pair=id_, side=side)
        for previous in sorted(numbers - {number}):
            yield assign(number=previous, person=person, start=UNKNOWN_START, end=changed_ms)
        if card is not None and number is not None:
            start = UNKNOWN_START if policy.hold and _is_new_number(row, side, card) else FIRST_HOLDER
            periods = _periods(
                row.pair.side(side), people, card, start=start, changed_ms=changed_ms, now_ms=now_ms
            )
            yield from (assign(number=number, **period._asdict()) for period in periods)


class _Period(NamedTuple):
    person: Person | None
    start: int
    end: int = OPEN


def _periods(
    state: SideState, people: _People, card: Card, *, start: int, changed_ms: int, now_ms: int
) -> Iterator[_Period]:
    """Yield who has held a card's current number: its consenter, an unknown person, and its holder."""
    holder = people.on_card(card)
    if not is_same(people.consenter, holder):
        yield _Period(people.consenter, start, changed_ms)
        start = UNKNOWN_START
    if state.overwritten_at_ms is not None:
        yield _Period(None, state.overwritten_at_ms, state.restored_at_ms or now_ms)
    yield _Period(holder, start)


def _is_new_number(row: PairRow, side: Side, card: Card) -> bool:
    """Return whether a policy has never been synchronized under the number on this card."""
    return (row.pair.side(side).baseline or {}).get("policy_number") != card.person.policy_number
