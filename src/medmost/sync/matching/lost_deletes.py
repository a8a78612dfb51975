"""Deletions that medmost may have made itself before its database was rolled back.

medmost sometimes deletes a copy at Gosuslugi in order to create it again (rule: swaps-make-way). If a
rollback loses that fact, the tombstone looks like a user's deletion, and propagating it would delete the
patient's record at EMIAS (rule: own-delete-is-nobodys).
"""

from typing import Final

from medmost.domain.kinds import Kind
from medmost.domain.record import Side
from medmost.domain.states import Presence
from medmost.store import rollback
from medmost.store.records.outbox import deliveries
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

UNDATED_REVIEW_SECONDS: Final = 24 * 3600.0
"""How long after a recovery a tombstone without a time is assumed to be older than the recovery."""


def may_be_own_delete(tx: Transaction, context: Context, row: PairRow) -> bool:
    """Return whether a two-way record was deleted only at Gosuslugi, and before the last recovery."""
    is_deleted = row.pair.gosuslugi.presence == Presence.GONE and row.pair.emias.presence == Presence.HERE
    return is_deleted and was_deleted_before_recovery(tx, context, row)


def was_deleted_before_recovery(tx: Transaction, context: Context, row: PairRow) -> bool:
    """Return whether a rollback may have lost what preceded the deletion of a two-way record's copy."""
    copy = row.pair.gosuslugi
    recovered_at = rollback.recovered_at(tx) if _is_two_way(context.kind(row.pair.kind)) else None
    if recovered_at is None:
        return False
    if copy.stamp is None:
        return row.observed_at.get(Side.GOSUSLUGI.value, 0.0) < recovered_at + UNDATED_REVIEW_SECONDS
    # A request that was in flight can be applied until its lease expires.
    return copy.stamp.timestamp() <= recovered_at + context.lease


def review_possible_own_delete(work: UnitOfWork, row: PairRow) -> bool:
    """Make the next merge report a conflict if medmost may have made the deletion. Return whether it may.

    A deletion is propagated only to a record that is known to be unchanged, so this discards the baseline.
    The conflict ends automatically if the record is also deleted at EMIAS, or if its new copy is read. That
    copy may be outdated, so it is then merged as on a first comparison.
    """
    if not may_be_own_delete(work.tx, work.context, row):
        return False
    row.pair.emias.baseline = row.pair.emias.summary = None
    return True


def review_pending_deletes(work: UnitOfWork) -> None:
    """Review the deletions that were read before a rollback was detected and have not been sent yet."""
    kinds = [name for name in work.context.mappings if _is_two_way(work.context.kind(name))]
    work.load(deliveries.pair_ids(work.tx, Side.EMIAS.value, kinds))
    for row in list(work.rows.values()):
        pair = row.pair
        is_pending = work.delivery(pair.id, Side.EMIAS) is not None and pair.emias.sent is None
        if is_pending and review_possible_own_delete(work, row):
            replan(work, row)


def _is_two_way(kind: Kind) -> bool:
    return kind.source is None and kind.is_remote(Side.GOSUSLUGI)
