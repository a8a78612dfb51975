"""Queries for the clerk's pages."""

from collections.abc import Iterable

from medmost.domain.record import Side
from medmost.domain.states import DeliveryState
from medmost.domain.traffic.priorities import FIRST_HISTORY_RANK
from medmost.domain.wait_reasons import WaitReason
from medmost.store.transaction import Transaction, query_in

_STATES = ", ".join(f"'{state}'" for state in DeliveryState)
"""Listing every state lets a query use the claim index, and so skip the backlog of other kinds."""


def unsent_appointments(tx: Transaction, kind: str, clinic: str) -> list[tuple[int, int]]:
    """Return the ID and rollout bucket of each pair that has a delivery to EMIAS, except history.

    A `clinic` excludes other clinics' new bookings. Their existing visits remain, because a citizen may have
    moved one to this clinic.
    """
    query = (
        "SELECT pair.id, pair.bucket FROM delivery JOIN pair ON pair.id = delivery.pair "
        f"WHERE delivery.state IN ({_STATES}) AND delivery.side = ? AND delivery.kind = ? "
        "AND delivery.rank < ? AND delivery.reason != ? "
        "AND (? IN ('', delivery.clinic) OR delivery.clinic = '' OR pair.e_presence != 'never')"
    )
    values = (Side.EMIAS.value, kind, FIRST_HISTORY_RANK, WaitReason.SET_ASIDE.value, clinic)
    return list(tx.execute(query, values))


def pairs_with_differences(tx: Transaction, pairs: Iterable[int], organization: str) -> set[int]:
    """Return those of `pairs` that have had a difference in this organization, or in any if it is empty."""
    query = "SELECT pair FROM comparison WHERE ? IN ('', organization) AND differing != '' AND pair IN (?…)"
    return {pair for (pair,) in query_in(tx, query, (organization,), sorted(set(pairs)))}
