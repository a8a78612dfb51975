"""Delay a write until polling has read the records on which it depends.

A create depends on the target's list, because a matching record may already exist there. After the database
was rolled back, every write also depends on the source's list, because the stored source record may have been
changed or deleted in the lost period (rule: resume-from-cursors).
"""

from functools import cached_property

from medmost.domain.pair import Pair
from medmost.domain.patients.reassignment import side_to_delete
from medmost.domain.record import BOTH, POLICY, Side
from medmost.domain.results.marks import RESULT
from medmost.domain.states import Hold, Presence
from medmost.store import settings
from medmost.store.controls import mapping_versions
from medmost.store.history import incidents
from medmost.store.records.pairs import PairRow
from medmost.store.records.reads import cursors, pending_reads
from medmost.sync.pairs.unit_of_work import UnitOfWork

CATCH_UP_SECONDS = 60.0  # after this time, an unreachable clinic no longer delays the rejection of a booking
MAX_CATCH_UP_SECONDS = 1800.0  # nor does a slow one after this time


class FirstPolls:
    """The checks for the deliveries of one claim. They query the cursors only if a delivery needs them."""

    def __init__(self, work: UnitOfWork, side: Side, recovered_at: float | None) -> None:
        self._work = work
        self._side = side
        self._recovered_at = recovered_at

    def may_miss_counterpart(self, row: PairRow, op: str) -> bool:
        """Return whether a create or the rejection of a booking relies on a list that is still unread."""
        pair = row.pair
        rejects_booking = (self._side, op, pair.emias.presence) == (Side.GOSUSLUGI, "put", Presence.NEVER)
        side = Side.EMIAS if rejects_booking else self._side
        if op != "create" and not rejects_booking:
            return False
        finished_at = self._finish_times.get((side.value, pair.kind))
        if finished_at is None or self._may_miss_holder(pair):
            return True
        # Staff may have entered the visit while medmost was stopped.
        if rejects_booking and self._is_catching_up(row, finished_at):
            return True
        return Hold.ORPHANED in pair.holds and self._may_find_source(row, finished_at)

    def _is_catching_up(self, row: PairRow, finished_at: float) -> bool:
        """Return whether this process has just started, and has read a booking but not the clinic's list."""
        started_at = self._work.context.started_at
        found_at = row.observed_at.get(Side.GOSUSLUGI.value, 0.0)
        if not finished_at < started_at <= found_at <= self._work.now:
            return False
        is_down = Side.EMIAS.value in incidents.unavailable_systems(self._work.tx)
        return self._work.now < started_at + (CATCH_UP_SECONDS if is_down else MAX_CATCH_UP_SECONDS)

    def _may_find_source(self, row: PairRow, finished_at: float) -> bool:
        """Return whether EMIAS has not been read to the end since an orphaned copy was found."""
        found_at = row.observed_at.get(Side.GOSUSLUGI.value, 0.0)
        return finished_at < found_at <= self._work.now or bool(
            pending_reads.next_batch(self._work.tx, Side.EMIAS.value, [row.pair.kind])
        )

    def _may_miss_holder(self, pair: Pair) -> bool:
        """Return whether a list of policies that is being read may show another person under the number."""
        context = self._work.context
        kind = context.kind(pair.kind)
        return (
            kind.personal
            and kind.is_remote(Side.GOSUSLUGI)
            and POLICY in context.mappings
            and any(self._finish_times.get((side.value, POLICY), 0.0) is None for side in BOTH)
        )

    def has_outdated_record(self, row: PairRow, *, retracts: bool) -> bool:
        """Return whether a write relies on a record that has not been polled since a recovery."""
        kind = self._work.context.kind(row.pair.kind)
        if self._recovered_at is None or side_to_delete(row.pair, kind) is self._side:
            return False  # a copy that the wrong patient can see is deleted without delay
        # What looks like an edit can be medmost's own lost write, which must not be sent back over a later
        # edit. A booking cannot wait, and its own rules decide between the two.
        may_be_own_write = kind.source is None and not (kind.is_appointment or retracts)
        return any(
            self._is_outdated(row, side) for side in (BOTH if may_be_own_write else [self._side.other])
        )

    def _is_outdated(self, row: PairRow, side: Side) -> bool:
        kind = self._work.context.kind(row.pair.kind)
        if self._recovered_at is None or row.observed_at.get(side.value, 0.0) >= self._recovered_at:
            return False
        if not kind.is_remote(side) or row.pair.side(side).presence != Presence.HERE:
            return False
        finished_at = self._finish_times.get((side.value, kind.name))
        # A recovery time in the future means that the clock was set back (rule: own-clock-prolongs-nothing).
        return finished_at is None or finished_at < self._recovered_at <= self._work.now

    def predates_recovery(self, row: PairRow) -> bool:
        """Return whether the clinic's record of a patient was last stored before a recovery."""
        if self._recovered_at is None or not self._work.context.kind(row.pair.kind).personal:
            return False
        return row.observed_at.get(Side.EMIAS.value, 0.0) < self._recovered_at <= self._work.now

    def predates_mapping(self, row: PairRow) -> bool:
        """Return whether a FHIR result for РЭМД was last stored before its mapping was approved.

        The stored form lacks the result's orders and panels, so it can lack a code that the mapping now
        withholds. A registered document cannot be withdrawn when verification finds that code later.
        """
        context = self._work.context
        if row.pair.kind != RESULT or RESULT not in context.normalized_kinds:
            return False
        if context.kind(RESULT).channel != "remd":
            return False
        return row.observed_at.get(Side.EMIAS.value, 0.0) < self._results_approved_at <= self._work.now

    def predates_upgrade(self, row: PairRow) -> bool:
        """Return whether an earlier release's reader stored a FHIR record (rule: read-after-upgrade)."""
        if row.pair.kind not in self._work.context.normalized_kinds:
            return False
        return row.observed_at.get(Side.EMIAS.value, 0.0) < self._reader_changed_at <= self._work.now

    @cached_property
    def _reader_changed_at(self) -> float:
        return float(settings.setting(self._work.tx, settings.READER_CHANGED_AT) or 0)

    @cached_property
    def _results_approved_at(self) -> float:
        version = mapping_versions.in_state(self._work.tx, "approved").get(RESULT)
        return 0.0 if version is None else version.seen_at

    @cached_property
    def _finish_times(self) -> dict[tuple[str, str], float | None]:
        return cursors.cycle_finish_times(self._work.tx)
