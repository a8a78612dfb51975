"""Deletion of data whose retention period has expired.

The journal is pruned in batches, and the remaining entries can still be verified. Retention periods are
configured by the `keep.*` settings. By default, the journal is retained for three years.
"""

import json
from collections.abc import Mapping
from typing import Final, NamedTuple

import msgspec

from medmost.crypto.cipher import Cipher
from medmost.store import settings
from medmost.store.history import incidents, journal
from medmost.store.sizes import Accuracy, sizes
from medmost.store.transaction import Transaction

PAGE = 1000
DAY = 86400.0
DENSE_DAYS = 7.0
"""The number of days for which all per-minute checkpoints are retained. Older ones are thinned to hourly."""
THINNED_UNTIL: Final = "checkpoints.thinned_until"


def purge_journal(tx: Transaction, cipher: Cipher, before: float) -> int:
    """Delete up to `PAGE` of each writer's entries older than `before`, and return the number deleted.

    A writer's last entry is never deleted. The new start of each chain is stored with a signature.
    """
    deleted = 0
    for writer, (pruned_seq, _) in journal.chain_starts(tx, cipher).items():
        oldest = tx.execute("SELECT at FROM journal WHERE writer = ? AND seq = ?", (writer, pruned_seq + 1))
        if (oldest.fetchone() or (before,))[0] >= before:
            continue
        last_seq = tx.execute("SELECT MAX(seq) FROM journal WHERE writer = ?", (writer,)).fetchone()[0] or 0
        query = (
            "SELECT seq, entry, hash FROM journal WHERE writer = ? AND seq > ? AND seq <= ? AND at "
            "< ? ORDER BY seq"
        )
        rows = tx.execute(
            query, (writer, pruned_seq, min(pruned_seq + PAGE, last_seq - 1), before)
        ).fetchall()
        # never leave a gap in the chain
        rows = [row for expected_seq, row in enumerate(rows, pruned_seq + 1) if row[0] == expected_seq]
        if not rows:
            continue
        entries = [(seq, json.loads(entry)) for seq, entry, _ in rows]
        tx.executemany(
            "DELETE FROM journal_pair WHERE pair = ? AND writer = ? AND seq = ?",
            [(int(pair), writer, seq) for seq, entry in entries for pair in entry.get("pairs", ())],
        )
        tx.executemany(
            "DELETE FROM journal_way WHERE way = ? AND writer = ? AND seq = ?",
            [(key, writer, seq) for seq, entry in entries for key in journal.search_keys(entry)],
        )
        tx.execute("DELETE FROM journal WHERE writer = ? AND seq <= ?", (writer, rows[-1][0]))
        journal.set_chain_start(tx, cipher, writer, rows[-1][0], rows[-1][2])
        deleted += len(rows)
    return deleted


def purge_checkpoints(tx: Transaction, now: float, before: float) -> int:
    """Delete checkpoints older than `before`, and thin those older than `DENSE_DAYS` to one per hour."""
    dense_since = now - DENSE_DAYS * DAY
    thinned_until = float(settings.setting(tx, THINNED_UNTIL) or 0.0)
    hourly = "SELECT MIN(at) FROM checkpoint WHERE at >= ? AND at < ? GROUP BY CAST(at / 3600 AS BIGINT)"
    thin = f"DELETE FROM checkpoint WHERE at >= ? AND at < ? AND at NOT IN ({hourly})"
    tx.execute("DELETE FROM signed_checkpoint WHERE at < ?", (before,))
    expired = tx.execute("DELETE FROM checkpoint WHERE at < ?", (before,)).rowcount
    # The subquery starts an hour earlier, so that it finds the retained checkpoint of a partly thinned hour.
    thinned = tx.execute(thin, (thinned_until, dense_since, thinned_until - 3600, dense_since)).rowcount
    settings.set_setting(tx, THINNED_UNTIL, str(dense_since))
    return expired + thinned


