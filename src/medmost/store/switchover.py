"""Proof that a promoted PostgreSQL standby has every writer's last commit (rule: rollback-stops-sending).

Each write transaction stores a `CommitStamp` in the database, and in a file after the commit. A *site* is a
directory of such files, usually one per host. After a promotion, each site compares its files with the
database. Nothing was lost if every site that was writing confirms this.
"""

from __future__ import annotations

from typing import Final, Literal

from medmost.store import rollback, settings
from medmost.store.recovery_files import CommitStamp, RecoveryFiles
from medmost.store.transaction import Transaction, lock_exclusive

STAMPS, CONFIRMED = "recovery.commit.", "recovery.confirmed."
ACTIVE_SECONDS: Final = 120.0
"""A server process commits every few seconds, so a site without a commit for this long was not running."""
Verdict = Literal["unchanged", "complete", "waiting", "unproven"]


def store_stamp(tx: Transaction, stamp: CommitStamp) -> None:
    settings.set_setting(tx, f"{STAMPS}{stamp.site}.{stamp.writer}", repr(stamp.at))


def confirm(tx: Transaction, files: RecoveryFiles, server: str) -> Verdict:
    """Confirm this site's commits after a promotion. Once all sites have, accept `server` as the same one."""
    lock_exclusive(tx)
    previous = settings.setting(tx, rollback.SERVER)
    if not previous or previous == server:
        return "unchanged"
    (database, __, timeline), (old_database, __, old_timeline) = (
        server.rpartition(":"),
        previous.rpartition(":"),
    )
    rows = tx.execute("SELECT name, value FROM setting WHERE name LIKE ?", (f"{STAMPS}%",)).fetchall()
    stored = {tuple(name.removeprefix(STAMPS).split(".", 1)): float(value) for name, value in rows}
    recovered_at, own = rollback.recovered_at(tx) or 0.0, files.stamps()
    is_lost = any(stamp.at > max(recovered_at, stored.get((stamp.site, stamp.writer), 0.0)) for stamp in own)
    if is_lost or not stored or database != old_database or timeline < old_timeline:
        return "unproven"
    active = {key for key, at in stored.items() if at >= max(stored.values()) - ACTIVE_SECONDS}
    if not {key for key in active if key[0] == files.site} <= {(stamp.site, stamp.writer) for stamp in own}:
        return "unproven"  # a file could not be written
    settings.set_setting(tx, CONFIRMED + files.site, server)
    if any(settings.setting(tx, CONFIRMED + site) != server for site, __ in active):
        return "waiting"
    settings.set_setting(tx, rollback.SERVER, server)
    return "complete"
