"""Ingest observed records: find their pairs, store new versions and plan the resulting deliveries.

Records from polling, webhooks, single reads, migration and repair all pass through this module. Each page is
ingested in one transaction. `ingest_list_page` accepts a page of unmapped observations from a list, and
`ingest_mapped` accepts observations that are already mapped. `ingest_record` implements the rules for a
single record.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from enum import Enum, auto
from itertools import compress
from types import MappingProxyType
from typing import Any, Final, Literal, NamedTuple, TypeVar

from medmost.domain.corrections import keeps_wording
from medmost.domain.horizon import starts_at
from medmost.domain.pairing import apply_version, has_become_valid
from medmost.domain.reassignment import end_quarantine
from medmost.domain.record import BOTH, Fields, ListedVersions, Observation, Reading, Sent, Side, SideState
from medmost.domain.rereads import Verdict
from medmost.domain.retractions import was_synchronized
from medmost.domain.states import DeliveryState, Hold, PairState, Presence
from medmost.domain.visibility import Consent
from medmost.domain.wait_reasons import WaitReason
from medmost.store.records import cursors, refs, unknown_keys
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.double_entry import compare
from medmost.sync.drift import schema_drift
from medmost.sync.drift.held_fields import apply_field_holds
from medmost.sync.identity.filing import file_record
from medmost.sync.inbound import suspicions
from medmost.sync.inbound.new_records import ingest_new_record, is_new_record
from medmost.sync.inbound.references import keep_references
from medmost.sync.inbound.repair import reset_if_content_changed
from medmost.sync.inbound.revisions import is_renumbered
from medmost.sync.inbound.unstored_versions import lacks_summary, update_summary
from medmost.sync.matching import old_records, patient, previous_pairs
from medmost.sync.matching.find_pair import find_or_create_pair, follow_moved_visit
from medmost.sync.matching.lost_deletes import review_possible_own_delete
from medmost.sync.matching.reassignment import (
    awaits_holder_review,
    defer_until_policy,
    is_correction,
    reassign_record,
    verify_mismatch,
)
from medmost.sync.matching.restored_records import reconcile_history
from medmost.sync.pairs.authorization import consent_of
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.result_marks import accept_wording
from medmost.sync.pairs.rewording import is_rewording
from medmost.sync.pairs.unit_of_work import UnitOfWork, set_correlation
from medmost.sync.stops.safety_stops import PassCount
from medmost.systems.adapter.record import unreadable_references

WEBHOOK = "webhook"
READ = "read"
"""The actions for webhooks and single-record reads. A newer version may have been stored in the meantime."""
CITIZEN_REQUEST = "asked"
"""The action for a booking or cancellation that a citizen requests through medmost."""
REPAIR = "audit.repair"
"""The action for a repair that an operator requests.

It also accepts fields that were previously missing from the same version.
"""
VERIFY = "verify"
FOUND_AGAIN = "verify.found"
"""The actions for a record that verification has read, and for one that it has found after its deletion."""
MIN_SAMPLE_SIZE = 10
MAX_SAMPLE_STEP = 50
"""Unchanged records are sampled for schema drift: about 10 per page, or every 50th on a large page."""
_NO_COUNTS: Final[Mapping[tuple[Side, str], int]] = MappingProxyType({})
T = TypeVar("T")


class _Rewording(Enum):
    """Whether a read only words the stored record differently, and whether the copy gets that wording."""

    NONE = auto()
    SENT = auto()
    KEPT_FROM_COPY = auto()  # the copy is a signed document


class _News(NamedTuple):
    """The reasons for which a read of a pair's current record may contain new data."""

    is_newer: bool
    is_revised: bool  # the stored version has different content
    is_mixed_up: bool  # the stored version names another patient
    is_rechecked: bool  # a retraction may need the summary of a version whose values are not stored


class _Previous(NamedTuple):
    """The state of a record before a read replaces it."""

    fields: Fields | None
    presence: Presence
    pending_write: Sent | None
    was_known: bool


class IngestResult(NamedTuple):
    """The number of observations that contained new data, and the sides that now have deliveries due."""

    new_count: int
    due_sides: frozenset[Side] = frozenset()


