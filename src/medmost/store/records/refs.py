"""Map current and previous remote record IDs (refs) to pairs, and store tombstones of unknown records."""

from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import NamedTuple

import orjson

from medmost.domain.record import ListedVersions, StoredVersion
from medmost.store.transaction import (
    Deferred,
    Transaction,
    creates_by_key,
    is_shared,
    lock_exclusive,
    query_in,
)

RefLocation = tuple[int | None, int | None]
"""The ID of a record's pair, and the version of its tombstone if the record is unknown."""
RefRow = tuple[str, str, str, int | None, int | None, int | None]
_COLUMNS = "kind, side, ref, pair, gone_version, gone_modified"
_FIRST_REFS = "FROM alias WHERE kind = ? AND side = ? ORDER BY ref LIMIT ?"


def query_locations(
    tx: Transaction, kind: str, side: str, refs: Sequence[str]
) -> Deferred[dict[str, RefLocation]]:
    """Query the pair ID and tombstone version of each ref."""
    query = "SELECT ref, pair, gone_version FROM alias WHERE kind = ? AND side = ? AND ref IN (?…)"
    rows = query_in(tx, query, (kind, side), refs)
    return lambda: {ref: (pair, gone_version) for ref, pair, gone_version in rows}


def find(tx: Transaction, kind: str, side: str, refs: Sequence[str]) -> dict[str, RefLocation]:
    return query_locations(tx, kind, side, refs)()


def pair_ids(tx: Transaction, kind: str, side: str, refs: Sequence[str]) -> dict[str, int]:
    """Return the pair ID of each ref.

    The final ref of a closed pair is omitted, because the remote system may use that ID again.
    """
    is_closed = f"pair.state = 'closed' AND pair.{side[0]}_ref = alias.ref"
    query = (
        "SELECT alias.ref, pair.id FROM alias JOIN pair ON pair.id = alias.pair "
        f"WHERE alias.kind = ? AND alias.side = ? AND NOT ({is_closed}) AND alias.ref IN (?…)"
    )
    return dict(query_in(tx, query, (kind, side), refs))


def pair_id_for(tx: Transaction, kind: str, side: str, ref: str) -> int | None:
    return pair_ids(tx, kind, side, [ref]).get(ref)


def count_up_to(tx: Transaction, kind: str, side: str, limit: int) -> int:
    """Return the number of a side's current and previous refs, or `limit` if there are more."""
    query = f"SELECT COUNT(*) FROM (SELECT ref {_FIRST_REFS}) AS known"
    return int(tx.execute(query, (kind, side, limit)).fetchone()[0])


def first_states(tx: Transaction, kind: str, side: str, limit: int) -> list[str | None]:
    """Return the pair state for each of a side's first refs, or None if it is not a pair's current ref."""
    state = f"SELECT state FROM pair WHERE id = known.pair AND {side[0]}_ref = known.ref"
    query = f"SELECT ({state}) FROM (SELECT ref, pair {_FIRST_REFS}) AS known"
    return [row[0] for row in tx.execute(query, (kind, side, limit))]


class RefState(NamedTuple):
    """The stored state of a record, looked up by its ref."""

    location: RefLocation
    synced_version: int | None
    """The record's version if it exists and its pair is in sync. Ingesting that version changes nothing."""
    tracked: bool
    """Whether a pair has ingested every version that the system has reported.

    This is False if the record was never read or if its pair is quarantined or closed.
    """


def ref_states(tx: Transaction, kind: str, side: str, refs: Sequence[str]) -> dict[str, RefState]:
    """Return the stored state of each ref. Unknown refs are omitted."""
    at = side[0]
    missed = (
        f"pair.{at}_ref = alias.ref AND (pair.state IN ('closed', 'quarantined') OR pair.{at}_version < 0)"
    )
    query = (
        "SELECT alias.ref, alias.pair, alias.gone_version, CASE WHEN pair.state = 'level' "
        f"AND pair.{at}_ref = alias.ref AND pair.{at}_presence = 'here' THEN pair.{at}_version END, "
        f"CASE WHEN pair.id IS NOT NULL AND NOT ({missed}) THEN 1 ELSE 0 END "
        "FROM alias LEFT JOIN pair ON pair.id = alias.pair "
        "WHERE alias.kind = ? AND alias.side = ? AND alias.ref IN (?…)"
    )
    return {
        ref: RefState((pair, gone_version), in_sync, tracked=bool(followed))
        for ref, pair, gone_version, in_sync, followed in query_in(tx, query, (kind, side), refs)
    }


def stored_versions(tx: Transaction, kind: str, side: str, refs: Sequence[str]) -> dict[str, StoredVersion]:
    """Return the version of each ref that is the latest record of a pair, even of a closed one."""
    at = side[0]
    query = (
        f"SELECT alias.ref, pair.{at}_version, pair.{at}_modified, pair.{at}_presence "
        f"FROM alias JOIN pair ON pair.id = alias.pair WHERE pair.{at}_ref = alias.ref "
        "AND alias.kind = ? AND alias.side = ? AND alias.ref IN (?…)"
    )
    return {
        ref: StoredVersion(version, modified_ms, exists=presence == "here")
        for ref, version, modified_ms, presence in query_in(tx, query, (kind, side), refs)
    }


