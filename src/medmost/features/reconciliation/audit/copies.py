"""Audit of the copies that ordinary deliveries no longer update: those of held, unlinked and pruned records.

A hold explains why a copy is missing, but not why a wrong one is on display. The stored state selects the
candidates. Both records of each are then read, and `domain.visibility` decides what the citizen should see.
The candidates also include the withdrawn copies that a restore of Gosuslugi has brought back.
"""

import asyncio
from collections.abc import Collection, Mapping, Sequence
from copy import deepcopy

from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.domain.placeholders import is_unreadable
from medmost.domain.reads.restores import has_gone_back
from medmost.domain.reasons import HOLDS, WRONG_COPY, Reason, reasons_of
from medmost.domain.record import BOTH, Observation, Side
from medmost.domain.retractions import plan_retractions, was_synchronized
from medmost.domain.states import PairState, Presence
from medmost.domain.summaries import apply_summary, filled_details, summary_of
from medmost.domain.visibility import Consent, visibility
from medmost.features.reconciliation.audit.confirmation import MAX_CONCURRENT_READS
from medmost.features.reconciliation.audit.known_state import find_known_pairs
from medmost.features.reconciliation.audit.reads import read_record
from medmost.features.reconciliation.audit.schemas import MISSING_AT, AuditFinding, What
from medmost.store.database import Database
from medmost.store.records import counterparts, pair_queries, refs
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.identity import releases
from medmost.sync.matching.old_records import was_changed_after_pruning
from medmost.sync.matching.reassignment import awaits_holder_review
from medmost.sync.matching.returned_copies import (
    ReturnedCopy,
    find_returned_copy,
    is_current_copy,
    may_get_other_copy,
)
from medmost.sync.pairs.consents.authorization import consent_of, visibility_of
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.patients.patient_cards import is_on_unknown_card
from medmost.sync.pairs.planning import plan_pair
from medmost.sync.pairs.replan import update_owner
from medmost.sync.pairs.results.rewording import is_rewording, summary_of_read
from medmost.sync.pairs.working_set import WorkingSet
from medmost.systems.contract import System

Refs = tuple[str, str]
"""The IDs of a copy and of its source. The second is empty if the source has left the pair."""


class CopyChecker:
    """A collector and checker of one kind's candidate copies."""

    def __init__(
        self, context: Context, database: Database, systems: Mapping[Side, System], kind: Kind
    ) -> None:
        self._context = context
        self._database = database
        self._systems = systems
        self._kind = kind
        self.candidates: set[Refs] = set()
        self.reported: dict[tuple[Side, str], AuditFinding] = {}

    async def collect(self, page: Sequence[Observation], restricted: Collection[str]) -> None:
        """Add the candidates in a page of either system. `restricted` lists its restricted records."""
        kind = self._kind
        is_copied = Side.GOSUSLUGI in kind.creates and kind.source is not Side.GOSUSLUGI
        if not (page and kind.personal):
            return

        def select(tx: Transaction) -> set[Refs]:
            work = WorkingSet(tx, self._context)
            if page[0].side is Side.EMIAS:
                return _candidate_sources(work, page, restricted) if is_copied else set()
            returned = _returned_copies(work, page)
            others = _candidate_copies(work, page) if is_copied else set()
            return {(ref, "") for ref in returned} | {item for item in others if item[0] not in returned}

        self.candidates.update(await self._database.read(select))

    async def confirm(self, pauses: Sequence[float]) -> list[AuditFinding]:
        """Return the candidates that are wrong in every round of reads, so no retraction was in transit."""
        pending = sorted(item for item in self.candidates if (Side.GOSUSLUGI, item[0]) not in self.reported)
        self.candidates.clear()
        found: dict[Refs, AuditFinding] = {}
        for pause in pauses:
            if not pending:
                break
            await asyncio.sleep(pause)
            found = {}
            for start in range(0, len(pending), MAX_CONCURRENT_READS):
                batch = pending[start : start + MAX_CONCURRENT_READS]
                findings = await asyncio.gather(*map(self._check, batch))
                found |= {item: finding for item, finding in zip(batch, findings, strict=True) if finding}
            pending = list(found)
        for finding in found.values():
            locations = ((side, finding.refs[side.value]) for side in BOTH)
            self.reported |= {(side, ref): finding for side, ref in locations if ref}
        return list(found.values())

    async def _check(self, candidate: Refs) -> AuditFinding | None:
        copy, source = [await self._read(side, ref) for side, ref in zip(BOTH, candidate, strict=True)]
        if copy is None or copy.reading is None:
            return None
        returned = await self._database.read(
            lambda tx: find_returned_copy(WorkingSet(tx, self._context), copy)
        )
        if returned is not None:
            return await self._check_returned(returned, self._kind.masked_key(copy.reading.fields))
        if source is not None and is_unreadable(source.observation.doc):
            source = None  # as for an unknown ID, only the stored state can show that the copy is wrong
        what = await self._database.read(lambda tx: _classify(WorkingSet(tx, self._context), copy, source))
        if what is None:
            return None
        ids = {Side.GOSUSLUGI.value: candidate[0], Side.EMIAS.value: candidate[1] or None}
        key = self._kind.masked_key(copy.reading.fields)
        # The fields of a linked patient's records are compared next, and a mismatch clears `is_level`.
        patients = {source.patient_index} if source and source.patient_index else set()
        is_compared = bool(await self._database.read(lambda tx: links.linked(tx, patients)))
        return AuditFinding(kind=self._kind.name, what=what, refs=ids, key=key, is_level=is_compared)

    async def _check_returned(self, returned: ReturnedCopy, key: str) -> AuditFinding | None:
        """Return the finding for a withdrawn copy that exists again.

        If the reason has ended, the copy may stay. Its source's later copy is then missing, though, and
        corrections would be sent to that one.
        """
        heir = returned.heir
        what: What = "misplaced_copy" if returned.is_misplaced else "outdated_copy"
        ids: dict[str, str | None] = {
            Side.GOSUSLUGI.value: returned.record.observation.ref,
            Side.EMIAS.value: None,
        }
        if heir is not None:
            current = await self._read(Side.GOSUSLUGI, heir.pair.gosuslugi.ref or "")

            def has_copy(tx: Transaction) -> bool:
                work = WorkingSet(tx, self._context)
                exists = current is not None and is_current_copy(work, heir, current)
                return exists or may_get_other_copy(work, heir)

            if await self._database.read(has_copy):
                return None
            what = MISSING_AT[Side.GOSUSLUGI]
            ids[Side.EMIAS.value] = heir.pair.emias.ref
        return AuditFinding(kind=self._kind.name, what=what, refs=ids, key=key)

    async def _read(self, side: Side, ref: str) -> MappedObservation | None:
        if not ref:
            return None
        record = await read_record(self._context, self._database, self._systems[side], self._kind.name, ref)
        return self._context.map_observation(record) if record is not None and record.ref == ref else None


