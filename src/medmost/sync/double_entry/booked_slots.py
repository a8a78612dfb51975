"""Keep a slot free in Gosuslugi until staff have entered its visit there (rule: slots-await-second-entry).

The portal rejects a manual entry in a slot that is marked as taken. Every other change of a slot is sent.
"""

from functools import cached_property
from typing import Final, NamedTuple

from medmost.domain.merge import PlannedWrite
from medmost.domain.record import Fields, Side, SideState
from medmost.domain.rollout.double_entry import organization
from medmost.domain.states import Presence
from medmost.domain.wait_reasons import WaitReason
from medmost.store.controls import comparisons
from medmost.store.records import pairs
from medmost.store.records.outbox import deliveries
from medmost.store.records.pairs import PairRow
from medmost.store.records.reads import cursors
from medmost.store.transaction import Transaction
from medmost.sync.pairs.outbox.trial_holds import is_on_trial
from medmost.sync.pairs.working_set import WorkingSet

SLOT: Final = "slot"
SCHEDULE: Final = "schedule"
VISIT: Final = "visit"
MAX_POLL_WAIT_SECONDS: Final = 1800.0
"""How long a slot waits for a list of visits that cannot be read."""


class Wait(NamedTuple):
    retry_seconds: float
    reason: WaitReason


FOR_ENTRY: Final = Wait(60.0, WaitReason.SECOND_ENTRY)
FOR_POLL: Final = Wait(5.0, WaitReason.UNREAD_VISIT)


def any_awaits_poll(tx: Transaction) -> bool:
    return deliveries.any_of_kind_waiting_for(tx, Side.GOSUSLUGI.value, SLOT, FOR_POLL.reason.value)


class BookedSlots:
    """The decision for the deliveries of one claim. It queries the database only during a trial of visits."""

    def __init__(self, work: WorkingSet) -> None:
        self._work = work
        self._clinics: dict[str, str] = {}
        self._unentered: dict[str, set[bytes]] = {}

    def wait_for(self, row: PairRow, write: PlannedWrite | None) -> Wait | None:
        """Return the wait of a write that would prevent a second entry, or None if it can be sent."""
        takes_slot = row.pair.kind == SLOT and write is not None and write.fields.get("status") == "busy"
        if not takes_slot or row.pair.gosuslugi.sent is not None or not self._are_visits_entered_twice:
            return None
        if row.key_index in self._unentered_slots(self._clinic_of(row.pair.emias.current or {})):
            return FOR_ENTRY
        return FOR_POLL if self._may_have_unread_visit(row) else None

    @cached_property
    def _are_visits_entered_twice(self) -> bool:
        context = self._work.context
        is_exchanged = VISIT in context.mappings and not context.booking_enabled
        return is_exchanged and self._work.stages[VISIT].stage.compares

    def _may_have_unread_visit(self, slot: PairRow) -> bool:
        """Return whether the slot has arrived ahead of its visit, which is in another list."""
        read_at = slot.observed_at.get(Side.EMIAS.value, 0.0)
        is_recent = 0 <= self._work.now - read_at < MAX_POLL_WAIT_SECONDS
        return is_recent and VISIT not in cursors.kinds_read_since(self._work.tx, Side.EMIAS.value, read_at)

    def _clinic_of(self, slot: Fields) -> str:
        """Return the clinic of a slot's schedule, or an empty string if it is unknown."""
        work = self._work
        schedule = str(slot.get("schedule_id"))
        if schedule not in self._clinics:
            key = work.context.cipher.blind(f"key {SCHEDULE}", schedule)
            ids = pairs.ids_by_keys(work.tx, SCHEDULE, [key]).get(key, [])
            rows = pairs.without_locks(work.tx, work.context.cipher, ids)
            self._clinics[schedule] = next((organization(row.pair.emias.current) for row in rows), "")
        return self._clinics[schedule]

    def _unentered_slots(self, clinic: str) -> set[bytes]:
        """Return the slot keys of the clinic's bookings and moves that await their entry in Gosuslugi."""
        work = self._work
        if clinic not in self._unentered:
            ids = comparisons.unentered_pairs(work.tx, VISIT, Side.EMIAS, clinic)
            self._unentered[clinic] = {
                key
                for row in pairs.without_locks(work.tx, work.context.cipher, ids)
                if is_on_trial(work, row)
                if (key := self._slot_key(row.pair.emias)) and key != self._slot_key(row.pair.gosuslugi)
            }
        return self._unentered[clinic]

    def _slot_key(self, visit: SideState) -> bytes | None:
        context = self._work.context
        fields = visit.current if visit.presence == Presence.HERE else None
        if fields is None or context.declared_kind(VISIT).key_released(fields):
            return None
        return context.key_index(context.declared_kind(SLOT), fields)
