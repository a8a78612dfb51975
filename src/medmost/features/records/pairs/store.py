"""Queries for the records that suspended links or conflicts hold."""

from collections.abc import Sequence
from typing import Final

from medmost.domain.consents.consent import AGE_SUSPENSIONS, Suspension
from medmost.domain.states import PairState
from medmost.store.filters import RecordFilter
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction, query_in

_NOT_FOR_OPERATORS: Final = "', '".join(sorted({*AGE_SUSPENSIONS, Suspension.UNCHECKED}))
"""Suspensions that a new consent or the automatic check ends."""
_NUMBERS: Final = (
    "SELECT policy_index FROM link WHERE suspension > '' AND suspension != '' AND state = 'active' "
    f"AND suspension NOT IN ('{_NOT_FOR_OPERATORS}')"
)
"""The range makes SQLite prefer the partial index `link_suspension` to a scan of all active links."""


def withheld_ids(
    tx: Transaction, kinds: Sequence[str], chosen: RecordFilter, *, after: int, limit: int
) -> set[int]:
    """Return the first IDs above `after` of the pairs of these kinds that a suspended link withholds."""
    where, values = chosen.where("id")
    # The expressions leave only the index of patients usable, because most pairs may have no consent.
    query = (
        f"SELECT id FROM pair WHERE kind || '' IN ({','.join('?' * len(kinds))}) AND state || '' = ? "
        f"AND id + 0 > ? {where} AND patient_index IN (?…) ORDER BY id + 0 LIMIT {limit:d}"
    )
    values = [*kinds, PairState.NO_CONSENT.value, after, *values]
    rows = tx.execute(query.replace("?…", _NUMBERS), values).fetchall()
    rows += query_in(tx, query, values, _other_numbers(tx))
    return set(sorted({row[0] for row in rows})[:limit])


def conflict_starts(tx: Transaction, ids: Sequence[int]) -> dict[int, float]:
    """Return when each pair's oldest open conflict was detected."""
    query = "SELECT pair, MIN(opened_at) FROM conflict WHERE state = 'open' AND pair IN (?…) GROUP BY pair"
    return dict(query_in(tx, query, (), ids))


def _other_numbers(tx: Transaction) -> list[bytes]:
    """Return all policy numbers of the patients who have a suspended link and more than one number."""
    query = (
        f"{_NUMBERS} AND (EXISTS (SELECT 1 FROM former_patient WHERE patient_index = link.policy_index) OR "
        "EXISTS (SELECT 1 FROM pair JOIN former_patient ON former_patient.pair = pair.id "
        "WHERE pair.patient_index = link.policy_index))"
    )
    return sorted({number for row in tx.execute(query).fetchall() for number in patients.group(tx, row[0])})
