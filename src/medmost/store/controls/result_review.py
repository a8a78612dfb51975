"""The progress of the review of the results that a release up to 0.10.0 has stored.

Migration 0063 starts the review, and `upgrades.result_review` runs it. A scan of the pairs fills the
table `result_reread`, so that it never waits for the clinic's system.
"""

from collections.abc import Collection, Iterable
from typing import Final

import msgspec

from medmost.domain.results.marks import RESULT
from medmost.domain.states import PairState, Presence
from medmost.store import settings
from medmost.store.records import pairs
from medmost.store.transaction import Transaction, query_in

SETTING: Final = "results.review"
UNREAD_SETTING: Final = "results.unread"
"""The size of `result_reread`, so that `status` need not count it. A deleted pair leaves it too high."""
OUTAGE_SETTING: Final = "results.outage_at"
"""When the review last found that the clinic's system returns no result."""
PAGE_SIZE: Final = 200


class Position(msgspec.Struct, frozen=True, omit_defaults=True):
    """The last pair ID of the scan. It first reads only the results that are waiting to be sent."""

    after: int = 0
    reads_all: bool = False
    scanned: int = 0


def position(tx: Transaction) -> Position | None:
    """Return the position, or None if the scan has finished."""
    stored = settings.setting(tx, SETTING)
    return msgspec.json.decode(stored, type=Position) if stored else None


def count_reviewed(tx: Transaction, total: int) -> int | None:
    """Return how many of the `total` results are reviewed, or None if the review has finished."""
    current, unread = _progress(tx)
    if current is None and not unread:
        return None
    return max(0, (total if current is None else min(total, current.scanned)) - unread)


def take_page(tx: Transaction, current: Position) -> list[int]:
    """Advance the scan, and return the pairs that may have values or a copy."""
    states = pairs.OPEN if current.reads_all else [PairState.BEHIND]
    ids = pairs.ids_in_states(tx, [RESULT], states, PAGE_SIZE, after=current.after)
    if len(ids) == PAGE_SIZE:
        scanned = current.scanned + len(ids) if current.reads_all else 0
        _save(tx, Position(ids[-1], current.reads_all, scanned))
    elif current.reads_all:
        end_scan(tx)
    else:
        _save(tx, Position(reads_all=True))
    rows = query_in(tx, "SELECT id, state, g_presence FROM pair WHERE id IN (?…)", (), ids)
    return [id_ for id_, state, copy in rows if state != PairState.NO_CONSENT or copy == Presence.HERE]


def end_scan(tx: Transaction) -> None:
    settings.delete(tx, SETTING)


def add_rereads(tx: Transaction, ids: Collection[int], current: Position) -> None:
    query = "INSERT INTO result_reread (pair, rank) VALUES (?,?) ON CONFLICT DO NOTHING"
    new = set(ids) - _listed(tx, ids)
    unread = _unread(tx) + len(new)
    tx.executemany(query, [(id_, int(current.reads_all)) for id_ in sorted(new)])
    _save_unread(tx, unread)


def next_rereads(tx: Transaction) -> list[int]:
    query = "SELECT pair FROM result_reread ORDER BY rank, pair LIMIT ?"
    return [id_ for (id_,) in tx.execute(query, (PAGE_SIZE,))]


def finish_rereads(tx: Transaction, ids: Iterable[int]) -> None:
    listed = _listed(tx, ids)
    unread = _unread(tx) - len(listed)
    query_in(tx, "DELETE FROM result_reread WHERE pair IN (?…)", (), sorted(listed))
    _save_unread(tx, unread)


def postpone_rereads(tx: Transaction, ids: Iterable[int]) -> None:
    """Move these pairs behind those that have been tried less often."""
    query_in(tx, "UPDATE result_reread SET rank = rank + 2 WHERE pair IN (?…)", (), sorted(ids))


def record_outage(tx: Transaction, now: float) -> None:
    settings.set_setting(tx, OUTAGE_SETTING, str(now))


def record_failures(tx: Transaction, ids: Collection[int], now: float) -> dict[int, float]:
    """Return for how many seconds each pair has been unreadable. A period with an outage does not count."""
    outage_at = float(settings.setting(tx, OUTAGE_SETTING) or 0)
    query = "SELECT pair, failed_at, failed_seconds FROM result_reread WHERE pair IN (?…)"
    totals = {
        id_: seconds + (now - failed_at if failed_at is not None and not failed_at <= outage_at <= now else 0)
        for id_, failed_at, seconds in query_in(tx, query, (), sorted(ids))
    }
    rows = [(now, max(0.0, seconds), id_) for id_, seconds in totals.items()]
    tx.executemany("UPDATE result_reread SET failed_at = ?, failed_seconds = ? WHERE pair = ?", rows)
    return totals


def _listed(tx: Transaction, ids: Iterable[int]) -> set[int]:
    query = "SELECT pair FROM result_reread WHERE pair IN (?…)"
    return {id_ for (id_,) in query_in(tx, query, (), sorted(ids))}


def _progress(tx: Transaction) -> tuple[Position | None, int]:
    """Return the position and the number of unread results in one statement, for every page's status."""
    query = """SELECT MIN(pair), (SELECT value FROM setting WHERE name = ?),
        (SELECT value FROM setting WHERE name = ?) FROM result_reread"""
    first, stored, count = tx.execute(query, (SETTING, UNREAD_SETTING)).fetchone()
    current = msgspec.json.decode(stored, type=Position) if stored else None
    return current, 0 if first is None else max(1, int(count or 0))


def _unread(tx: Transaction) -> int:
    return _progress(tx)[1]


def _save_unread(tx: Transaction, count: int) -> None:
    if _unread(tx):
        settings.set_setting(tx, UNREAD_SETTING, str(count))
    else:
        settings.delete(tx, UNREAD_SETTING)
        settings.delete(tx, OUTAGE_SETTING)


def _save(tx: Transaction, following: Position) -> None:
    settings.set_setting(tx, SETTING, msgspec.json.encode(following).decode())