class RetentionCategory(NamedTuple):
    """A category of data with its own retention period.

    Attributes:
        over: An SQL condition that selects the expired rows. Its only parameter is the cutoff time.
        setting: The name of the `keep.*` setting that contains the retention period in days.
        days: The fixed retention period, if there is no setting.
        emptied: The column to set to NULL in expired rows. If empty, the rows are deleted.
    """

    name: str
    table: str
    expired_condition: str
    setting: str = ""
    days: int = 0
    emptied: str = ""


JOURNAL: Final = RetentionCategory("journal", "journal", "at < ?", "journal")
EXPIRED: Final = RetentionCategory("ended_records", "pair", "expires_at IS NOT NULL AND expires_at < ?")
"""Pairs that store their own expiration time."""
SIMPLE: Final = (
    RetentionCategory("decided_conflicts", "conflict", "state != 'open' AND decided_at < ?", "decided"),
    # A confirmed report that a record is another person's is retained for as long as it blocks the record.
    RetentionCategory(
        "decided_reports",
        "citizen_report",
        "decided_at < ? AND NOT (topic = 'not_mine' AND state = 'confirmed' AND EXISTS "
        "(SELECT 1 FROM pair WHERE pair.id = citizen_report.pair AND pair.state != 'closed'))",
        "decided",
    ),
    RetentionCategory("ended_proposals", "bulk", "state != 'proposed' AND decided_at < ?", "proposals"),
    RetentionCategory(
        "judged_values", "comparison", "body IS NOT NULL AND judged_at < ?", "judged", emptied="body"
    ),
    RetentionCategory("webhook_ids", "inbox", "at < ?", days=31),
    RetentionCategory("link_attempts", "link_attempt", "expires_at < ?"),
    RetentionCategory(
        "registered_documents",
        "document",
        "state IN ('registered', 'withdrawn') AND changed_at < ?",
        "documents",
    ),
    # These are no longer needed: the registry is polled for a sent document for only a few weeks.
    RetentionCategory(
        "other_documents", "document", "state IN ('refused', 'sent') AND changed_at < ?", days=365
    ),
    RetentionCategory("troubles", "trouble", "until < ?", days=incidents.RETENTION_DAYS),
    RetentionCategory("bookings", "booking", "outcome IS NOT NULL AND at < ?", days=365),
)
"""Categories that a single statement can purge, with no further cleanup."""
CATEGORIES: Final = (JOURNAL, *SIMPLE, EXPIRED)


class RetentionStatus(msgspec.Struct, frozen=True):
    """The retention status of one category of data.

    Attributes:
        rows: The number of rows in the table.
        over: The number of rows that have expired.
        bytes: The size of the table, including its indexes.
        accuracy: How reliable `rows` is.
    """

    name: str
    table: str
    setting: str
    days: int
    rows: int
    over: int
    bytes: int
    accuracy: Accuracy


def purge(tx: Transaction, category: RetentionCategory, before: float) -> int:
    """Delete or clear up to `PAGE` expired rows of a category in `SIMPLE`, and return their number."""
    table = category.table
    column = category.emptied
    statement = f"UPDATE {table} SET {column} = NULL" if column else f"DELETE FROM {table}"
    expired = f"SELECT rowid FROM {table} WHERE {category.expired_condition} LIMIT {PAGE}"
    return tx.execute(f"{statement} WHERE rowid IN ({expired})", (before,)).rowcount


def review(tx: Transaction, days: Mapping[str, int], now: float) -> list[RetentionStatus]:
    """Return the size and the number of expired rows of each category, without changing anything.

    `days` maps setting names to retention periods.
    """
    table_sizes = sizes(tx)
    statuses = []
    for category in CATEGORIES:
        period = days.get(category.setting, category.days)
        query = f"SELECT COUNT(*) FROM {category.table} WHERE {category.expired_condition}"
        expired = int(tx.execute(query, (now - period * DAY,)).fetchone()[0])
        size = table_sizes[category.table]
        statuses.append(
            RetentionStatus(
                category.name,
                category.table,
                category.setting,
                period,
                size.rows,
                expired,
                size.bytes,
                size.accuracy,
            )
        )
    return statuses
