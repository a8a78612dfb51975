"""Operators' decisions that override the attribution of records. The caller journals the actor."""

from collections.abc import Iterable

from msgspec.structs import replace

from medmost.domain.patients.attribution import INHERITED, Assignment, is_same, may_be_same, shown
from medmost.domain.patients.identity import Person
from medmost.domain.record import Side
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.working_set import WorkingSet


def recipient_of(work: WorkingSet, row: PairRow) -> Person | None:
    """Return the person who receives a record if an operator accepts it, or a policy's current holder."""
    link = None if row.pair.is_policy else work.link(row.patient_index)
    holders = shown(work.numbers.history(row.patient_index), Side.EMIAS)
    return (link.holder if link else None) or (holders[0] if len(holders) == 1 else None)


def assign_to_recipient(work: WorkingSet, row: PairRow) -> None:
    """Record that a record belongs to `recipient_of`. This lasts until its number changes."""
    recipient = recipient_of(work, row)
    for item in work.numbers.history(row.patient_index):
        if is_same(item.person, recipient):
            row.pair.ownership.filing = replace(
                row.pair.ownership.filing or INHERITED, decided_assignment=item.id
            )


def merge_people(
    work: WorkingSet, policies: Iterable[int], previous: Person | None, current: Person | None
) -> None:
    """Record that two descriptions on these policies are of one person, unless they are clearly different."""
    for item in work.numbers.of_policies(policies) if may_be_same(previous, current) else ():
        if is_same(item.person, previous) or is_same(item.person, current):
            item.person = current
            work.numbers.save(item)


def similar_holders(work: WorkingSet, row: PairRow) -> list[Assignment]:
    """Return the assignments in which the recipient's own card showed a similar but not identical person."""
    history = work.numbers.history(row.patient_index)
    recipient = recipient_of(work, row)
    cards = {item.pair for item in history if is_same(item.person, recipient)}
    return [
        item
        for item in history
        if item.pair in cards and may_be_same(item.person, recipient) and not is_same(item.person, recipient)
    ]


def merge_card_holders(work: WorkingSet, row: PairRow) -> None:
    """Record that the `similar_holders` are the recipient, so that one decision covers the whole card."""
    recipient = recipient_of(work, row)
    for item in similar_holders(work, row):
        merge_people(work, [item.pair], item.person, recipient)
