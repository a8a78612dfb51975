"""What is forgotten when its time is over, a page at a time.

What is left takes no harm: the journal still verifies. How long things are kept: `keep.*` in the settings;
the journal three years unless set.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Final, NamedTuple

import msgspec

from medmost.crypto.cipher import Cipher
from medmost.store.history import journal
from medmost.store.sizes import sizes
from medmost.store.transaction import Transaction

PAGE = 1000
DAY = 86400.0
DENSE_DAYS = 7.0
"""Checkpoints of the journal stand a minute apart for so long, an hour apart before that."""


def forget_journal(tx: Transaction, cipher: Cipher, before: float) -> int:
    """Up to a page of each writer's oldest entries, never the last. Where its chain begins now is signed."""
    gone = 0
    for writer, (cut, _) in journal.beginnings(tx, cipher).items():
        last = tx.execute("SELECT MAX(seq) FROM journal WHERE writer = ?", (writer,)).fetchone()[0] or 0
        query = (
            "SELECT seq, entry, hash FROM journal WHERE writer = ? AND seq > ? AND seq <= ? AND at "
            "< ? ORDER BY seq"
        )
        rows = tx.execute(query, (writer, cut, min(cut + PAGE, last - 1), before)).fetchall()
        rows = [row for place, row in enumerate(rows, cut + 1) if row[0] == place]  # a chain is never torn
        if not rows:
            continue
        named = [
            (int(pair), writer, seq) for seq, entry, _ in rows for pair in json.loads(entry).get("pairs", ())
        ]
        tx.executemany("DELETE FROM journal_pair WHERE pair = ? AND writer = ? AND seq = ?", named)
        tx.execute("DELETE FROM journal WHERE writer = ? AND seq <= ?", (writer, rows[-1][0]))
        journal.begin_at(tx, cipher, writer, rows[-1][0], rows[-1][2])
        gone += len(rows)
    return gone


def forget_checkpoints(tx: Transaction, now: float, before: float) -> int:
    """Those older than the journal, and all but one an hour of those that are not fresh."""
    fresh = now - DENSE_DAYS * 86400
    kept = "SELECT MIN(at) FROM checkpoint WHERE at < ? GROUP BY CAST(at / 3600 AS BIGINT)"
    query = f"DELETE FROM checkpoint WHERE at < ? OR (at < ? AND at NOT IN ({kept}))"  # noqa: S608  # constants
    tx.execute("DELETE FROM signed_checkpoint WHERE at < ?", (before,))
    return tx.execute(query, (before, fresh, fresh)).rowcount


class DataClass(NamedTuple):
    """Data that is kept for so many days: `keep.SETTING` in the settings, or `days` always.

    `over`: which rows of the table have run out, with one mark for the time before which they end. `emptied`:
    the column that is emptied then; without one the rows go.
    """

    name: str
    table: str
    over: str
    setting: str = ""
    days: int = 0
    emptied: str = ""


JOURNAL: Final = DataClass("journal", "journal", "at < ?", "journal")
EXPIRED: Final = DataClass("ended_records", "pair", "expires_at IS NOT NULL AND expires_at < ?")
"""Each such pair knows its own day."""
SIMPLE: Final = (
    DataClass(
        "decided_conflicts", "conflict", "state != 'open' AND COALESCE(decided_at, opened_at) < ?", "decided"
    ),
    DataClass("ended_proposals", "bulk", "state != 'proposed' AND decided_at < ?", "proposals"),
    DataClass("judged_values", "comparison", "body IS NOT NULL AND judged_at < ?", "judged", emptied="body"),
    DataClass("webhook_ids", "inbox", "at < ?", days=31),
    DataClass("registered_documents", "document", "state = 'registered' AND changed_at < ?", "documents"),
    # nobody asks for these any more: what was sent is looked for in the register for some weeks
    DataClass("other_documents", "document", "state IN ('refused', 'sent') AND changed_at < ?", days=365),
    DataClass("troubles", "trouble", "until < ?", days=31),
    DataClass("bookings", "booking", "outcome IS NOT NULL AND at < ?", days=365),
)
"""Those that need no care when they go."""
CLASSES: Final = (JOURNAL, *SIMPLE, EXPIRED)


class Kept(msgspec.Struct, frozen=True):
    """`rows` of the whole table, `over`: how many of them go now. `bytes`: the table's, with its indexes."""

    name: str
    table: str
    setting: str
    days: int
    rows: int
    over: int
    bytes: int


def forget(tx: Transaction, one: DataClass, before: float) -> int:
    """Deletes or empties what has run out of one of `SIMPLE`."""
    change = f"UPDATE {one.table} SET {one.emptied} = NULL" if one.emptied else f"DELETE FROM {one.table}"  # noqa: S608  # constants
    return tx.execute(f"{change} WHERE {one.over}", (before,)).rowcount


def review(tx: Transaction, days: Mapping[str, int], now: float) -> list[Kept]:
    """Returns each class with its size and what would go now. Nothing is changed. `days`: by setting."""
    room = sizes(tx)
    found = []
    for one in CLASSES:
        kept = days.get(one.setting, one.days)
        query = f"SELECT COUNT(*) FROM {one.table} WHERE {one.over}"  # noqa: S608  # constants
        over = int(tx.execute(query, (now - kept * DAY,)).fetchone()[0])
        size = room[one.table]
        found.append(Kept(one.name, one.table, one.setting, kept, size.rows, over, size.bytes))
    return found
