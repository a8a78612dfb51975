"""Find and recover the records that the clinic got after the backup from which it was restored.

The audit matches records by key, so it misses IDs that have been exchanged. Every record of the period is
therefore read by its ID, and all lost ones are detached before any is matched.
"""

import asyncio
from collections.abc import Iterable, Sequence
from datetime import datetime
from functools import partial
from typing import Final, NamedTuple

from medmost.app import App
from medmost.domain.appointments.values import shows_reason
from medmost.domain.errors import Fatal
from medmost.domain.reads.read_purposes import REPAIR
from medmost.domain.reasons import Reason
from medmost.domain.record import BOTH, Side
from medmost.domain.states import Loss, Presence
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.reconciliation.audit.confirmation import MAX_CONCURRENT_READS
from medmost.features.reconciliation.audit.reads import read_current
from medmost.features.reconciliation.audit.schemas import MAX_LISTED, AuditFinding, AuditReport
from medmost.store.records import pair_queries, refs
from medmost.store.records.indexes import causes
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.inbound.single_record import ingest_record
from medmost.sync.matching import lost_records
from medmost.sync.matching.lost_records import Evidence
from medmost.sync.matching.restored_records import entered_again, is_standing_original
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet
from medmost.sync.rereads.witnesses import require_witness
from medmost.translation import gettext as _

PAGE: Final = 100
MATCH: Final = "emias match"


class LostRecord(NamedTuple):
    """A pair whose clinic record is lost.

    Attributes:
        version: The stored version, by which a change since the read is detected.
        replacement: The new record that has its ID.
        original: The visit that it had replaced in a move.
    """

    pair: int
    version: int
    key_index: bytes | None
    finding: AuditFinding
    replacement: MappedObservation | None
    original: MappedObservation | None


class _Candidate(NamedTuple):
    pair: int
    ref: str | None  # None if polling has already found that the ID is reused
    previous_refs: list[str]


def parse_restore_time(text: str, now: float) -> int:
    """Return an ISO 8601 time in milliseconds. Without an offset, it is Moscow time.

    Raises:
        Fatal: MM-AUDIT-TIME if it is invalid or in the future.
    """
    try:
        moment = datetime.fromisoformat(text.strip())
        at = (moment if moment.tzinfo else moment.replace(tzinfo=MOSCOW)).timestamp()
    except ValueError, OverflowError:
        message = _("specify the time of the backup in the form 2027-03-15T02:00")
        raise Fatal("MM-AUDIT-TIME", message) from None
    if at > now:
        message = _("the time of the backup is in the future. A time without an offset is Moscow time")
        raise Fatal("MM-AUDIT-TIME", message)
    return int(at * 1000)


async def find_lost(app: App, kinds: Iterable[str], since_ms: int) -> list[LostRecord]:
    """Return the lost cards and personal records with their planned repairs. Nothing is changed."""
    lost = []
    for kind in map(app.context.kind, kinds):
        if (kind.personal or kind.is_policy) and kind.source is not Side.GOSUSLUGI:
            lost += await _find_in_kind(app, kind.name, since_ms)
    new_keys = {
        (item.finding.kind, item.replacement.key_index) for item in lost if item.replacement is not None
    }
    for item in lost:
        if item.original is None and (item.finding.kind, item.key_index) in new_keys:
            item.finding.plan = MATCH
    return lost


async def _find_in_kind(app: App, kind: str, since_ms: int) -> list[LostRecord]:
    context = app.context
    database = app.database
    system = app.systems[Side.EMIAS]
    semaphore = asyncio.Semaphore(MAX_CONCURRENT_READS)

    async def read(ref: str) -> MappedObservation | None:
        async with semaphore:
            return await read_current(context, database, system, kind, ref)

    lost = []
    changed = await database.read_long(partial(pair_queries.ids_changed_since, kind=kind, since_ms=since_ms))
    for start in range(0, len(changed), PAGE):
        ids = changed[start : start + PAGE]
        candidates = await database.read(partial(_candidates, context=context, ids=ids, since_ms=since_ms))
        page_refs = [ref for item in candidates for ref in (item.ref, *item.previous_refs) if ref]
        records = dict(zip(page_refs, await asyncio.gather(*map(read, page_refs)), strict=True))
        missing = {ref for ref, record in records.items() if lost_records.is_missing(record)}
        if missing:  # a lost permission must not look like a lost record
            await require_witness(context, database, system, kind, missing)
        lost += await database.read(
            partial(_select, context=context, candidates=candidates, records=records, since_ms=since_ms)
        )
    return lost


def _candidates(tx: Transaction, context: Context, ids: Sequence[int], since_ms: int) -> list[_Candidate]:
    work = WorkingSet(tx, context)
    candidates = []
    for row in work.open_pairs(ids):
        ref = row.pair.emias.ref
        if not lost_records.may_be_lost(work, row, since_ms):
            continue
        bound = refs.of_pair(tx, row.pair.id, Side.EMIAS.value)
        if ref is None or ref in bound:
            previous = [other for other in bound if other != ref]
            is_appointment = context.kind(row.pair.kind).is_appointment
            candidates.append(_Candidate(row.pair.id, ref, previous if is_appointment else []))
    return candidates


