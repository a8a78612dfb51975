"""Repair of audit findings.

A repair reads the affected records again and ingests them in the normal way, and the engine then delivers the
changes. A plan does the same work in a transaction that is rolled back, so it predicts the repair exactly.
"""

import asyncio
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import NamedTuple

import msgspec

from medmost.domain.kinds import Ending
from medmost.domain.placeholders import is_unreadable
from medmost.domain.reads.read_purposes import REPAIR, ReadPurpose
from medmost.domain.reasons import Reason
from medmost.domain.record import BOTH, Side
from medmost.domain.rollout.stages import Stage
from medmost.domain.safety_stops import Limit
from medmost.domain.states import PairState
from medmost.features.reconciliation.audit.confirmation import MAX_CONCURRENT_READS, RECENT_CHANGE_SECONDS
from medmost.features.reconciliation.audit.documents import PLANS, resubmit_document
from medmost.features.reconciliation.audit.known_state import (
    DOCUMENT,
    KnownPair,
    RecordLocation,
    awaits_document,
    explain_difference,
    find_known_pairs,
)
from medmost.features.reconciliation.audit.reads import read_current, read_record
from medmost.features.reconciliation.audit.reservations import free_leaked_slot
from medmost.features.reconciliation.audit.schemas import (
    LETTER,
    MISSING_AT,
    WRONG_COPIES,
    AuditFinding,
    RepairSummary,
)
from medmost.store.controls import stages
from medmost.store.database import Database
from medmost.store.records import refs as record_refs
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.inbound.repair import RepairResult, RepairTask, repair_pairs
from medmost.sync.inbound.suspicions import missing_after_own_write
from medmost.sync.matching.restored_records import detach, is_standing_original
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet
from medmost.sync.rereads import quarantine
from medmost.sync.rereads.witnesses import require_witness
from medmost.systems.contract import System

PAGE = 100
MANUAL_ACTIONS = {MISSING_AT[side]: f"enter_{side}" for side in BOTH}
MAX_PLANNED_FINDINGS = 500
"""The maximum number of findings that get a repair plan, because each plan reads the records again."""
SIDE_EFFECTS = frozenset({*PLANS, "slot_leaked"})
"""The findings that are repaired in the system itself, without a delivery."""
_STOPS_WRITES = frozenset(
    (PairState.CONFLICT, PairState.REFUSED, PairState.INVALID, PairState.AMBIGUOUS, PairState.QUARANTINED)
)
"""The states in which a delivery can end without its write."""


class _RollbackPlan(Exception):
    """An exception that rolls back a planning transaction and returns its result. It is not an error."""

    def __init__(self, result: _BatchResult) -> None:
        self.result = result


class _BatchResult(msgspec.Struct):
    learned: int
    repaired: dict[int, RepairResult]
    known: dict[RecordLocation, KnownPair]

    def passes_trial(self, finding: AuditFinding) -> bool:
        """Return whether the repair withdraws the finding's copy during a trial."""
        owner = find_owner(finding, self.known)
        return owner is not None and owner.pair in self.repaired and self.repaired[owner.pair].passes_trial


class Planned(NamedTuple):
    """The IDs of the findings that polling will not end, and the `values_tag` of each planned finding."""

    missed: set[str]
    tags: dict[str, str]


def values_tag(context: Context, finding: AuditFinding, records: Iterable[MappedObservation]) -> str:
    """Return a keyed hash of the values in a finding's records. It cannot be used to guess a value."""
    values = {
        record.observation.side.value: sorted(record.reading.fields.items())
        for record in records
        if record.reading and record.observation.ref == finding.refs.get(record.observation.side.value)
    }
    return context.cipher.tag("finding", repr((finding.id, sorted(values.items()))))


def _batches(context: Context, findings: Sequence[AuditFinding]) -> Iterator[tuple[str, list[AuditFinding]]]:
    """Yield the findings that a delivery repairs, in batches of one kind, parents first."""
    for kind in context.mappings:
        kind_findings = [item for item in findings if item.kind == kind and item.what not in SIDE_EFFECTS]
        for start in range(0, len(kind_findings), PAGE):
            yield kind, kind_findings[start : start + PAGE]