def _returned_copies(work: WorkingSet, page: Sequence[Observation]) -> set[str]:
    """Return the IDs of the listed records that their pairs have deleted or replaced."""
    kind = page[0].kind
    live = [record for record in page if not record.gone and not record.known]
    known = find_known_pairs(work.tx, kind, [(Side.GOSUSLUGI, record.ref) for record in live])

    def may_have_returned(record: Observation) -> bool:
        owner = known.get((Side.GOSUSLUGI, record.ref))
        if owner is not None and (
            owner.state == PairState.CLOSED or owner.refs[Side.GOSUSLUGI] != record.ref
        ):
            return True
        has_source = owner is not None and (owner.refs[Side.EMIAS] is not None or owner.has_deletion)
        return bool(record.origin) and not has_source

    records = work.context.map_page([record for record in live if may_have_returned(record)])
    work.preload(kind, records)
    return {record.observation.ref for record in records if find_returned_copy(work, record)}


def _candidate_copies(work: WorkingSet, page: Sequence[Observation]) -> set[Refs]:
    """Return the listed copies of blocked pairs, and the pruned ones that were or became out of sync."""
    kind = page[0].kind
    live = {record.ref: record for record in page if not record.gone}
    rows = work.open_pairs(pair_queries.ids_out_of_sync_or_deleted(work.tx, kind, Side.GOSUSLUGI, list(live)))
    candidates = {
        (row.pair.gosuslugi.ref or "", row.pair.emias.ref or "")
        for row in rows
        if (copy := live.get(row.pair.gosuslugi.ref or ""))
        and (
            _may_be_wrong(work, row)
            or _keeps_deleted_details(work, row, copy)
            or _is_older_copy(work, row, copy)
        )
    }
    pruned = counterparts.find(work.tx, kind, Side.GOSUSLUGI, list(live))
    known_sources = refs.find(
        work.tx, kind, Side.EMIAS.value, [previous.other_ref for previous in pruned.values()]
    )
    for ref, previous in pruned.items():
        was_blocked = previous.version is not None and not previous.in_sync and live[ref].origin
        if was_blocked or previous.other_ref in known_sources:
            candidates.add((ref, previous.other_ref))
    return candidates


def _is_older_copy(work: WorkingSet, row: PairRow, copy: Observation) -> bool:
    """Return whether the copy of a deleted or blocked record is older than the stored one.

    It may then have lost its retraction.
    """
    is_deleted = row.pair.emias.presence == Presence.GONE
    is_older = copy.version < row.pair.gosuslugi.version
    return is_older and was_synchronized(row.pair) and (is_deleted or visibility_of(work, row).is_blocked)


def _is_booked_again(work: WorkingSet, row: PairRow, copy: MappedObservation) -> bool:
    """Return whether the copy of a deleted visit has lost its cancellation."""
    kind = work.context.declared_kind(row.pair.kind)
    stands = kind.is_appointment and copy.reading is not None and not kind.key_released(copy.reading.fields)
    return stands and _is_older_copy(work, row, copy.observation)