def _select(
    tx: Transaction,
    context: Context,
    candidates: Sequence[_Candidate],
    records: dict[str, MappedObservation | None],
    since_ms: int,
) -> list[LostRecord]:
    work = WorkingSet(tx, context)
    rows = {row.pair.id: row for row in work.open_pairs([item.pair for item in candidates])}
    lost = []
    for item in candidates:
        row = rows.get(item.pair)
        if row is None or row.pair.emias.ref != item.ref:
            continue
        record = records.get(item.ref or "")
        previous = filter(None, (records[ref] for ref in item.previous_refs))
        original = next((other for other in previous if is_standing_original(work, row, other)), None)
        evidence = lost_records.find_evidence(work, row, record, since_ms, has_original=original is not None)
        if evidence is None:
            continue
        replacement = record if evidence is Evidence.REUSED else None
        finding = _finding(work, row, has_original=original is not None)
        lost.append(
            LostRecord(item.pair, row.pair.emias.version, row.key_index, finding, replacement, original)
        )
    return lost


def _finding(work: WorkingSet, row: PairRow, *, has_original: bool) -> AuditFinding:
    pair = row.pair
    kind = work.context.declared_kind(pair.kind)
    fields = pair.gosuslugi.current or pair.emias.current
    if has_original and not shows_reason(kind, pair.gosuslugi):
        plan = "emias move"
    elif entered_again(work, row, Side.EMIAS) is not None:
        plan = MATCH
    elif pair.gosuslugi.presence != Presence.HERE or kind.key_released(fields):
        plan = "emias forget"
    else:
        plan = "person enter_emias" if kind.source else "emias create"
    return AuditFinding(
        kind=pair.kind,
        what="lost_at_restore",
        refs={side.value: pair.side(side).ref for side in BOTH},
        key=kind.masked_patient(fields) if fields else "",
        plan=plan,
    )


async def recover(app: App, lost: Sequence[LostRecord]) -> None:
    """Detach the lost records, and ingest the new ones that have their IDs. The engine sends the writes."""
    context = app.context
    correlation = context.new_correlation_id()
    for start in range(0, len(lost), PAGE):
        page = lost[start : start + PAGE]
        await app.database.write(partial(_detach, context=context, lost=page, correlation=correlation))
    replacements = [item.replacement for item in lost if item.replacement is not None]
    ingest = partial(ingest_mapped, context=context, purpose=REPAIR, correlation=correlation)
    for start in range(0, len(replacements), PAGE):
        await app.database.write(partial(ingest, records=replacements[start : start + PAGE]))


def _detach(tx: Transaction, context: Context, lost: Sequence[LostRecord], correlation: str) -> None:
    work = UnitOfWork(tx, context, REPAIR.action, correlation, purpose=REPAIR)
    work.load(item.pair for item in lost)
    for item in lost:
        row = work.rows.get(item.pair)
        if row is None or row.pair.closed:
            continue
        state = row.pair.emias
        if (state.ref, state.version) != (item.finding.refs[Side.EMIAS.value], item.version):
            continue
        lost_records.detach(work, row)
        if item.original is not None:  # in the same transaction, or the visit could be created again
            ingest_record(work, item.original)
    finish(work)


def find_held(tx: Transaction, context: Context, kinds: Iterable[str]) -> list[AuditFinding]:
    """Return the records whose tasks await a change by the clinic. The audit counts them as known."""
    findings = []
    for kind in map(context.declared_kind, kinds):
        held = causes.with_cause(tx, kind.name, Reason.WENT_BACK, MAX_LISTED)
        ids = [id_ for id_, detail in held.items() if detail != Loss.CHANGE]
        for id_, row in context.load_pairs(tx, ids).items():
            fields = row.pair.emias.current
            finding = AuditFinding(
                kind=kind.name,
                what="lost_at_restore",
                refs={side.value: row.pair.side(side).ref for side in BOTH},
                key=kind.masked_patient(fields) if fields else "",
                plan=f"person lost_{held[id_]}",
            )
            findings.append(finding)
    return findings


def add_to_report(report: AuditReport, lost: Iterable[LostRecord], *, is_recovered: bool) -> None:
    """List the lost records. Until they are recovered, their plans replace those of the findings."""
    findings = {
        (finding.kind, side, ref): finding
        for finding in report.findings
        for side, ref in finding.refs.items()
        if ref is not None
    }
    for item in lost:
        kind = item.finding.kind
        if kind not in report.kinds:
            continue
        report.kinds[kind].increment(item.finding.what)
        copy_ref = item.finding.refs[Side.GOSUSLUGI.value] or ""
        own = findings.get((kind, Side.GOSUSLUGI.value, copy_ref))
        if own is None and len(report.foreign) < MAX_LISTED:
            report.foreign.append(item.finding)
        if is_recovered:
            continue
        for record, plan in ((item.replacement, "gosuslugi create"), (item.original, item.finding.plan)):
            if record and (finding := findings.get((kind, Side.EMIAS.value, record.observation.ref))):
                finding.plan = plan
        if own is not None:
            own.plan = item.finding.plan
            if own.what == "misplaced_copy":  # the copy is right, and only its source's ID has been reused
                report.kinds[kind].increment(own.what, -1)
                own.what = item.finding.what