async def repair(
    context: Context,
    database: Database,
    systems: Mapping[Side, System],
    findings: Sequence[AuditFinding],
    tags: Mapping[str, str] | None = None,
) -> RepairSummary:
    """Read the records of these findings again and ingest them, in one transaction per batch.

    If records differ although neither has changed, their baseline is discarded (`sync.inbound.repair`), so
    the field's owner wins or an operator decides. With `tags`, a finding is left if its `values_tag` differs.
    Errors from the systems are propagated.
    """
    totals = RepairSummary()
    correlation = context.new_correlation_id()
    double_entry_kinds = await database.read(_double_entry_kinds)
    for finding in findings:
        if finding.what in SIDE_EFFECTS:
            if finding.what == "slot_leaked":
                repaired = await free_leaked_slot(context, database, systems, finding)
            else:
                repaired = await resubmit_document(systems, finding)
            totals.queued += repaired
            totals.left += [] if repaired else [finding]
    for kind, batch in _batches(context, findings):
        while batch:
            records, lost = await _fetch_records(context, database, systems, batch)
            changed = [item for item in batch if tags and tags[item.id] != values_tag(context, item, records)]
            if not changed:
                break
            totals.left += changed
            batch[:] = [item for item in batch if item not in changed]
        else:
            continue
        limit = await _witness_deletions(context, database, systems, records)
        work = partial(
            _repair_batch,
            context=context,
            batch=batch,
            records=records,
            lost=lost,
            correlation=correlation,
            purpose=REPAIR._replace(is_reread=True, unwitnessed_limit=limit),
        )
        result = await database.write(work)
        totals.read += len(records)
        totals.learned += result.learned
        for finding in batch:
            sends = kind not in double_entry_kinds or result.passes_trial(finding)
            _count_outcome(context, finding, result, totals, sends=sends)
    return totals


async def find_undelivered(
    context: Context, database: Database, findings: Sequence[AuditFinding], totals: RepairSummary
) -> None:
    """Add the queued findings that the engine has not delivered to `totals`. Call this once it is idle."""
    left = {finding.identity for finding in (*totals.left, *totals.held)}
    handled = [item for item in findings if item.identity not in left]
    double_entry_kinds = await database.read(_double_entry_kinds)
    for kind, batch in _batches(context, handled):
        known = await database.read(partial(find_known_pairs, kind=kind, locations=locations_of(batch)))
        undelivered = []
        for finding in batch:
            if reason := _reason_not_written(context, finding, known):
                totals.queued -= 1
                totals.hold(finding, reason)
            elif any(owner.delivering for owner in _writing_owners(finding, known)):
                undelivered.append(finding)
        if kind in double_entry_kinds:  # staff must correct the copies that this stage does not retract
            totals.left += undelivered
            totals.queued -= len(undelivered)
        else:
            totals.pending += undelivered


def _writing_owners(finding: AuditFinding, known: Mapping[RecordLocation, KnownPair]) -> list[KnownPair]:
    owners = [known[location] for location in locations_of([finding]) if location in known]
    return owners[:1] if finding.what in WRONG_COPIES else owners


def _reason_not_written(
    context: Context, finding: AuditFinding, known: Mapping[RecordLocation, KnownPair]
) -> str | None:
    """Return the state in which a queued repair waits for a person, or None if it is written or queued."""
    kind = context.kind(finding.kind)
    for owner in _writing_owners(finding, known):
        if finding.what in WRONG_COPIES:  # a pending review does not explain a wrong copy
            if owner.cause == Reason.NOT_WITHDRAWN:
                return PairState.REFUSED.value
            return DOCUMENT if owner.delivering and awaits_document(kind, owner) else None
        state, unexplained = explain_difference(kind, finding.what, finding.fields, owner)
        if state is None and len(unexplained) < len(finding.fields) and not owner.delivering:
            return PairState.CONFLICT.value  # in some of the fields
        if state is not None and (owner.delivering or state in _STOPS_WRITES):
            return state
    return None


