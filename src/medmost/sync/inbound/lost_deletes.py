"""Deletions that medmost may have made itself before its database was rolled back.

medmost sometimes deletes a copy at Gosuslugi in order to create it again (rule: swaps-make-way). If a
rollback loses that fact, the tombstone looks like a user's deletion, and propagating it would delete the
patient's record at EMIAS (rule: own-delete-is-nobodys).
"""

from __future__ import annotations

from typing import Final

from medmost.domain.record import Observation, Side
from medmost.domain.states import Presence
from medmost.store import rollback
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.unit_of_work import UnitOfWork

UNDATED_REVIEW_SECONDS: Final = 24 * 3600.0
"""How long after a recovery a tombstone without a time is assumed to be older than the recovery."""


def review_possible_own_delete(work: UnitOfWork, row: PairRow, tombstone: Observation) -> None:
    """Turn a deletion at Gosuslugi into a conflict if it happened before the last recovery.

    The conflict ends automatically if the record is also deleted at EMIAS, or if its new copy is read.
    """
    kind, pair = work.context.kind(row.pair.kind), row.pair
    if tombstone.side is not Side.GOSUSLUGI or kind.source is not None or not kind.is_remote(tombstone.side):
        return
    if pair.gosuslugi.presence != Presence.GONE or pair.emias.presence != Presence.HERE:
        return
    recovered_at = rollback.recovered_at(work.tx)
    if recovered_at is None:
        return
    if tombstone.stamp is None:
        may_be_own = work.now < recovered_at + UNDATED_REVIEW_SECONDS
    else:  # a request that was in flight can be applied until its lease expires
        may_be_own = tombstone.stamp.timestamp() <= recovered_at + work.context.lease
    if may_be_own:
        pair.emias.baseline = None  # a deletion is propagated only to a record that is known to be unchanged
