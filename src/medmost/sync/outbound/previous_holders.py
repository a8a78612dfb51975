"""Delay personal records while the target system has another patient's policy under their number.

After a number has passed to a new patient, the previous holder's policy retains it in the target system until
medmost delivers the correction. That can take long, for example during an outage or at the `observe` stage.
A record that was sent in the meantime would appear as the previous holder's (rule: link-follows-person).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from functools import cached_property

from medmost.domain.record import Side
from medmost.domain.states import Presence
from medmost.domain.wait_reasons import WaitReason
from medmost.store.records import patients
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.policy_identity import POLICY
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
        ids = sorted(self._previous_policies.get(number, ()))
        self._work.load(ids)
        for id_ in ids:
            if id_ in self._work.rows and self._may_have(self._work.rows[id_], number):
                return f"{WaitReason.PREVIOUS_HOLDER}:{id_}"
        return None

    @cached_property
    def _previous_policies(self) -> dict[bytes, set[int]]:
        numbers = {row.patient_index for row in self._claimed if row.patient_index}
        found: defaultdict[bytes, set[int]] = defaultdict(set)
        for number, previous, current in patients.reassignments(self._work.tx, numbers):
            found[number] |= {previous, *patients.predecessors(self._work.tx, previous)} - {current}
        return found

    def _may_have(self, policy: PairRow, number: bytes) -> bool:
        """Return whether the target system has the policy under this number, or an unconfirmed write may."""
        context, state = self._work.context, policy.pair.side(self._side)
        if policy.pair.closed:
            return False
        if state.is_unread:
            return True
        versions = [state.current] if state.presence == Presence.HERE else []
        versions += [state.sent.fields] if state.sent is not None else []
        kind = context.kind(POLICY)
        return any(fields and context.patient_index(kind, fields) == number for fields in versions)