async def release_quarantined(
    context: Context, database: Database, systems: Mapping[Side, System], kinds: Sequence[str]
) -> int:
    """Read all quarantined records of these kinds again, and return the number of pairs released.

    See `sync.rereads.quarantine`. Errors from the systems are propagated.
    """
    released = 0
    after = 0
    correlation = context.new_correlation_id()
    while ids := await database.read(partial(quarantine.quarantined, kinds=kinds, after=after)):
        locations = await database.read(partial(quarantine.refs_of, context=context, ids=ids))
        reads = await asyncio.gather(
            *(read_record(context, database, systems[side], kind, ref) for side, kind, ref in locations)
        )
        responses = zip(locations, reads, strict=True)
        records = [
            context.map_observation(observation)
            for (_, _, ref), observation in responses
            if observation is not None and observation.ref == ref and not is_unreadable(observation.doc)
        ]
        work = partial(
            quarantine.release_corrected, context=context, ids=ids, records=records, correlation=correlation
        )
        released += await database.write(work)
        after = ids[-1]
    return released


async def plan(
    context: Context, database: Database, systems: Mapping[Side, System], findings: Sequence[AuditFinding]
) -> Planned:
    """Set the `plan` of each finding.

    Examples are `gosuslugi create`, `emias put phone` and `person conflict`. During double entry, medmost
    only withdraws wrong copies, so any other plan is a manual action: `person enter_emias` for a record that
    is missing from EMIAS, or `person correct` if the records differ.

    Neither the systems nor the database are modified. Errors from the systems are propagated.
    """
    double_entry_kinds = await database.read(_double_entry_kinds)
    missed: set[str] = set()
    tags: dict[str, str] = {}
    for kind, batch in _batches(context, findings[:MAX_PLANNED_FINDINGS]):
        records, lost = await _fetch_records(context, database, systems, batch)
        known = await database.read(partial(find_known_pairs, kind=kind, locations=locations_of(batch)))
        missed |= {item.id for item in batch if _was_missed(context, item, known, records, lost)}
        tags |= {item.id: values_tag(context, item, records) for item in batch}
        await _witness_deletions(context, database, systems, records)
        try:
            await database.write(
                partial(_repair_and_roll_back, context=context, batch=batch, records=records, lost=lost)
            )
        except _RollbackPlan as rollback:
            for finding in batch:
                finding.plan = _describe_plan(context, finding, rollback.result)
                if finding.plan.startswith("person lost_"):
                    finding.key = _masked_patient(context, finding, records)
                if (
                    kind in double_entry_kinds
                    and finding.what != "orphan"
                    and not rollback.result.passes_trial(finding)
                    and not finding.plan.startswith("person ")
                ):
                    finding.plan = f"person {MANUAL_ACTIONS.get(finding.what, 'correct')}"
    return Planned(missed, tags)


def _was_missed(
    context: Context,
    finding: AuditFinding,
    known: Mapping[RecordLocation, KnownPair],
    records: Sequence[MappedObservation],
    lost: Sequence[RecordLocation],
) -> bool:
    """Return whether each record of a finding is stored as it was read, or changed before the last polls."""
    owner = find_owner(finding, known)
    locations = {*locations_of([finding]), *(owner.refs.items() if owner else ())}
    if owner is not None and owner.state == PairState.BEHIND:  # a read is pending
        return False
    if any(side is Side.EMIAS and (side, ref) in locations for side, ref in lost):
        return False  # verification finds a deletion without a tombstone
    for read in (record.observation for record in records):
        if (read.side, read.ref) not in locations:
            continue
        holder = known.get((read.side, read.ref), owner)
        is_stored = (
            holder is not None
            and holder.refs[read.side] == read.ref
            and (holder.has_deletion if read.gone else read.version <= holder.versions[read.side])
        )
        is_lost_copy = read.side is Side.GOSUSLUGI and read.inferred
        is_old = read.stamp and context.clock.now() - read.stamp.timestamp() >= RECENT_CHANGE_SECONDS
        if not (is_stored or is_lost_copy or is_old):
            return False
    return True


def _masked_patient(context: Context, finding: AuditFinding, records: Sequence[MappedObservation]) -> str:
    """Return the masked policy number of a finding's record, because a result's key names no patient."""
    for record in records:
        location = (record.observation.side, record.observation.ref)
        if record.reading is not None and location == (Side.EMIAS, finding.refs.get(Side.EMIAS.value)):
            return context.kind(finding.kind).masked_patient(record.reading.fields)
    return finding.key


def _double_entry_kinds(tx: Transaction) -> set[str]:
    """Return the kinds that medmost does not send because users enter them in both systems."""
    return {kind for kind, state in stages.stages(tx).items() if state.stage == Stage.DOUBLE_ENTRY}


