"""Delay personal records while the target system has another patient's policy under their number.

After a number has passed to a new patient, the previous holder's policy retains it in the target system until
medmost delivers the correction. That can take long, for example during an outage or at the `observe` stage.
A policy can also receive the number by mistake, in the target system only. A record that was sent in the
meantime would appear as the other patient's (rule: link-follows-person).
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property

from medmost.domain.record import Side
from medmost.domain.states import Presence
from medmost.domain.wait_reasons import WaitReason
from medmost.store.records import number_history
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.numbers.changes import other_patients_policy
from medmost.sync.pairs.unit_of_work import UnitOfWork


class PreviousHolders:
    """The check for the deliveries of one claim. It queries the database only for personal records."""

    def __init__(self, work: UnitOfWork, side: Side, claimed: Sequence[PairRow]) -> None:
        self._work, self._side, self._claimed = work, side, claimed

    def wait_reason(self, row: PairRow) -> str | None:
        """Return a wait reason with the ID of the policy under which this record would appear, or None."""
        kind, number = self._work.context.kind(row.pair.kind), row.patient_index
        if number is None or not kind.personal or not kind.is_remote(self._side):
            return None
        if row.pair.hold or row.pair.side(self._side.other).presence != Presence.HERE:
            return None  # the delivery can only read the record back or delete it
        id_ = other_patients_policy(self._work, number, self._history.get(number, ()), self._side)
        return None if id_ is None else f"{WaitReason.PREVIOUS_HOLDER}:{id_}"

    @cached_property
    def _history(self) -> dict[bytes, list[int]]:
        numbers = {row.patient_index for row in self._claimed if row.patient_index}
        return number_history.policies_by_number(self._work.tx, numbers)
