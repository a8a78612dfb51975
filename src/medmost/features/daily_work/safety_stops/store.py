"""Queries for the circumstances of a threshold stop: the clinics that caused it, and the writes before it."""

from typing import Final

import orjson

from medmost.domain.record import Side
from medmost.domain.safety_stops import ChangeType
from medmost.domain.states import Presence
from medmost.store.controls.held_changes import Selection
from medmost.store.controls.safety_stops import SafetyStopRow
from medmost.store.transaction import Transaction, query_in

LOOKBACK_SECONDS: Final = 3600.0
IN_FLIGHT_SECONDS: Final = 60.0
"""The response to a write that was sent before a stop can arrive this much later."""
MAX_ENTRIES: Final = 2000
MAX_CLINICS: Final = 10


def count_by_clinic(tx: Transaction, selection: Selection) -> dict[str, int]:
    """Return the clinics with the most selected deliveries, by OID."""
    held, values = selection.sql()
    query = (
        f"SELECT delivery.clinic, COUNT(*) {held} AND delivery.clinic != '' "
        f"GROUP BY delivery.clinic ORDER BY 2 DESC, 1 LIMIT {MAX_CLINICS}"
    )
    return {clinic: int(number) for clinic, number in tx.execute(query, values)}


def sent_before(tx: Transaction, stop: SafetyStopRow) -> tuple[dict[int, float], bool]:
    """Find the writes of the sort that a stop holds, which were sent in the hour before it.

    Returns:
        The time of each pair's write, newest first, and whether the search was cut short.
    """
    source = Side(stop.system)
    # A deleted visit is canceled with an update, so the source's presence identifies a deletion.
    writes = [f"{source.other} {operation}" for operation in ("put", "delete")]
    outcomes = [f"{write} {result}" for write in writes for result in ("ok", "accepted")]
    rows = tx.execute(
        "SELECT at, entry FROM journal WHERE act = 'answer' AND at >= ? AND at < ? "
        f"AND ({' OR '.join(['entry LIKE ?'] * len(outcomes))}) ORDER BY at DESC LIMIT ?",
        (
            stop.opened_at - LOOKBACK_SECONDS,
            stop.opened_at + IN_FLIGHT_SECONDS,
            *(f'%"{outcome}"%' for outcome in outcomes),
            MAX_ENTRIES,
        ),
    ).fetchall()
    sent: dict[int, float] = {}
    for at, text in rows:
        entry = orjson.loads(text)
        # An entry has no `requests` if all of its pairs had the same outcome.
        for pair, outcome in entry.get(
            "requests", dict.fromkeys(entry.get("pairs", ()), outcomes[0])
        ).items():
            if outcome in outcomes:
                sent.setdefault(int(pair), at)
    query = f"SELECT id, kind, {'e' if source is Side.EMIAS else 'g'}_presence FROM pair WHERE id IN (?…)"
    similar = {
        id_
        for id_, kind, presence in query_in(tx, query, (), list(sent))
        if kind == stop.kind and (presence == Presence.GONE) == (stop.change_type == ChangeType.DELETES)
    }
    return {pair: at for pair, at in sent.items() if pair in similar}, len(rows) == MAX_ENTRIES
