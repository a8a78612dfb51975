"""Plan or read the pairs whose time has come (`store.records.reads.rechecks`).

These are slots that have passed, were rejected as taken or belong to a changed schedule, records that wait
for a policy, closed pairs with an open task and the pairs of erased patients.
"""

from medmost.domain.record import Side
from medmost.store.records.reads import rechecks
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.pairs.appointments.availability import index_offers
from medmost.sync.pairs.consents.stored_values import TASK_RECHECK_SECONDS, is_kept_for_task
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.patients import erased_pairs
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork


def recheck_next_batch(tx: Transaction, context: Context) -> bool:
    """Process a batch of due entries, and return whether there was one."""
    if not (entries := rechecks.take_due(tx, context.clock.now())):
        return False
    recheck(tx, context, entries)
    return True


def recheck(tx: Transaction, context: Context, entries: list[tuple[int, str]]) -> None:
    """Plan each pair again or, if its entry names a side, request a read of its record there."""
    work = UnitOfWork(tx, context, "read")
    work.load({id_ for id_, _ in entries})
    for id_, side in entries:
        if (row := work.rows.get(id_)) is None or (side and row.pair.closed):
            continue
        if side:
            work.request_read(row.pair.kind, Side(side), row.pair.side(Side(side)).ref or "")
        elif erased_pairs.outlasts_erasure(work, row):
            erased_pairs.delete_if_finished(work, row)
        elif is_kept_for_task(work, row):
            rechecks.add(tx, id_, work.now + TASK_RECHECK_SECONDS)
        else:
            replan(work, row)
            if context.booking_enabled:
                index_offers(tx, [row])
    finish(work)
