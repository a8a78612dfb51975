"""Check whose card an ID denotes before its records get the policy number that medmost has stored for it.

A record that is listed under a card may name no patient itself. After a restore, the card's ID can belong to
another patient, so the card is read whenever it has new records (rule: restored-system).
"""

import math
from collections.abc import Awaitable, Callable, Sequence

from medmost.domain.record import Observation
from medmost.systems.adapter.card_changes import MAX_AGE_SECONDS
from medmost.systems.adapter.patients import Patient, PatientDirectory
from medmost.systems.clock import Clock

ReadCard = Callable[[str], Awaitable[Observation | None]]


class CardHolders:
    """The versions of one kind's records that were read while their card had the expected number."""

    def __init__(self, read_card: ReadCard, directory: Callable[[], PatientDirectory], clock: Clock) -> None:
        self._read_card = read_card
        self._directory = directory
        self._clock = clock
        self._accepted: dict[Patient, set[int]] = {}
        self._checked_at: dict[Patient, float] = {}

    async def own_records(self, patient: Patient, listed: Sequence[Observation]) -> list[Observation]:
        """Return a patient's list. If the card has another number now, omit the new records."""
        accepted = self._accepted.get(patient, set())
        own = [record for record in listed if record.gone or _identity(record) in accepted]
        if len(own) < len(listed) and await self._has_same_number(patient):
            own = list(listed)
        self._accepted[patient] = set(map(_identity, own))
        return own

    async def is_own_record(self, patient: Patient, record: Observation) -> bool:
        """Return whether a record that was read by ID is this patient's."""
        is_accepted = _identity(record) in self._accepted.get(patient, ())
        is_checked = self._clock.monotonic() - self._checked_at.get(patient, -math.inf) <= MAX_AGE_SECONDS
        return record.gone or is_accepted or is_checked or await self._has_same_number(patient)

    async def _has_same_number(self, patient: Patient) -> bool:
        self._checked_at.pop(patient, None)
        card = await self._read_card(patient.patient_id or "")
        if card is None or card.doc is None:
            return False
        if self._directory().number_on(card.doc) not in (None, patient.policy_number):
            return False
        self._checked_at[patient] = self._clock.monotonic()
        return True


def _identity(record: Observation) -> int:
    return hash((record.ref, record.version, record.stamp))
