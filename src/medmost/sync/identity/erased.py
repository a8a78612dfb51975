"""Restores the history of an erased patient's number when the number is used again (rule: erased-stays-out).

The erased patient's attributes are gone, so a new holder is compared with the erasure markers. If they do not
match, the time before the new holder belongs to an unknown person.
"""

from collections.abc import Iterable

from medmost.domain.patients.attribution import FIRST_HOLDER, OPEN, Assignment, is_same
from medmost.domain.record import BOTH
from medmost.store.records.patients import number_assignments
from medmost.sync.pairs.patients.erased_pairs import holders_of, is_of_other_erased_patient
from medmost.sync.pairs.working_set import WorkingSet


def restore_history(work: WorkingSet, numbers: Iterable[bytes]) -> None:
    """Add the periods in which each erased number may have belonged to somebody other than its holder."""
    context = work.context
    cipher = work.context.cipher
    for number in sorted(filter(cipher.was_erased, numbers)) if cipher.has_erasures else ():
        periods = number_assignments.take_periods(work.tx, cipher, number)
        history = work.numbers.history(number)
        if not any(item.start == FIRST_HOLDER and not item.pair for item in history) and any(
            is_of_other_erased_patient(cipher, number, holder)
            and not any(is_same(holder, item.person) for item in history)
            for holder in holders_of(work, number)
        ):
            periods += [(side, FIRST_HOLDER, OPEN) for side in BOTH]
        for side, start, end in periods:
            until = max(start, context.system_time_ms(side, work.now)) if end == OPEN else end
            work.numbers.save(
                Assignment(pair=0, side=side, number=number, person=None, start=start, end=until)
            )