def unchanged_refs(
    tx: Transaction, kind: str, side: str, versions: Mapping[str, int], *, unlinked: bool = False
) -> set[str]:
    """Return the refs of existing records that are stored at the given version and whose pairs are in sync.

    If `unlinked` is true, also include records that must not be read because consent is missing. If
    `versions` is a `ListedVersions`, the modification times must match too (rule: restored-system).
    """
    at = side[0]
    times = versions.modified_ms if isinstance(versions, ListedVersions) else {}
    # A shared database has no covering index for this, because building it would block running writers.
    if is_shared(tx):
        states = "'level', 'no_consent'" if unlinked else "'level'"
        query = (
            f"SELECT alias.ref, pair.{at}_version, pair.{at}_modified "
            "FROM alias JOIN pair ON pair.id = alias.pair "
            f"WHERE pair.state IN ({states}) AND pair.{at}_ref = alias.ref AND pair.{at}_presence = 'here' "
            "AND alias.kind = ? AND alias.side = ? AND alias.ref IN (?…)"
        )
        rows = query_in(tx, query, (kind, side), list(versions))
        return {
            ref for ref, version, time in rows if version == versions[ref] and times.get(ref) in (None, time)
        }
    state_filter = "" if unlinked else "AND state = 'level' "
    # The state list repeats the predicate of SQLite's partial index, which allows an index-only scan. The few
    # unmatched refs are returned in a single row, because the driver yields to other threads before each row.
    query = (
        "SELECT json_group_array(shown.key) FROM json_each(?) AS shown WHERE NOT EXISTS (SELECT 1 FROM pair "
        f"WHERE kind = ? AND state IN ('level', 'no_consent') {state_filter}"
        f"AND {at}_ref = shown.key AND {at}_presence = 'here' "
        f"AND shown.value IN ({at}_version || '', {at}_version || ' ' || {at}_modified))"
    )
    listed = {
        ref: str(version) if times.get(ref) is None else f"{version} {times[ref]}"
        for ref, version in versions.items()
    }
    unmatched = tx.execute(query, (orjson.dumps(listed).decode(), kind)).fetchone()[0]
    return versions.keys() - set(orjson.loads(unmatched))


def backfill_modified(tx: Transaction, pair: int, side: str, modified_ms: int | None) -> None:
    """Store the modification time in a row that was saved by a release without this column."""
    column = f"{side[0]}_modified"
    query = f"UPDATE pair SET {column} = ? WHERE id = ? AND {column} IS NULL"
    tx.execute(query, (modified_ms, pair))


def tombstone_time(tx: Transaction, kind: str, side: str, ref: str) -> int | None:
    """Return the modification time of a ref's tombstone in milliseconds, if it is stored."""
    query = "SELECT gone_modified FROM alias WHERE kind = ? AND side = ? AND ref = ?"
    row = tx.execute(query, (kind, side, ref)).fetchone()
    return row[0] if row else None


def save(
    tx: Transaction,
    rows: Sequence[tuple[str, str, str, int | None, int | None]],
    *,
    new: bool = False,
    tombstone_times: Mapping[tuple[str, str, str], int | None] = MappingProxyType({}),
) -> None:
    """Insert or update (kind, side, ref, pair, gone_version) rows.

    If the refs are expected to be `new`, other writers are not blocked. If one of them exists after all, the
    backend restarts the unit of work with the exclusive lock.
    """
    insert = f"INSERT INTO alias ({_COLUMNS}) VALUES (?,?,?,?,?,?)"
    values = [(*row, tombstone_times.get(row[:3])) for row in rows]
    if new and creates_by_key(tx):
        tx.executemany(insert, sorted(values))  # a fixed order prevents deadlocks
    elif rows:
        lock_exclusive(tx)
        tx.executemany(
            f"{insert} ON CONFLICT (kind, side, ref) DO UPDATE SET pair = excluded.pair, "
            "gone_version = excluded.gone_version, gone_modified = excluded.gone_modified",
            values,
        )


def delete_batch(tx: Transaction, kind: str, side: str, limit: int) -> int:
    """Delete refs of one kind and side, so that new records can reuse the IDs. Return their number."""
    lock_exclusive(tx)
    query = "SELECT ref FROM alias WHERE kind = ? AND side = ? ORDER BY ref LIMIT ?"
    refs = [ref for (ref,) in tx.execute(query, (kind, side, limit))]
    query_in(tx, "DELETE FROM alias WHERE kind = ? AND side = ? AND ref IN (?…)", (kind, side), refs)
    return len(refs)


def add_previous_keys(tx: Transaction, rows: Sequence[tuple[str, bytes, int]]) -> None:
    if rows:
        lock_exclusive(tx)
    tx.executemany(
        "INSERT INTO former_key (kind, key_index, pair) VALUES (?,?,?) "
        "ON CONFLICT (kind, key_index) DO UPDATE SET pair = excluded.pair",
        rows,
    )


def query_previous_keys(tx: Transaction, kind: str, keys: Sequence[bytes]) -> Deferred[dict[bytes, int]]:
    """Query the pairs that previously had these natural keys or are waiting for them."""
    rows = query_in(
        tx, "SELECT key_index, pair FROM former_key WHERE kind = ? AND key_index IN (?…)", (kind,), keys
    )
    return lambda: dict(rows)


def by_previous_keys(tx: Transaction, kind: str, keys: Sequence[bytes]) -> dict[bytes, int]:
    return query_previous_keys(tx, kind, keys)()


def of_pair(tx: Transaction, pair: int, side: str) -> list[str]:
    """Return the current and the previous refs of a pair on one side."""
    query = "SELECT ref FROM alias WHERE pair = ? AND side = ? ORDER BY ref"
    return [ref for (ref,) in tx.execute(query, (pair, side))]


def rows_of_pairs(tx: Transaction, pairs: Sequence[int]) -> list[RefRow]:
    """Return the current and the previous refs of these pairs, in the form that `restore` takes."""
    return list(query_in(tx, f"SELECT {_COLUMNS} FROM alias WHERE pair IN (?…)", (), pairs))


def restore(tx: Transaction, rows: Sequence[RefRow]) -> None:
    save(tx, [row[:5] for row in rows], tombstone_times={row[:3]: row[5] for row in rows})
