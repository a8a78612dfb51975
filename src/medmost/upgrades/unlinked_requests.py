"""Read the recent requests of patients without a link again, because 0.11.0 did not store which are open."""

from typing import Final

from medmost.domain.horizon import DAY_SECONDS
from medmost.domain.record import BOTH
from medmost.domain.requests.progress import REQUEST
from medmost.domain.states import PairState, Presence
from medmost.store.records import pairs
from medmost.store.records.reads import rechecks
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

BATCH_SIZE: Final = 200
MAX_AGE_DAYS: Final = 60
"""Each read is a request to a system, so an older record is counted only after its next change."""


def schedule_reads(tx: Transaction, context: Context, after: int) -> int | None:
    if not context.answers_requests:
        return None
    now = context.clock.now()
    ids = pairs.ids_in_states(tx, [REQUEST], [PairState.NO_CONSENT], BATCH_SIZE, after=after)
    for id_, row in context.load_pairs(tx, ids).items():
        times = [ms / 1000 for side in BOTH if (ms := row.pair.side(side).modified_ms) is not None]
        is_recent = max(times or row.observed_at.values(), default=now) > now - MAX_AGE_DAYS * DAY_SECONDS
        if not is_recent or row.pair.gosuslugi.presence != Presence.HERE:
            continue
        for side in BOTH:
            if row.pair.side(side).presence == Presence.HERE:
                rechecks.add(tx, id_, now, read=side.value)
    return ids[-1] if len(ids) == BATCH_SIZE else None