def _repair_and_roll_back(
    tx: Transaction,
    context: Context,
    batch: Sequence[AuditFinding],
    records: Sequence[MappedObservation],
    lost: Sequence[RecordLocation],
) -> None:
    raise _RollbackPlan(_repair_batch(tx, context, batch, records=records, lost=lost, correlation=""))


def _repair_batch(
    tx: Transaction,
    context: Context,
    batch: Sequence[AuditFinding],
    *,
    records: Sequence[MappedObservation],
    lost: Sequence[RecordLocation],
    correlation: str,
    purpose: ReadPurpose = REPAIR,
) -> _BatchResult:
    kind = batch[0].kind
    lost_writes = missing_after_own_write(WorkingSet(tx, context), records)
    lost = [*lost, *((Side.EMIAS, record.observation.ref) for record in lost_writes)]
    records = [record for record in records if not any(record is other for other in lost_writes)]
    _detach_lost_successors(
        tx, context, records, {ref for side, ref in lost if side is Side.EMIAS}, correlation
    )
    learned = ingest_mapped(tx, context, records, purpose=purpose, correlation=correlation).new_count
    known = find_known_pairs(tx, kind, locations_of(batch))
    unreadable = {record.observation.ref for record in records if is_unreadable(record.observation.doc)}
    tasks = []
    for finding in batch:
        owner = find_owner(finding, known)
        if owner is not None and owner.refs[Side.EMIAS] not in unreadable:
            gone = [side for side, ref in lost if owner.refs[side] == ref]
            tasks.append(RepairTask(owner.pair, finding.fields, gone))
        # The audit matches by key, so a returned copy of another record can hide that this one's is lost.
        source = known.get((Side.EMIAS, finding.refs.get(Side.EMIAS.value) or ""))
        is_hidden = source != owner and finding.refs.get(Side.EMIAS.value) not in unreadable
        if source is not None and is_hidden and (Side.GOSUSLUGI, source.refs[Side.GOSUSLUGI]) in lost:
            tasks.append(RepairTask(source.pair, lost=[Side.GOSUSLUGI]))
    results = repair_pairs(tx, context, REPAIR.action, tasks, correlation)
    return _BatchResult(learned, results, find_known_pairs(tx, kind, locations_of(batch)))


def _detach_lost_successors(
    tx: Transaction, context: Context, records: Sequence[MappedObservation], lost: set[str], correlation: str
) -> None:
    """Detach each lost visit whose original stands again. Ingesting the original then repeats the move."""
    visits = [
        record
        for record in records
        if record.observation.side is Side.EMIAS and context.kind(record.observation.kind).is_appointment
    ]
    if not (lost and visits):
        return
    work = UnitOfWork(tx, context, REPAIR.action, correlation)
    for record in visits:
        row = work.rows.get(work.alias(record.observation.kind, Side.EMIAS, record.observation.ref)[0] or 0)
        is_lost = row is not None and not row.pair.closed and row.pair.emias.ref in lost
        if row is not None and is_lost and is_standing_original(work, row, record):
            detach(work, row, Side.EMIAS)
    finish(work)


def find_owner(finding: AuditFinding, known: Mapping[RecordLocation, KnownPair]) -> KnownPair | None:
    return next((known[location] for location in locations_of([finding]) if location in known), None)


def _count_outcome(
    context: Context, finding: AuditFinding, result: _BatchResult, totals: RepairSummary, *, sends: bool
) -> None:
    """Count a finding as queued for delivery, waiting for an operator or unresolved."""
    owners = [result.known[location] for location in locations_of([finding]) if location in result.known]
    is_sent = sends and finding.what != "orphan" and any(owner.delivering for owner in owners)
    if finding.what in WRONG_COPIES:  # a wrong copy stays a finding until it is retracted
        if any(owner.delivering or owner.state == PairState.CLOSED for owner in owners[:1]):
            totals.queued += 1
        else:
            totals.left.append(finding)
    elif is_sent or _keeps_returned_copy(finding, find_owner(finding, result.known)):
        totals.queued += 1
    elif finding.what != "orphan" and any(
        states := [_open_state(context, finding, owner) for owner in owners]
    ):
        totals.hold(finding, next(filter(None, states)))
    else:
        totals.left.append(finding)