def sample(unchanged: Sequence[T]) -> Sequence[T]:
    """Return the sample of a page's unchanged records that is checked for schema drift."""
    return unchanged[:: max(1, min(MAX_SAMPLE_STEP, len(unchanged) // MIN_SAMPLE_SIZE))]


def delivery_topics(sides: Iterable[Side]) -> list[str]:
    """Return the wake-up topics of the delivery workers for these sides."""
    return [f"deliver.{side}" for side in sides]


def ingest_mapped(
    tx: Transaction,
    context: Context,
    records: Sequence[MappedObservation],
    *,
    action: str,
    correlation: str = "",
    count: PassCount | None = None,
) -> IngestResult:
    """Ingest the already mapped observations in `records` in one transaction.

    `action` is the action that produced the observations. It is recorded in the journal. `count` replaces
    the polling cycle's count for the safety stops.
    """
    context.refresh_indexes(records)
    work = UnitOfWork(tx, context, action, correlation, may_be_outdated=action in (WEBHOOK, READ, VERIFY))
    if count is not None:
        work.pass_started_at, work.max_deletes = count
    return _ingest(work, records, _may_be_new(work, [record.observation for record in records]), len(records))


def ingest_list_page(
    tx: Transaction,
    context: Context,
    page: Sequence[Observation],
    *,
    action: str,
    correlation: str = "",
    cursor: tuple[str, str, dict[str, Any]] | None = None,
    mapped: dict[int, MappedObservation] | None = None,
    unchanged: Mapping[tuple[Side, str], int] = _NO_COUNTS,
    requested_at: float = 0.0,
) -> IngestResult:
    """Ingest one page of a list and advance the cursor in the same transaction (rule: cursor-with-page).

    When a list is read again, most of its records are unchanged. They are detected by their version and,
    apart from a sample, are not mapped. Observations marked as `known` were already found to be unchanged.

    Args:
        cursor: The position in the list after this page.
        mapped: A cache of mapped observations by their index in the page. It avoids mapping them again if
            PostgreSQL requires the transaction to be retried.
        unchanged: The number of unchanged records that were left out of the page, by side and kind. These
            records are only counted.
        requested_at: The time at which the page was requested (`revisions`).
    """
    read_count = len(page) + sum(unchanged.values())
    if not read_count:  # most polling cycles find nothing, so they skip the queries of a unit of work
        if cursor is not None:
            cursors.move_cursor(tx, *cursor)
        return IngestResult(0)
    work = UnitOfWork(tx, context, action, correlation)
    maybe_new = _may_be_new(work, page)
    if cursor is not None:
        cursors.move_cursor(tx, *cursor)
    _count_unchanged(work, unchanged)
    records = _map(work, page, maybe_new, {} if mapped is None else mapped)
    for record in records.values():
        record.requested_at = requested_at if record.observation.may_be_revised else 0.0
    return _ingest(work, [*records.values()], [maybe_new[index] for index in records], read_count)


def _ingest(
    work: UnitOfWork, records: Sequence[MappedObservation], maybe_new: Sequence[bool], read_count: int
) -> IngestResult:
    """Check the schema of all `records`, and ingest those that are flagged in `maybe_new`.

    `read_count` is the number of records that the system returned. It is recorded in the journal.
    """
    candidates = list(compress(records, maybe_new))
    by_kind: dict[str, list[MappedObservation]] = {}
    for record in candidates:
        by_kind.setdefault(record.observation.kind, []).append(record)
    for kind, page in by_kind.items():
        work.preload(kind, page)
    for record in records:
        keep_references(work, record)
    schema_drift.check_schema(work, _complete(records))
    skipped = {id(record) for kind, page in by_kind.items() for record in old_records.skip(work, kind, page)}
    candidates = [record for record in candidates if id(record) not in skipped]
    _mark_unknown_keys(work, candidates)
    correlation = work.correlation
    differences = _differing_fields(work, candidates) if work.action == WEBHOOK else {}
    changed = [record for record in candidates if _ingest_with_correlation(work, record, correlation)]
    if changed and work.action == WEBHOOK:
        work.journal_fields["systems"] = sorted({record.observation.side.value for record in changed})
        if fields := {str(id_): names for id_, names in differences.items() if names and id_ in work.dirty}:
            work.journal_fields["changed_fields"] = fields
    changed_count = len(changed)
    old_records.save_days(work, changed)
    set_correlation(work, [(_pair_id(work, record.observation), record.correlation) for record in changed])
    work.received = changed
    finish(work, **({"read": read_count, "new": changed_count} if changed_count else {}))
    return IngestResult(changed_count, frozenset(work.due_sides))


def _complete(records: Sequence[MappedObservation]) -> list[MappedObservation]:
    """Omit the reads that lack a referenced record, because they are no evidence of a changed format."""
    return [record for record in records if not unreadable_references(record.observation.doc)]


def _differing_fields(work: UnitOfWork, records: Sequence[MappedObservation]) -> dict[int, list[str]]:
    """Return the names of the fields in which newer records differ from the stored ones, by pair ID."""
    differences = {}
    for record in records:
        row = work.rows.get(_pair_id(work, record.observation) or 0)
        if row is not None and record.reading is not None:
            state = row.pair.side(record.observation.side)
            fields = work.context.stored_form(row.pair, record.observation.side, record.reading).fields
            if state.current and record.observation.version > state.version:
                differences[row.pair.id] = [
                    name for name in fields if fields[name] != state.current.get(name)
                ]
    return differences


def _mark_unknown_keys(work: UnitOfWork, records: Sequence[MappedObservation]) -> None:
    """Track the invalid records without a key. Any create could duplicate such a record."""
    readable = []
    unreadable = []
    for record in records:
        if record.key_index is None and record.reading is not None and record.reading.problems:
            unreadable.append(record.observation)
        elif record.reading is not None or record.observation.gone:
            readable.append(record.observation)
    unknown_keys.add(work.tx, unreadable)
    unknown_keys.remove(work.tx, readable)


def _pair_id(work: UnitOfWork, observation: Observation) -> int | None:
    return work.alias(observation.kind, observation.side, observation.ref)[0]


def _ingest_with_correlation(work: UnitOfWork, record: MappedObservation, correlation: str) -> bool:
    """Ingest one observation under its own correlation ID, which its deliveries inherit."""
    work.correlation = record.correlation or correlation
    if work.action != REPAIR and is_new_record(work, record):
        ingest_new_record(work, record)
        return True
    return ingest_record(work, record)


def _may_be_new(work: UnitOfWork, page: Sequence[Observation]) -> list[bool]:
    """Return a flag for each observation that indicates whether it may contain new data.

    Every polling cycle reads some records again. Most of them are in sync and have the stored version, so
    they can be skipped.
    """
    if work.action in (REPAIR, VERIFY):
        return [True] * len(page)
    versions: defaultdict[tuple[Side, str], ListedVersions] = defaultdict(ListedVersions)
    for observation in page:
        if not (observation.known or observation.may_be_revised):
            listed = versions[observation.side, observation.kind]
            listed.add(observation.ref, observation.version, observation.modified_ms)
    unchanged = {
        (side, kind, ref, version_by_ref[ref])
        for (side, kind), version_by_ref in versions.items()
        for ref in refs.unchanged_refs(work.tx, kind, side.value, version_by_ref)
    }
    maybe_new = [
        not observation.known
        and (observation.side, observation.kind, observation.ref, observation.version) not in unchanged
        for observation in page
    ]
    _count_unchanged(
        work,
        Counter(
            (observation.side, observation.kind)
            for observation, new in zip(page, maybe_new, strict=True)
            if not new
        ),
    )
    return maybe_new


def _count_unchanged(work: UnitOfWork, unchanged: Mapping[tuple[Side, str], int]) -> None:
    for (side, kind), count in unchanged.items():
        if count:
            work.count(side, kind, "detected", count)
            work.count(side, kind, "unchanged", count)


def _map(
    work: UnitOfWork,
    page: Sequence[Observation],
    maybe_new: Sequence[bool],
    mapped: dict[int, MappedObservation],
) -> dict[int, MappedObservation]:
    """Map the possibly new observations and a sample of the others, and return them by page index.

    A system can change its schema without issuing new versions, so the change first appears in unchanged
    records (rule: held-field). The unchanged records are therefore all mapped if a sampled record is invalid,
    or if any field of their kind is held or suspect.
    """
    context = work.context
    unchanged = [index for index, new in enumerate(maybe_new) if not new and not page[index].known]

    def map_indexes(indexes: Iterable[int], *, indexed: bool = False) -> None:
        unmapped = [index for index in indexes if index not in mapped]
        records = context.map_page([page[index] for index in unmapped], indexed=indexed)
        mapped.update(zip(unmapped, records, strict=True))

    schema_stable = not unchanged or context.schema_watch.is_stable((page[0].side, page[0].kind))
    sampled = sample(unchanged) if schema_stable else unchanged
    candidates = [index for index, new in enumerate(maybe_new) if new]
    map_indexes(candidates, indexed=True)
    map_indexes(sampled)
    if any(reading.problems for index in sampled if (reading := mapped[index].reading)):
        map_indexes(unchanged)
    context.refresh_indexes(mapped[index] for index in candidates)
    return {index: mapped[index] for index in sorted(mapped)}


def ingest_record(work: UnitOfWork, record: MappedObservation) -> bool:
    """Ingest one observed record, and return whether it contained new data."""
    observation = record.observation
    work.count(observation.side, observation.kind, "detected")
    verdict = suspicions.admit(work, record, is_repair=work.action == REPAIR)
    is_idle_read = observation.inferred and observation.side is Side.EMIAS and verdict is Verdict.UNCHANGED
    if verdict is Verdict.SUSPECTED or is_idle_read:
        return _skip(work, observation)
    return _ingest_admitted(work, record, verdict)


def _skip(work: UnitOfWork, observation: Observation) -> Literal[False]:
    """Count a read that contains no new data."""
    work.count(observation.side, observation.kind, "unchanged")
    return False


def _ingest_admitted(work: UnitOfWork, record: MappedObservation, verdict: Verdict) -> bool:
    """Ingest a read that is not in doubt, if it is the current record of a pair."""
    observation = record.observation
    reconcile_history(work, record, repairing=work.action in (REPAIR, FOUND_AGAIN))
    # No pair was found or created. The record is an outdated version of a deleted record, a duplicate that
    # needs manual review, or a record of an erased patient.
    if (row := find_or_create_pair(work, record)) is None:
        return _skip(work, observation)
    # If a moved visit names its successor, the pair continues with the successor
    # (rule: moved-visit-stays-paired).
    if record.moved_to is not None and follow_moved_visit(
        work, row, observation, record.moved_to, record.key_index
    ):
        work.count(observation.side, observation.kind, "unchanged")
        return True
    if row.pair.side(observation.side).ref != observation.ref:  # the pair has a later record
        return _skip(work, observation)
    row = previous_pairs.resume(work, row, record)
    return row is None or _ingest_current(work, row, record, verdict)


def _ingest_current(work: UnitOfWork, row: PairRow, record: MappedObservation, verdict: Verdict) -> bool:
    """Ingest a read of a pair's current record, unless it is known or names another patient."""
    observation = record.observation
    state = row.pair.side(observation.side)
    # Fields that the system has stopped returning retain their stored values.
    schema_drift.check_schema_after_write(work, row, record)
    unread_fields = apply_field_holds(work.context, record, row)
    row.pair.requested = row.pair.requested or record.requested
    readable = consent_of(work, record.patient_index or row.patient_index, row.pair) is Consent.GIVEN
    is_newer = observation.version > state.version
    rewording = _prepare_for_new_content(work, row, record)
    if work.action == REPAIR:
        reset_if_content_changed(work.context, row.pair, record)
    other_patient = patient.refers_to_other_patient(work, row, record)
    if Hold.QUARANTINED in row.pair.holds and work.context.kind(observation.kind).personal:
        patient.record_reread(work, row, record, is_direct=work.action in (READ, REPAIR))
    news = _news_in(work, row, record, verdict, is_newer=is_newer, other_patient=other_patient)
    if not any(news) and not _needs_reprocessing(state, record.reading, readable):
        _count_older_version(work, row, observation)
        return _skip(work, observation)
    if other_patient:
        if awaits_holder_review(work, row, record) or defer_until_policy(work, row, record):
            return _skip(work, observation)
        record.silently_moved = news.is_revised and news.is_mixed_up
        if not is_correction(work, row, record):
            return _quarantine(work, row, record)
        if (correct_row := _move_to_correct_patient(work, row, record, verdict)) is None:
            return True
        row = correct_row
        rewording = _Rewording.NONE
        news = news._replace(is_newer=True)
    if observation.side is Side.EMIAS and (news.is_newer or news.is_revised) and row.pair.emias.sent is None:
        row.pair.unread_fields = unread_fields
    if news.is_revised:  # a version is applied again if its document is missing
        row.pair.side(observation.side).doc = None
    return _store_version(work, row, record, rewording, readable=readable, is_newer=news.is_newer)


def _news_in(
    work: UnitOfWork,
    row: PairRow,
    record: MappedObservation,
    verdict: Verdict,
    *,
    is_newer: bool,
    other_patient: bool,
) -> _News:
    state = row.pair.side(record.observation.side)
    is_stored_version = record.observation.version == state.version
    has_other_content = verdict is not Verdict.UNCHANGED and bool(record.requested_at)
    is_repaired = work.action == REPAIR and was_synchronized(row.pair)
    return _News(
        is_newer=is_newer,
        is_revised=is_stored_version and state.presence == Presence.HERE and has_other_content,
        is_mixed_up=is_stored_version and other_patient and not is_renumbered(work, row, record),
        is_rechecked=state.is_unread and (is_repaired or lacks_summary(work, row, record)),
    )


def _quarantine(work: UnitOfWork, row: PairRow, record: MappedObservation) -> bool:
    """Treat a change of patient as an incident, and store none of its data (rule: patient-stays)."""
    work.count(record.observation.side, record.observation.kind, "quarantined")
    retracted = verify_mismatch(work, row, record, is_reread=work.action in (READ, REPAIR))
    return patient.quarantine_observed(work, row, record) or retracted


def _prepare_for_new_content(work: UnitOfWork, row: PairRow, record: MappedObservation) -> _Rewording:
    """Derive what needs the stored document and the baselines, before a read replaces them."""
    pair = row.pair
    context = work.context
    if record.observation.side is Side.EMIAS and was_synchronized(pair):
        context.marks(pair.kind).remember_shown(pair, record.observation)
    if not is_rewording(context, pair, record):
        return _Rewording.NONE
    is_signed = row.state == PairState.IN_SYNC and keeps_wording(context.kind(pair.kind), pair)
    return (
        _Rewording.KEPT_FROM_COPY if is_signed and record.observation.side is Side.EMIAS else _Rewording.SENT
    )


def _move_to_correct_patient(
    work: UnitOfWork, row: PairRow, record: MappedObservation, verdict: Verdict
) -> PairRow | None:
    """Move a record whose patient was corrected. Return its new pair, or None if that patient was erased."""
    correct_row = reassign_record(work, row, record)
    if correct_row is not None:
        correct_row.pair.replaced = row.pair.replaced
        if verdict is Verdict.CONFIRMED and work.action != REPAIR:
            suspicions.await_second_read(work, correct_row, record)
    return correct_row


def _store_version(
    work: UnitOfWork,
    row: PairRow,
    record: MappedObservation,
    rewording: _Rewording,
    *,
    readable: bool,
    is_newer: bool,
) -> bool:
    """Store a version of the pair's current record and plan the resulting deliveries.

    Return whether the version contained new data.
    """
    observation = record.observation
    kind = work.context.kind(record.observation.kind)
    state = row.pair.side(record.observation.side)
    file_record(work, row, record, readable=readable)
    if row.patient_index is None:
        work.index_patient(row, record.patient_index)
    is_reworded = rewording is not _Rewording.NONE
    reading = _marked_reading(work, row, record) if readable else None
    update_summary(work, row, record, readable=readable, is_reworded=is_reworded)
    previous = _Previous(state.current, state.presence, state.sent, was_known=state.version >= 0)
    changed = apply_version(
        row.pair,
        kind,
        observation,
        reading,
        in_flight=work.is_in_flight(row.pair.id, observation.side),
    )
    if rewording is _Rewording.KEPT_FROM_COPY and previous.fields and state.current:
        reworded = [name for name, value in state.current.items() if value != previous.fields.get(name)]
        accept_wording(row.pair, reworded)
    _update_flags(row, record, previous)
    _count_for_safety_stops(
        work, row, observation, previous._replace(fields=None) if is_reworded else previous
    )
    row.observed_at[observation.side.value] = work.now
    if observation.gone and previous.presence == Presence.HERE:
        review_possible_own_delete(work, row)
        row.pair.unsent_deletion |= _is_unsendable_deletion(work, row, observation, previous)
    _update_key(work, row, record)
    patient.run_deferred_identity_check(work, row, record, first=previous.fields is None)
    replan(work, row)
    if changed:
        _retry_stalled_deliveries(work, row)
    if is_newer and previous.pending_write is None:
        compare.record_entry(work, row, observation, previous.fields, previous.presence)
    work.count(observation.side, observation.kind, row.state if changed else "unchanged")
    return changed


def _is_unsendable_deletion(
    work: UnitOfWork, row: PairRow, observation: Observation, previous: _Previous
) -> bool:
    """Return whether a citizen has deleted an upcoming booking whose visit is taken for deleted."""
    pair = row.pair
    kind = work.context.kind(pair.kind)
    fields = previous.fields
    if observation.side is Side.EMIAS or not kind.is_appointment or fields is None:
        return False
    was_booked = kind.has_initial_status(fields) and (starts_at(kind, fields) or 0) > work.now
    is_by_citizen = previous.pending_write is None and not pair.holds
    return was_booked and is_by_citizen and pair.emias.presence == Presence.GONE


def _update_flags(row: PairRow, record: MappedObservation, previous: _Previous) -> None:
    """Store what a version says about its record, also if its body must not be stored."""
    observation = record.observation
    state = row.pair.side(observation.side)
    state.mismatched = False
    if record.reading is not None and observation.version == state.version:
        state.restricted = record.reading.restricted
    if observation.version >= state.unstored_version:
        state.unstored_version = -1
    if observation.gone and row.pair.hold == Hold.QUARANTINED and not state.must_recreate:
        end_quarantine(row.pair, observation.side, known=previous.was_known)


def _update_key(work: UnitOfWork, row: PairRow, record: MappedObservation) -> None:
    """Index a pair's first key, and release the key of a canceled record."""
    if row.key_index is None:
        work.index_key(row, record.key_index, live=not row.pair.hold)
    if record.reading is not None and work.context.kind(row.pair.kind).key_released(record.reading.fields):
        row.key_live = False  # if the body is not stored, only this flag records the cancellation


def _marked_reading(work: UnitOfWork, row: PairRow, record: MappedObservation) -> Reading | None:
    """Return the reading to store, with the mark of its latest correction."""
    observation = record.observation
    if record.reading is None or observation.side is not Side.EMIAS:
        return record.reading
    marks = work.context.marks(observation.kind, row.pair)
    state = row.pair.emias
    is_applied_again = observation.version == state.version and (state.current is None or not state.has_doc)
    if observation.version > state.version or is_applied_again:
        marks.mark(row.pair, observation.doc, record.reading, observation.stamp, work.now)
    return marks.rendered(row.pair, record.reading)


def _count_older_version(work: UnitOfWork, row: PairRow, observation: Observation) -> None:
    """Count a listed version that is older than the one stored before the cycle, as after a rollback."""
    is_older = observation.version < row.pair.side(observation.side).version
    if is_older and not work.may_be_outdated and _observed_before_cycle(work, row, observation):
        work.older_versions[observation.side, observation.kind] += 1


def _observed_before_cycle(work: UnitOfWork, row: PairRow, observation: Observation) -> bool:
    """Return whether the record was last observed before the current polling cycle started."""
    return row.observed_at.get(observation.side.value, work.now) < work.cycle_started_at(
        observation.side, observation.kind
    )


def _count_for_safety_stops(
    work: UnitOfWork, row: PairRow, observation: Observation, previous: _Previous
) -> None:
    """Count deletes and updates not made by medmost toward the safety stops (rule: stops-count-others)."""
    pending_write = previous.pending_write
    is_own_delete = pending_write is not None and pending_write.op == "delete"
    if row.pair.side(observation.side).presence != Presence.GONE:
        _count_update(work, row, observation, None if pending_write else previous.fields)
    elif previous.presence == Presence.HERE and not (observation.superseded or is_own_delete):
        work.count_delete(row.pair.id, observation.side)


def _count_update(
    work: UnitOfWork, row: PairRow, observation: Observation, old_fields: Fields | None
) -> None:
    """Count an external update to a known record, at most once per polling cycle."""
    state = row.pair.side(observation.side)
    if old_fields is not None and state.baseline is not None and state.current != old_fields:
        observed_at = row.observed_at.get(observation.side.value, 0.0)
        if observed_at < work.cycle_started_at(observation.side, observation.kind):
            work.count_change(row.pair.id, observation.side)


def _needs_reprocessing(state: SideState, reading: Reading | None, readable: bool) -> bool:
    """Return whether an already known version must be processed again.

    This is the case if a write is unconfirmed, if a previously invalid record can now be mapped, or if the
    body is missing and may now be stored.
    """
    body_missing = readable and state.presence == Presence.HERE and not state.has_doc
    return state.sent is not None or has_become_valid(state, reading) or body_missing


def _retry_stalled_deliveries(work: UnitOfWork, row: PairRow) -> None:
    """Retry deliveries that expired after three days or were waiting for a readable record."""
    for side in BOTH:
        delivery = work.delivery(row.pair.id, side)
        if delivery is None:
            continue
        if delivery.state == DeliveryState.FAILED:
            delivery.state = DeliveryState.DUE
            delivery.first_at = work.now
            delivery.attempts = 0
            work.save_delivery(delivery)
        elif delivery.state == DeliveryState.WAITING and delivery.reason == WaitReason.UNREADABLE:
            delivery.state = DeliveryState.DUE
            work.save_delivery(delivery)
