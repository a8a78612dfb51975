"""Read quarantined records again, and release those that their system has since corrected.

A repair that an operator requests reads all quarantined records.
"""

from collections.abc import Sequence
from typing import Final

from medmost.domain.reads.read_purposes import REPAIR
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
