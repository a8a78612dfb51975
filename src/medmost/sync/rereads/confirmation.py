"""Read the records with an open suspicion again (rule: rereads-need-evidence)."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from medmost.domain.rereads import MISSING
from medmost.store.records import suspicions
from medmost.store.records.suspicions import Entry
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.inbound.ingest import VERIFY
from medmost.sync.inbound.poll import Poller
from medmost.sync.inbound.suspicions import end_suspicion
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.rereads.current_versions import CurrentVersions


async def confirm(
    poller: Poller, entries: Sequence[Entry], collector: Callable[[float], CurrentVersions]
) -> None:
    """Repeat the reads of one kind's suspicions, each within the count of the pass that opened it.

    A witness is read before the records as well as after them, because access may return in between.
    """
    database = poller.database
    context = poller.context
    for started_at in sorted({entry.pass_started_at for entry in entries}):
        of_pass = {entry.ref: entry.pair for entry in entries if entry.pass_started_at == started_at}
        records = collector(started_at)
        if await database.read(partial(_has_missing, context=context, ids=list(of_pass.values()))):
            await records.require_witness(set(of_pass))
        await records.read([ref for ref in of_pass if ref])
        await records.finish()
        if unsettled := [pair for ref, pair in of_pass.items() if ref not in records.ingested]:
            unknown = {of_pass[ref] for ref in records.unknown & of_pass.keys()}
            await database.write(partial(_dismiss, context=context, ids=unsettled, unknown=unknown))


def _has_missing(tx: Transaction, context: Context, ids: list[int]) -> bool:
    open_suspicions = (row.pair.suspicion for row in context.load_pairs(tx, ids).values())
    return any(suspicion is not None and suspicion.digest == MISSING for suspicion in open_suspicions)


def _dismiss(tx: Transaction, context: Context, ids: list[int], unknown: set[int]) -> None:
    """End the suspicions that no read can repeat, because the system does not know the ID.

    The audit reports such a record. An index entry without a suspicion remains if a process of an earlier
    release has saved the pair.
    """
    work = UnitOfWork(tx, context, VERIFY)
    work.load(ids)
    for id_ in unknown & work.rows.keys():
        end_suspicion(work, work.rows[id_])
    suspicions.delete(tx, [id_ for id_ in ids if id_ in work.rows and not work.rows[id_].pair.suspicion])
    finish(work)
