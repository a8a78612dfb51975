"""The progress of reading the records that were listed before their patients were linked.

A record that its system no longer returns stays unread forever. Each system therefore has a position: the
last link whose records have all been requested without an error.
"""

from typing import Final

from medmost.domain.record import BOTH, Side
from medmost.store import settings
from medmost.store.records.pairs import AWAITS_READ, UNREAD_LINKS
from medmost.store.transaction import Transaction

MAX_COUNTED: Final = 10_000


def end_of_batch(tx: Transaction) -> int:
    """Return the ID of the last link in the next batch of unread links."""
    return int(tx.execute(f"SELECT MAX(id) FROM ({UNREAD_LINKS}) AS link").fetchone()[0] or 0)


def position(tx: Transaction, side: Side) -> int:
    return int(settings.setting(tx, f"backlog_read.{side}") or 0)


def advance(tx: Transaction, side: Side, link: int) -> None:
    if link > position(tx, side):
        settings.set_setting(tx, f"backlog_read.{side}", str(link))


def count_by_kind(tx: Transaction) -> dict[str, int]:
    """Return the number of pairs that wait to be read, up to `MAX_COUNTED` in total."""
    if not end_of_batch(tx):
        return {}
    query = (
        "SELECT kind, COUNT(*) FROM (SELECT pair.kind FROM link CROSS JOIN pair "
        f"WHERE link.unread = 1 AND link.id > ? AND {AWAITS_READ} "
        "ORDER BY link.id LIMIT ?) AS due GROUP BY kind"
    )
    return dict(tx.execute(query, (min(position(tx, side) for side in BOTH), MAX_COUNTED)).fetchall())
