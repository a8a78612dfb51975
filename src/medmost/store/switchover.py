"""Proof that a promoted PostgreSQL standby has every writer's last commit (rule: rollback-stops-sending).

Each write transaction stores a `CommitStamp` in the database, and in a file after the commit. A *site* is a
directory of such files, usually one per host. After a promotion, each site compares its files with the
database. Nothing was lost if every site that was writing confirms this. A writer that exits cleanly closes
its stamp. A standby that has this final commit has all earlier ones, so that writer need not confirm.
"""

from typing import Final, Literal

from medmost.store import rollback, settings
from medmost.store.recovery_files import CommitStamp, RecoveryFiles
from medmost.store.transaction import Transaction, lock_exclusive

STAMPS: Final = "recovery.commit."
CLOSED: Final = "recovery.closed."
CONFIRMED: Final = "recovery.confirmed."
ACTIVE_SECONDS: Final = 120.0
"""A server process commits every few seconds, so a site without a commit for this long was not running."""
Verdict = Literal["unchanged", "complete", "waiting", "unproven"]


def store_stamp(tx: Transaction, stamp: CommitStamp) -> None:
    settings.set_setting(tx, f"{STAMPS}{stamp.site}.{stamp.writer}", repr(stamp.at))


def close_stamp(tx: Transaction, site: str, writer: str) -> None:
    """Record that the writer's stored stamp is its last. The next stamp under that name reopens it."""
    if last := settings.setting(tx, f"{STAMPS}{site}.{writer}"):
        settings.set_setting(tx, f"{CLOSED}{site}.{writer}", last)


def confirm(tx: Transaction, files: RecoveryFiles, server: str) -> Verdict:
    """Confirm this site's commits after a promotion. Once all sites have, accept `server` as the same one."""
    lock_exclusive(tx)
    previous = settings.setting(tx, rollback.SERVER)
    if not previous:
        return "unchanged"
    if previous == server:
        return _confirm_late(tx, files, server)
    database, __, timeline = server.rpartition(":")
    old_database, __, old_timeline = previous.rpartition(":")
    stored = _stamps(tx, STAMPS)
    if _has_lost_commits(tx, files) or not stored or database != old_database or timeline < old_timeline:
        return "unproven"
    closed = _stamps(tx, CLOSED)
    active_since = max(stored.values()) - ACTIVE_SECONDS
    active = {key: at for key, at in stored.items() if at >= active_since and closed.get(key) != at}
    own: dict[tuple[str, ...], float] = {(stamp.site, stamp.writer): stamp.at for stamp in files.stamps()}
    if any(own.get(key, 0.0) < at - ACTIVE_SECONDS for key, at in active.items() if key[0] == files.site):
        return "unproven"  # a file could not be written, or an old copy has overwritten it
    settings.set_setting(tx, CONFIRMED + files.site, server)
    if any(settings.setting(tx, CONFIRMED + site) != server for site, __ in active):
        return "waiting"
    settings.set_setting(tx, rollback.SERVER, server)
    return "complete"


def _confirm_late(tx: Transaction, files: RecoveryFiles, server: str) -> Verdict:
    """Check a site that the accepted promotion did not wait for, because its restart may have been lost."""
    query = "SELECT name FROM setting WHERE name LIKE ? AND value = ?"
    confirmed = {name for (name,) in tx.execute(query, (f"{CONFIRMED}%", server)).fetchall()}
    if not confirmed or CONFIRMED + files.site in confirmed:
        return "unchanged"
    settings.set_setting(tx, CONFIRMED + files.site, server)
    if not _has_lost_commits(tx, files):
        return "unchanged"
    settings.set_setting(tx, rollback.PENDING, "server:changed")
    return "unproven"


def _has_lost_commits(tx: Transaction, files: RecoveryFiles) -> bool:
    """Return whether a file has a commit that the database is missing and that no recovery has covered."""
    stored = _stamps(tx, STAMPS)
    recovered_at = rollback.recovered_at(tx) or 0.0
    return any(
        stamp.at > max(recovered_at, stored.get((stamp.site, stamp.writer), 0.0)) for stamp in files.stamps()
    )


def _stamps(tx: Transaction, prefix: str) -> dict[tuple[str, ...], float]:
    """Return the stored times by site and writer."""
    rows = tx.execute("SELECT name, value FROM setting WHERE name LIKE ?", (f"{prefix}%",)).fetchall()
    return {tuple(name.removeprefix(prefix).split(".", 1)): float(value) for name, value in rows}