def _keeps_returned_copy(finding: AuditFinding, owner: KnownPair | None) -> bool:
    """Return whether a withdrawn copy has replaced its lost successor, and needs no write."""
    copy_ref = finding.refs.get(Side.GOSUSLUGI.value)
    is_returned = finding.what == MISSING_AT[Side.GOSUSLUGI] and copy_ref is not None
    is_in_sync = owner is not None and owner.state == PairState.IN_SYNC
    return is_returned and is_in_sync and owner is not None and owner.refs[Side.GOSUSLUGI] == copy_ref


def _open_state(context: Context, finding: AuditFinding, owner: KnownPair) -> str | None:
    return explain_difference(context.kind(finding.kind), finding.what, finding.fields, owner)[0]


def _describe_plan(context: Context, finding: AuditFinding, result: _BatchResult) -> str:
    owner = find_owner(finding, result.known)
    pair_result = result.repaired.get(owner.pair) if owner is not None else None
    if owner is not None and owner.cause == Reason.WENT_BACK and not owner.awaits_repair:
        return f"person lost_{owner.detail}"
    if _keeps_returned_copy(finding, owner):
        return "gosuslugi keep"
    is_document = context.kind(finding.kind).ending is Ending.VERSION
    if is_document and owner is not None and owner.cause == Reason.NOT_WITHDRAWN:
        return LETTER
    if finding.what == "orphan" or owner is None or pair_result is None:
        return "person"
    writes = [
        f"{side} {'retract' if is_document and op == 'delete' else op}"
        + (f" {', '.join(fields)}" if op == "put" else "")
        for side, (op, fields) in pair_result.writes.items()
    ]
    if writes:
        return "; ".join(writes)
    return f"person {pair_result.state}" if _open_state(context, finding, owner) else "person"


async def _fetch_records(
    context: Context, database: Database, systems: Mapping[Side, System], batch: Sequence[AuditFinding]
) -> tuple[list[MappedObservation], list[RecordLocation]]:
    """Return the current records, and the locations at which a record no longer exists.

    If a finding has no reference for one side, the reference stored in its pair is read instead.
    """
    kind = batch[0].kind
    locations = locations_of(batch)
    semaphore = asyncio.Semaphore(MAX_CONCURRENT_READS)
    known = await database.read(partial(find_known_pairs, kind=kind, locations=locations))
    locations += [(side, ref) for owner in known.values() for side, ref in owner.refs.items() if ref]
    if context.declared_kind(kind).moved_from is not None:  # a lost visit's original may stand again
        missing = [find_owner(finding, known) for finding in batch if finding.what == MISSING_AT[Side.EMIAS]]
        locations += await database.read(partial(_clinic_locations, owners=list(filter(None, missing))))
    locations = list(dict.fromkeys(locations))

    async def fetch(side: Side, ref: str) -> MappedObservation | None:
        async with semaphore:
            return await read_current(context, database, systems[side], kind, ref)

    records = await asyncio.gather(*(fetch(side, ref) for side, ref in locations))
    lost = [location for location, record in zip(locations, records, strict=True) if record is None]
    return [record for record in records if record is not None], lost


def _clinic_locations(tx: Transaction, owners: Sequence[KnownPair]) -> list[RecordLocation]:
    return [
        (Side.EMIAS, ref) for owner in owners for ref in record_refs.of_pair(tx, owner.pair, Side.EMIAS.value)
    ]


async def _witness_deletions(
    context: Context, database: Database, systems: Mapping[Side, System], records: Sequence[MappedObservation]
) -> Limit | None:
    """Let the reads that did not find a record confirm its deletion. The audit has missed it before."""
    missing = [
        record for record in records if record.observation.inferred and record.observation.side is Side.EMIAS
    ]
    if not missing:
        return None
    refs = {record.observation.ref for record in missing}
    limit = await require_witness(context, database, systems[Side.EMIAS], missing[0].observation.kind, refs)
    for record in missing:
        record.confirms_after = 0.0
    return limit


def locations_of(findings: Sequence[AuditFinding]) -> list[RecordLocation]:
    locations: list[RecordLocation] = []
    for finding in findings:
        for side in BOTH:
            ref = finding.refs.get(side.value)
            if ref:
                locations += [(side, record_ref) for record_ref in (ref, *finding.others)]
    return locations
