"""Applies the rules of `owners` again after the history of a number or its records have changed."""

from collections.abc import Iterable, Mapping

from medmost.domain.patients.attribution import all_same, is_contested
from medmost.domain.states import Hold
from medmost.store.records.patients import patients
from medmost.sync.identity.first_assignments import number_on
from medmost.sync.pairs.patients.erased_pairs import is_of_other_erased_patient
from medmost.sync.pairs.patients.owners import would_expose_records
from medmost.sync.pairs.patients.policy_identity import PolicySnapshot, is_deleted, person_on
from medmost.sync.pairs.replan import replan, report_shared_number
from medmost.sync.pairs.unit_of_work import UnitOfWork


def review_policies(work: UnitOfWork, numbers: Iterable[bytes]) -> None:
    """Hold the policies with these numbers that would expose records, and release those that no longer do."""
    for row in work.open_pairs({item.pair for number in numbers for item in work.numbers.history(number)}):
        if would_expose_records(work, row) != row.pair.ownership.owner_unclear:
            row.pair.ownership.owner_unclear = not row.pair.ownership.owner_unclear
            replan(work, row)


def protect_erased_patients(work: UnitOfWork, changes: Mapping[int, PolicySnapshot | None]) -> None:
    """Hold each policy that has received an erased patient's number, whose records medmost does not know."""
    cipher = work.context.cipher
    for row in work.open_pairs(changes) if cipher.has_erasures else ():
        before = changes[row.pair.id]
        person = person_on(work.context, row)
        had, has = (
            {number_on(work, card) for card in policy.cards.values()} if policy else set()
            for policy in (before, work.policies_at_load[row.pair.id])
        )
        for number in sorted(filter(None, had ^ has)):
            if not is_of_other_erased_patient(cipher, number, person):
                continue
            if number in has:
                row.pair.holds.add(Hold.IDENTITY)
                replan(work, row)
                report_shared_number(work)
            elif before is not None and before.hold:  # a typo that was corrected before its review
                patients.remove_previous_number(work.tx, number, row.pair.id)
                work.invalidate_patient_cache()


def separate_patients(work: UnitOfWork, numbers: Iterable[bytes]) -> None:
    """Stop resolving a number to its previous holder once another person has it."""
    for number in sorted(numbers):
        history = work.numbers.history(number)
        policies = work.open_pairs({item.pair for item in history}) if is_contested(history) else []
        holders = [row.pair.id for row in policies if row.patient_index == number and not is_deleted(row)]
        for holder in holders:
            people = [item.person for item in history if item.pair == holder and item.is_open]
            previous = {item.pair for item in history if not all_same(people, [item.person])}
            for id_ in sorted(previous - {0, *holders, *patients.of_same_patient(work.tx, holder)}):
                patients.reassign_number(work.tx, number, id_, holder)
                work.invalidate_patient_cache()
