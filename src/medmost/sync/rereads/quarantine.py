"""Read quarantined records again, and release those that their system has since corrected.

A database written by release 0.1.0 can contain quarantined records that were valid corrections, because that
release quarantined every change of patient. These records are read once automatically. A repair that an
operator requests reads all quarantined records.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from medmost.domain.read_purposes import READ, REPAIR
from medmost.domain.reassignment import end_quarantine
from medmost.domain.record import BOTH, Side
from medmost.domain.states import Hold, PairState, Presence
from medmost.store import settings
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.inbound.poll import Poller
from medmost.sync.matching.patient import refers_to_other_patient
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

BATCH_SIZE: Final = 100
"""The number of pairs processed in one transaction."""
_DONE: Final = "done"


def quarantined(tx: Transaction, kinds: Sequence[str], after: int = 0) -> list[int]:
    """Return the next batch of quarantined pair IDs of these kinds that are greater than `after`."""
    return pairs.ids_in_states(tx, kinds, [PairState.QUARANTINED], BATCH_SIZE, after=after)


def refs_of(tx: Transaction, context: Context, ids: Sequence[int]) -> list[tuple[Side, str, str]]:
    """Return the side, kind and ID of every existing record in these pairs."""
    return [
        record_key
        for row in pairs.by_ids(tx, context.cipher, ids).values()
        for record_key in _record_keys(row)
    ]


def _record_keys(row: PairRow) -> list[tuple[Side, str, str]]:
    sides = [(side, row.pair.side(side)) for side in BOTH]
    return [
        (side, row.pair.kind, state.ref)
        for side, state in sides
        if state.ref and state.presence != Presence.GONE
    ]


# ---------------------------------------------------------------- confirmation for retractions
async def reread_quarantined(
    context: Context, database: Database, poller: Poller, requested: set[tuple[str, str]]
) -> None:
    """Read the unconfirmed records of the next batch of quarantined pairs that Gosuslugi still shows.

    This releases no pair (rule: retractions-pass). Records in `requested` are skipped, and the others are
    added to it.
    """
    side = poller.side
    setting = f"quarantine_reread.{poller.side}"
    kinds = [name for name, mapping in context.mappings.items() if mapping.kind.personal]

    def next_batch(tx: Transaction) -> tuple[int, dict[int, PairRow]]:
        after = int(settings.setting(tx, setting) or 0)
        return after, pairs.by_ids(tx, context.cipher, quarantined(tx, kinds, after) if kinds else [])

    after, rows = await database.read(next_batch)
    if (position := max(rows) if len(rows) == BATCH_SIZE else 0) != after:
        await database.write(lambda tx: settings.set_setting(tx, setting, str(position)))
    refs = [
        (kind, ref)
        for row in rows.values()
        if row.pair.gosuslugi.presence == Presence.HERE and row.pair.side(side).reread != "expected"
        for ref_side, kind, ref in _record_keys(row)
        if ref_side is side and (kind, ref) not in requested
    ]
    requested.update(refs)
    await poller.read_records(refs)


# ---------------------------------------------------------------- one-time check after an upgrade
async def read_legacy_quarantined(context: Context, database: Database, poller: Poller) -> int:
    """Read the next batch of records on one side that a previous release quarantined.

    Return the number of pairs in the batch. The position is stored in the database, so each record is read
    once. Errors from the system propagate to the caller.
    """
    setting = f"quarantine_read.{poller.side}"

    def next_batch(tx: Transaction) -> tuple[list[int], list[tuple[str, str]]]:
        after = settings.setting(tx, setting) or "0"
        ids = [] if after == _DONE else quarantined(tx, list(context.mappings), int(after))
        return ids, [(kind, ref) for side, kind, ref in refs_of(tx, context, ids) if side is poller.side]

    ids, refs = await database.read(next_batch)
    # Skip records in backoff so that they do not block the batch.
    in_backoff = poller.read_backoff.active_refs()
    await poller.read_records([ref for ref in refs if ref not in in_backoff])

    def save_progress(tx: Transaction) -> None:
        _release_deleted(tx, context, ids)
        settings.set_setting(tx, setting, str(ids[-1]) if ids else _DONE)

    await database.write(save_progress)
    return len(ids)


def _release_deleted(tx: Transaction, context: Context, ids: Sequence[int]) -> None:
    """Release pairs whose record was deleted while a previous release had them in quarantine."""
    work = UnitOfWork(tx, context, READ.action)
    work.load(ids)
    for row in list(work.rows.values()):
        for side in BOTH:
            if row.pair.hold == Hold.QUARANTINED and row.pair.side(side).presence == Presence.GONE:
                end_quarantine(row.pair, side, known=row.pair.side(side).baseline is not None)
                replan(work, row)
    finish(work)


# ---------------------------------------------------------------- repair requested by an operator
def release_corrected(
    tx: Transaction,
    context: Context,
    ids: Sequence[int],
    records: Sequence[MappedObservation],
    correlation: str,
) -> int:
    """Ingest new reads of these quarantined pairs, and return the number of pairs released.

    A corrected record moves to the correct patient. A pair is released if all its records have the expected
    patient again. Only an operator can decide who holds a policy (`medmost records release`).
    """
    ingest_mapped(tx, context, records, purpose=REPAIR, correlation=correlation)
    work = UnitOfWork(tx, context, REPAIR.action, correlation)
    work.load(ids)
    by_key = {
        (record.observation.side, record.observation.kind, record.observation.ref): record
        for record in records
    }
    for row in list(work.rows.values()):
        reads = [by_key.get(record_key) for record_key in _record_keys(row)]
        if row.pair.hold == Hold.QUARANTINED and all(
            _has_expected_patient(work, row, record) for record in reads
        ):
            row.pair.holds.discard(Hold.QUARANTINED)
            replan(work, row)
    finish(work)
    return sum(row.state != PairState.QUARANTINED for row in pairs.by_ids(tx, context.cipher, ids).values())


def _has_expected_patient(work: UnitOfWork, row: PairRow, record: MappedObservation | None) -> bool:
    """Return whether a newly read record has the same patient as the pair."""
    if record is None or record.patient_index is None or not work.context.kind(row.pair.kind).personal:
        return False
    return not refers_to_other_patient(work, row, record)
