"""Finds the records that are withheld because their patient's link awaits a review.

Such a pair has the state `no_consent`, like a record of a patient who never consented. The difference is that
an operator must act, so the review list includes it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from medmost.app import App
from medmost.domain.consent import AGE_SUSPENSIONS, Suspension
from medmost.store.filters import NO_FILTER, RecordFilter
from medmost.store.records import link_queries, pair_queries, patients
from medmost.store.transaction import Transaction

REASON: Final = "link_suspended"
_NOT_FOR_OPERATORS: Final = frozenset({*AGE_SUSPENSIONS, Suspension.UNCHECKED})
"""Suspensions that a new consent or the automatic check ends."""


def withheld_ids(
    tx: Transaction, app: App, kinds: Sequence[str], after: int = 0, record_filter: RecordFilter = NO_FILTER
) -> set[int]:
    """Return the IDs above `after` of the pairs of these kinds that a suspended link withholds."""
    personal = {kind for kind in kinds if app.context.kind(kind).personal}
    numbers = _suspended_numbers(tx) if personal else []
    rows = pair_queries.without_consent(tx, numbers, record_filter)
    return {id_ for id_, kind in rows if id_ > after and kind in personal}


def _suspended_numbers(tx: Transaction) -> list[bytes]:
    """Return the current and previous policy numbers of the links that an operator must review."""
    numbers = link_queries.suspended_numbers(tx, excluding=_NOT_FOR_OPERATORS)
    renumbered = numbers.intersection(link_queries.renumbered_suspended(tx)) if numbers else ()
    return sorted(numbers.union(*(patients.group(tx, number) for number in renumbered)))
