"""Operators' actions that end a pair's reasons, or add one. Features never change the flags themselves."""

from collections.abc import Collection
from copy import deepcopy

from msgspec import structs
from msgspec.structs import replace

from medmost.domain.errors import Fatal
from medmost.domain.merge import PlannedWrite
from medmost.domain.pair import Pair, Rejection
from medmost.domain.pairing import confirm_delete
from medmost.domain.reasons import DISCARD_CODE, Reason, review_reason
from medmost.domain.record import BOTH, Side
from medmost.domain.results.pair_part import CardCheck
from medmost.domain.states import Hold, Missing, Presence
from medmost.store.channels import citizen_reports
from medmost.store.records.outbox.deliveries import Delivery
from medmost.store.records.pairs import PairRow
from medmost.sync.identity import decisions
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.planning import plan_pair
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.retained_values import release
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet
from medmost.translation import gettext as _


def can_accept(pair: Pair) -> bool:
    """Return whether an acceptance can release the pair. A policy that would expose records never is."""
    return not pair.is_policy or bool(pair.holds & {Hold.QUARANTINED, Hold.IDENTITY})


def end_first_reason(
    work: UnitOfWork, row: PairRow, records: list[MappedObservation], *, accept: bool, same_person: bool
) -> None:
    """End a rejection and the most urgent reason for review. The caller ingests `records` and replans.

    Args:
        records: The pair's records as they have just been read.
        accept: The operator has decided whose record it is. Otherwise, it is only checked again.
        same_person: The holders of the record's number are one person.
    """
    pair = row.pair
    reason = review_reason(pair)
    pair.rejection = pair.retraction = None
    if pair.ownership.disputed:  # only a decision on the citizen's report ends this block
        apply_reports(work, pair)
    if reason in (Reason.SURPLUS, Reason.DUPLICATE) or (reason is Reason.ORPHANED and accept):
        pair.holds.discard(Hold(reason))
    elif reason in (Reason.WRITE_NOT_SHOWN, Reason.WENT_BACK):
        _repeat_suspected_read(pair, work.now, accept=accept)
    elif reason is Reason.OTHER_SNILS:
        pair.result.card_check = CardCheck.DUE
    elif reason is Reason.LOST_BOOKING and accept:
        pair.booking.lost_booking_until = 0.0
    elif reason is Reason.MOVED_VALUE and accept:
        for note in [note for note in pair.drift.retained if note.status is Missing.MOVED]:
            release(work, pair, note.side, note.field)
            pair.side(note.side).doc = None  # the same version is applied again
            pair.side(note.side).current = None
    elif reason is Reason.QUARANTINED and (accept or _was_read_again(pair, records)):
        end_quarantine(pair)  # ingesting the records restores it if they are not accepted
    elif reason in (Reason.IDENTITY, Reason.MISPLACED) and accept:
        pair.holds.discard(Hold.IDENTITY)
        if same_person:
            decisions.merge_card_holders(work, row)
        elif not pair.is_policy:
            decisions.assign_to_recipient(work, row)
        work.add_journal_note("reason", "same_person" if same_person else "identity")


def _repeat_suspected_read(pair: Pair, now: float, *, accept: bool) -> None:
    """Make the next read of a held record due. After an acceptance, it confirms the clinic's state."""
    assert pair.reads.suspicion is not None
    pair.reads.suspicion = replace(pair.reads.suspicion, due_at=now)
    if accept:
        pair.emias.was_deleted = False
        pair.reads.written_at = 0.0
        pair.reads.suspicion = replace(
            pair.reads.suspicion, is_accepted=True, is_listed=False, opened_at=now, lost=None
        )


def end_quarantine(pair: Pair) -> None:
    pair.holds.discard(Hold.QUARANTINED)
    pair.gosuslugi.unstored_version = pair.emias.unstored_version = -1


def dismiss(work: UnitOfWork, ids: Collection[int]) -> None:
    """Remove records from the tasks that only inform, until their cause occurs again."""
    for row in work.open_pairs(ids):
        row.pair.result.has_unseen_note = False
        row.pair.booking.move = row.pair.booking.move and replace(row.pair.booking.move, is_told=True)
        row.pair.request.end_tasks()
        replan(work, row)


def apply_reports(work: UnitOfWork, pair: Pair) -> None:
    """Block or release a record according to the citizen's reports on it."""
    reports = citizen_reports.of_pair(work.tx, work.context.cipher, pair.id)
    pair.ownership.disputed = any(report.blocks_record for report in reports)


def retry_rejected(work: UnitOfWork, side: Side, code: str = "") -> int:
    """Release and count the loaded pairs that `side` rejected with a code that starts with `code`."""
    rejected = [
        row
        for row in work.rows.values()
        if (rejection := row.pair.rejection) and rejection.system == side and rejection.code.startswith(code)
    ]
    for row in rejected:
        row.pair.rejection = None
        replan(work, row)
    return len(rejected)


def abandon_delivery(work: UnitOfWork, delivery: Delivery) -> None:
    """Drop a failed delivery, and hold its pair until it changes."""
    row = work.rows[delivery.pair]
    _hold_as_discarded(row.pair, delivery)
    work.restart_delivery(delivery)  # it remains if the outdated copy must now be retracted
    replan(work, row)


def writes_after_abandoning(work: WorkingSet, delivery: Delivery) -> dict[Side, PlannedWrite]:
    """Return the retractions that `abandon_delivery` would cause, without modifying the pair."""
    row = work.rows[delivery.pair]
    row = structs.replace(row, pair=deepcopy(row.pair))
    _hold_as_discarded(row.pair, delivery)
    return plan_pair(work, row).merged.writes


def _hold_as_discarded(pair: Pair, delivery: Delivery) -> None:
    pair.gosuslugi.sent = pair.emias.sent = None
    pair.rejection = Rejection(delivery.side, DISCARD_CODE, delivery.reason)


def confirm_withdrawal(work: UnitOfWork, pair: Pair) -> None:
    """Record that a copy which medmost could not retract has been withdrawn by other means."""
    if pair.retraction != "failed":
        raise Fatal("MM-CLI-NOTHELD", _("this record has no copy that awaits withdrawal"))
    pair.retraction = "confirmed"
    if pair.emias.presence == Presence.GONE:
        confirm_delete(pair, Side.GOSUSLUGI, pair.gosuslugi.version)
        pair.rejection = None  # the rejected deletion is no longer needed
    work.add_journal_note("reason", "withdrawn")


def _was_read_again(pair: Pair, records: list[MappedObservation]) -> bool:
    """Return whether every record was returned, in the version that caused the quarantine or a later one."""
    versions = {(item.observation.side, item.observation.ref): item.observation.version for item in records}
    return all(
        versions.get((side, ref), -1) >= max(pair.side(side).version, pair.side(side).unstored_version, 0)
        for side, ref in existing_refs(pair)
    )


def existing_refs(pair: Pair) -> list[tuple[Side, str]]:
    return [
        (side, state.ref)
        for side in BOTH
        if (state := pair.side(side)).ref and state.presence != Presence.GONE
    ]
