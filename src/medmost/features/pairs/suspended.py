"""Finds the records that are withheld because their patient's link awaits a review.

Such a pair has the state `no_consent`, like a record of a patient who never consented. The difference is that
an operator must act, so the review list includes it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from medmost.app import App
from medmost.domain.consent import AGE_SUSPENSIONS, Suspension
from medmost.domain.states import PairState
from medmost.store.filters import NO_FILTER, RecordFilter
from medmost.store.records import patients
from medmost.store.transaction import Transaction

REASON: Final = "link_suspended"
_NOT_FOR_OPERATORS: Final = frozenset({*AGE_SUSPENSIONS, Suspension.UNCHECKED})
"""Suspensions that a new consent or the automatic check ends."""
_NUMBERS_PER_QUERY: Final = 500


def withheld_ids(
    tx: Transaction, app: App, kinds: Sequence[str], after: int = 0, record_filter: RecordFilter = NO_FILTER
) -> set[int]:
    """Return the IDs above `after` of the pairs of these kinds that a suspended link withholds."""
    personal = {kind for kind in kinds if app.context.kind(kind).personal}
    numbers = _suspended_numbers(tx) if personal else []
    where, values = record_filter.where("id")
    ids: set[int] = set()
    for start in range(0, len(numbers), _NUMBERS_PER_QUERY):
        batch = numbers[start : start + _NUMBERS_PER_QUERY]
        placeholders = ",".join("?" * len(batch))
        query = f"SELECT id, kind, state FROM pair WHERE patient_index IN ({placeholders}) {where}"  # noqa: S608  # values are bound parameters
        ids.update(
            id_
            for id_, kind, state in tx.execute(query, (*batch, *values))
            if id_ > after and kind in personal and state == PairState.NO_CONSENT
        )
    return ids


def _suspended_numbers(tx: Transaction) -> list[bytes]:
    """Return the current and previous policy numbers of the links that an operator must review."""
    query = "SELECT policy_index, suspension FROM link WHERE suspension != '' AND state = 'active'"
    numbers = {number for number, suspension in tx.execute(query) if suspension not in _NOT_FOR_OPERATORS}
    query = (
        "SELECT policy_index FROM link WHERE suspension != '' AND state = 'active' AND ("
        "EXISTS (SELECT 1 FROM former_patient WHERE patient_index = link.policy_index) OR "
        "EXISTS (SELECT 1 FROM pair JOIN former_patient ON former_patient.pair = pair.id "
        "WHERE pair.patient_index = link.policy_index))"
    )
    renumbered = numbers.intersection(row[0] for row in tx.execute(query)) if numbers else ()
    return sorted(numbers.union(*(patients.group(tx, number) for number in renumbered)))