def _keeps_deleted_details(work: WorkingSet, row: PairRow, copy: Observation) -> bool:
    """Return whether the ended copy of a deleted visit has its details, as release 0.6.0 left them."""
    kind = work.context.declared_kind(row.pair.kind)
    is_deleted = row.pair.emias.presence == Presence.GONE and row.state != PairState.CONFLICT
    if not (is_deleted and kind.is_appointment and kind.is_remote(Side.GOSUSLUGI)):
        return False
    fields = work.context.mappings[kind.name].read(Side.GOSUSLUGI, copy.doc or {}).fields
    return kind.key_released(fields) and bool(filled_details(kind, fields))


def _may_be_wrong(work: WorkingSet, row: PairRow) -> bool:
    pair = row.pair
    kind = work.context.declared_kind(row.pair.kind)
    reasons = reasons_of(pair)
    if Reason.QUARANTINED in reasons:
        return True
    if not was_synchronized(pair) or not visibility_of(work, row).is_blocked:
        return False
    # Earlier releases stored no summaries of invalid and unlinked records.
    is_unknown = pair.emias.version > 1 and any(summary_of(kind, pair.side(side)) is None for side in BOTH)
    is_doubtful = not reasons.isdisjoint({*HOLDS, Reason.DISPUTED, Reason.DISOWNED})
    return is_unknown or is_doubtful or plan_pair(work, row).retracts


def _candidate_sources(
    work: WorkingSet, page: Sequence[Observation], restricted: Collection[str]
) -> set[Refs]:
    """Return the copies of the listed records that are restricted, or have changed since they were pruned."""
    kind = page[0].kind
    pruned = counterparts.find(work.tx, kind, Side.EMIAS, [record.ref for record in page])
    paired = counterparts.of_pairs(
        work.tx, list(refs.pair_ids(work.tx, kind, Side.EMIAS.value, list(restricted)).values())
    )
    return {(copy.other_ref, ref) for (_, side, ref), copy in paired.items() if side == Side.EMIAS} | {
        (previous.other_ref, record.ref)
        for record in page
        if (previous := pruned.get(record.ref))
        and (record.ref in restricted or was_changed_after_pruning(work, record, previous))
    }


def _classify(work: WorkingSet, copy: MappedObservation, source: MappedObservation | None) -> What | None:
    """Return the finding for a copy and its source as they were just read, or None if the copy may stay."""
    kind = work.context.declared_kind(copy.observation.kind)
    row = work.rows.get(work.holder(kind.name, Side.GOSUSLUGI, copy.observation.ref)[0] or 0)
    if row is not None:
        is_withdrawn = Reason.WITHDRAWN_BY_HAND in reasons_of(row.pair)
        if is_withdrawn or (source and awaits_holder_review(work, row, source)):
            return None
        update_owner(work, row)
        is_open = source is not None and source.reading is not None and not source.reading.restricted
        if (
            source is not None
            and is_open
            and has_gone_back(row.pair.emias, source.observation, source.reading)
        ):
            source = None  # a replaced version does not make the copy right again
    pair = Pair(id=0, kind=kind.name) if row is None else deepcopy(row.pair)
    for record in filter(None, (copy, source)):
        record.is_on_unknown_card = is_on_unknown_card(work.context, pair, record)
        is_reworded = is_rewording(work.context, pair, record)
        summary = (
            summary_of_read(work.context, pair, record, is_reworded=is_reworded) if record.reading else None
        )
        apply_summary(pair.side(record.observation.side), record.observation, record.reading, summary)
    if row is not None and source is not None:  # a doubt about the stored version withdraws nothing
        may_stay = pair.emias.is_doubted and source.observation.version == row.pair.emias.version
        is_true = pair.result.keeps_copy or (row.state == PairState.IN_SYNC and not pair.emias.was_withheld)
        pair.result.keeps_copy = may_stay and is_true
    owner = None if source is None else source.patient_index
    if (
        was_synchronized(pair)
        and owner
        and copy.patient_index
        and not work.same_patient(copy.patient_index, owner)
    ):
        return "misplaced_copy"
    # Nothing is delivered without a pair, as if there were no consent.
    visible = visibility(
        pair, kind, Consent.MISSING if row is None else consent_of(work, row.patient_index, pair)
    )
    releases.end_quarantine(pair)  # both records have been read again, and they name the same patient
    if not visible.is_blocked:
        is_deleted = pair.emias.presence == Presence.GONE
        is_outdated = row is not None and (
            _keeps_deleted_details(work, row, copy.observation)
            or (is_deleted and _is_booked_again(work, row, copy))
        )
        return "outdated_copy" if is_outdated else None
    if Side.GOSUSLUGI not in plan_retractions(pair, kind, visible, work.now):
        return None
    return "misplaced_copy" if visible.reasons & WRONG_COPY else "outdated_copy"
