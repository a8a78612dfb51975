"""Find the pairs that need a new plan because a clinic was connected or disconnected, or a channel changed.

A city has hundreds of millions of them, so a change stores only the position of a scan. Each transaction
advances the scans by a bounded number of rows (see `sync.rereads.connections`).
"""

from collections.abc import Collection, Iterable
from typing import Final

import msgspec
from msgspec.structs import replace

from medmost.domain.states import PairState, Presence
from medmost.store import settings
from medmost.store.controls.clinic_connections import OTHERS
from medmost.store.records import pairs
from medmost.store.transaction import Transaction, is_shared, query_in

SETTING: Final = "clinics.scans"
PAGE_SIZE: Final = 200
MAX_PAGES: Final = 50
"""The most pages that one transaction reads if few of their pairs are affected."""
_MAX_ID: Final = 2**63 - 1


class Scan(msgspec.Struct, frozen=True, omit_defaults=True):
    """A pass over the pairs of one kind in one state.

    `connected` lists the entries that were connected, and is empty for a disconnection. `after` is the last
    pair ID read. A scan of named clinics follows the clinic index, so its position includes `organization`.
    A scan `for_channel` covers all clinics, and no disconnection cancels it.
    """

    kind: str
    state: PairState
    connected: tuple[str, ...] = ()
    organization: str = ""
    after: int = 0
    for_channel: bool = False


def start_connection(tx: Transaction, kind: str, clinics: Collection[str]) -> None:
    """Schedule the withheld pairs of these clinics and their departments."""
    named = tuple(oid for oid in clinics if oid != OTHERS)
    groups = [named, (OTHERS,)] if OTHERS in clinics else [named]
    _save(tx, [*_load(tx), *(Scan(kind, PairState.WITHHELD, group) for group in groups if group)])


def start_channel_change(tx: Transaction, kind: str, states: Iterable[PairState]) -> None:
    """Schedule the uncopied pairs in these states."""
    _save(tx, [*_load(tx, locks=True), *(Scan(kind, state, for_channel=True) for state in states)])


def start_disconnection(
    tx: Transaction, kind: str, clinics: Collection[str], states: Iterable[PairState]
) -> None:
    """Cancel the pending connection of these clinics, and schedule the uncopied pairs in these states.

    The clinic of a queued record may not be indexed, so the new scans cover all clinics.
    """
    scans = [Scan(kind, state) for state in states]
    for scan in _load(tx):
        if scan.kind != kind or scan.for_channel:
            scans.append(scan)
        elif remaining := tuple(oid for oid in scan.connected if oid not in clinics):
            scans.append(replace(scan, connected=remaining))
    _save(tx, scans)


def is_pending(tx: Transaction, kinds: Collection[str]) -> bool:
    return any(scan.kind in kinds for scan in _load(tx))


def is_disconnecting(tx: Transaction, kinds: Collection[str]) -> bool:
    return any(scan.kind in kinds and not (scan.connected or scan.for_channel) for scan in _load(tx))


def connecting_kinds(tx: Transaction) -> set[str]:
    """Return the kinds in which records of a connected clinic or a new channel may not be queued yet."""
    return {scan.kind for scan in _load(tx) if scan.connected or scan.for_channel}


def take_batch(tx: Transaction, kinds: Collection[str]) -> set[int]:
    """Advance the scans of these kinds, and return the IDs of the pairs to plan in this transaction.

    Disconnections come first. Connections take turns, so that visits do not wait for all results.
    """
    scans = _load(tx, locks=True)
    ids: set[int] = set()
    for _ in range(MAX_PAGES):
        candidates = [scan for scan in scans if scan.kind in kinds]
        if not candidates or len(ids) >= PAGE_SIZE:
            break
        scan = min(candidates, key=lambda candidate: bool(candidate.connected or candidate.for_channel))
        names_clinics = bool(scan.connected) and OTHERS not in scan.connected
        page, remainder = _page_by_clinic(tx, scan) if names_clinics else _page_by_state(tx, scan)
        ids.update(_affected(tx, scan, page))
        scans.remove(scan)
        if remainder:
            scans.append(remainder)
    _save(tx, scans)
    return ids


def _page_by_state(tx: Transaction, scan: Scan) -> tuple[list[int], Scan | None]:
    ids = pairs.ids_in_states(tx, [scan.kind], [scan.state.value], PAGE_SIZE, after=scan.after)
    return ids, replace(scan, after=ids[-1]) if len(ids) == PAGE_SIZE else None


def _page_by_clinic(tx: Transaction, scan: Scan) -> tuple[list[int], Scan | None]:
    """Read a page of the clinic index. If it ends in another clinic, skip the rest of that clinic.

    A range of OIDs cannot select the departments, because their order depends on the database's collation.
    """
    rows = _index_entries(tx, scan.organization, scan.after)
    prefixes = tuple(f"{oid}." for oid in scan.connected)
    ids = [id_ for oid, id_ in rows if f"{oid}.".startswith(prefixes)]
    if len(rows) < PAGE_SIZE:
        return ids, None
    organization, last_id = rows[-1]
    return ids, replace(scan, organization=organization, after=last_id if last_id in ids else _MAX_ID)


def _index_entries(tx: Transaction, organization: str, after: int) -> list[tuple[str, int]]:
    query = "SELECT organization, pair FROM record_clinic WHERE {} ORDER BY organization, pair LIMIT ?"
    values = (organization, after, PAGE_SIZE)
    if is_shared(tx):  # with an equality, PostgreSQL may walk the primary key instead
        return tx.execute(query.format("(organization, pair) > (?, ?)"), values).fetchall()
    # SQLite does not seek by a row value that includes the primary key.
    rows = tx.execute(query.format("organization = ? AND pair > ?"), values).fetchall()
    return [*rows, *tx.execute(query.format("organization > ?"), (organization, PAGE_SIZE - len(rows)))]


def _affected(tx: Transaction, scan: Scan, ids: list[int]) -> list[int]:
    rows = query_in(tx, "SELECT id, kind, state, g_presence FROM pair WHERE id IN (?…)", (), ids)
    return [
        id_
        for id_, kind, state, copy in rows
        if (kind, state) == (scan.kind, scan.state) and (scan.connected or copy == Presence.NEVER)
    ]


def _load(tx: Transaction, *, locks: bool = False) -> list[Scan]:
    """Return the scans. A writer must either pass `locks` or hold the global lock."""
    query = f"SELECT value FROM setting WHERE name = ? {'/*+ FOR UPDATE */' if locks else ''}"
    row = tx.execute(query, (SETTING,)).fetchone()
    return msgspec.json.decode(row[0], type=list[Scan]) if row else []


def _save(tx: Transaction, scans: list[Scan]) -> None:
    if scans:
        settings.set_setting(tx, SETTING, msgspec.json.encode(scans).decode())
    else:
        settings.delete(tx, SETTING)
