"""Finds the records that are withheld because their patient's link awaits a review.

Such a pair has the state `no_consent`, like a record of a patient who never consented. The difference is that
an operator must act, so the review list includes it.
"""

import sys
from collections.abc import Sequence
from typing import Final

from medmost.app import App
from medmost.features.records.pairs import store
from medmost.store.filters import NO_FILTER, RecordFilter
from medmost.store.transaction import Transaction

REASON: Final = "link_suspended"


def withheld_ids(
    tx: Transaction,
    app: App,
    kinds: Sequence[str],
    chosen: RecordFilter = NO_FILTER,
    *,
    after: int = 0,
    limit: int = sys.maxsize,
) -> set[int]:
    """Return the first IDs above `after` of the pairs of these kinds that a suspended link withholds."""
    personal = [kind for kind in kinds if app.context.kind(kind).personal]
    return store.withheld_ids(tx, personal, chosen, after=after, limit=limit) if personal else set()
