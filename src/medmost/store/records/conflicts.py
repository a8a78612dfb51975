"""Storage for conflicts: open ones that need manual review, and closed ones retained as history."""

from collections.abc import Iterable, Sequence
from typing import Any, Final

import msgspec
import orjson

from medmost.crypto.cipher import Cipher
from medmost.store.filters import NO_FILTER, RecordFilter
from medmost.store.records import counts
from medmost.store.rows import insert
from medmost.store.transaction import Deferred, Transaction, query_in


class StoredConflict(msgspec.Struct, kw_only=True):
    id: int
    pair: int
    kind: str
    field: str
    state: str
    gosuslugi: Any = None
    emias: Any = None
    g_version: int
    e_version: int
    opened_at: float
    decided_by: str | None = None
    decided_at: float | None = None
    patient: bytes | None = None
    verdict: dict[str, Any] = {}
    """The operator's resolution: the choice (gosuslugi, emias, value, leave), reason and entered value."""


class DetectedConflict(msgspec.Struct):
    """A conflict that the merge detected in a pair, to be opened or left open."""

    pair: int
    kind: str
    field: str
    gosuslugi: Any
    emias: Any
    g_version: int
    e_version: int
    state: str = "open"
    decided_by: str | None = None
    patient: bytes | None = None


def query_open(tx: Transaction, pairs: Iterable[int]) -> Deferred[dict[int, dict[str, tuple[int, int]]]]:
    """Query the versions of open conflicts, keyed by pair ID and then by field."""
    query = "SELECT pair, field, g_version, e_version FROM conflict WHERE state = 'open' AND pair IN (?…)"
    rows = query_in(tx, query, (), sorted(set(pairs)))

    def read() -> dict[int, dict[str, tuple[int, int]]]:
        versions: dict[int, dict[str, tuple[int, int]]] = {}
        for pair, field, g, e in rows:
            versions.setdefault(pair, {})[field] = (g, e)
        return versions

    return read


def record(tx: Transaction, cipher: Cipher, conflicts: Iterable[DetectedConflict], at: float) -> None:
    """Open new conflicts and record those that are already decided.

    A pair has at most one open conflict per field. If the values have changed, the conflict is replaced by
    one with a new ID, so that a resolution of the old values cannot be applied to the new ones.
    """
    for conflict in conflicts:
        if conflict.state == "open" and _refresh_if_unchanged(tx, cipher, conflict):
            continue
        if conflict.state == "open":
            void(tx, [(conflict.pair, conflict.field)], at)
        elif _is_recorded(tx, cipher, conflict):  # the write that replaces the value is being retried
            continue
        plaintext = orjson.dumps([conflict.gosuslugi, conflict.emias])
        body = cipher.encrypt("conflict", f"{conflict.pair}.{conflict.field}", conflict.patient, plaintext)
        decided_at = at if conflict.state != "open" else None
        insert(
            tx,
            "conflict",
            pair=conflict.pair,
            kind=conflict.kind,
            field=conflict.field,
            state=conflict.state,
            body=body,
            g_version=conflict.g_version,
            e_version=conflict.e_version,
            opened_at=at,
            decided_at=decided_at,
            decided_by=conflict.decided_by,
            patient_index=conflict.patient,
        )


def _is_recorded(tx: Transaction, cipher: Cipher, conflict: DetectedConflict) -> bool:
    """Return whether the same decision about the same versions and values is already stored."""
    query = "SELECT id FROM conflict WHERE pair = ? AND field = ? AND g_version = ? AND e_version = ?"
    rows = tx.execute(query, (conflict.pair, conflict.field, conflict.g_version, conflict.e_version))
    return any(
        (stored.state, stored.gosuslugi, stored.emias) == (conflict.state, conflict.gosuslugi, conflict.emias)
        for stored in by_ids(tx, cipher, [row[0] for row in rows])
    )


def _refresh_if_unchanged(tx: Transaction, cipher: Cipher, conflict: DetectedConflict) -> bool:
    """Update the versions of an open conflict with the same values. Return False if there is none."""
    existing = get_open(tx, cipher, conflict.pair, conflict.field)
    if existing is None or [existing.gosuslugi, existing.emias] != [conflict.gosuslugi, conflict.emias]:
        return False
    query = "UPDATE conflict SET g_version = ?, e_version = ? WHERE id = ?"
    tx.execute(query, (conflict.g_version, conflict.e_version, existing.id))
    return True


def void(tx: Transaction, keys: Iterable[tuple[int, str]], at: float) -> None:
    """Close open conflicts that no longer apply because the records have changed."""
    tx.executemany(
        "UPDATE conflict SET state = 'void', decided_at = ? WHERE pair = ? AND field = ? AND state = 'open'",
        [(at, pair, field) for pair, field in keys],
    )


def resolve(
    tx: Transaction, cipher: Cipher, conflict: StoredConflict, *, by: str, at: float, verdict: dict[str, Any]
) -> None:
    """Store an operator's resolution, unless the stored state differs from `conflict.state`.

    The reason may contain personal data, so it is encrypted together with the values.
    """
    plaintext = orjson.dumps([conflict.gosuslugi, conflict.emias, verdict])
    tx.execute(
        "UPDATE conflict SET state = 'resolved', decided_at = ?, decided_by = ?, body = ? "
        "WHERE id = ? AND state = ?",
        (
            at,
            by,
            cipher.encrypt("conflict", f"{conflict.pair}.{conflict.field}", conflict.patient, plaintext),
            conflict.id,
            conflict.state,
        ),
    )


def reopen(tx: Transaction, cipher: Cipher, conflict: StoredConflict) -> None:
    """Reopen a resolved conflict under its original ID."""
    plaintext = orjson.dumps([conflict.gosuslugi, conflict.emias])
    tx.execute(
        "UPDATE conflict SET state = 'open', decided_at = NULL, decided_by = NULL, body = ? WHERE id = ?",
        (
            cipher.encrypt("conflict", f"{conflict.pair}.{conflict.field}", conflict.patient, plaintext),
            conflict.id,
        ),
    )


_COLUMNS = (
    "id, pair, kind, field, state, body, g_version, e_version, opened_at, decided_by, "
    "decided_at, patient_index"
)


def _decrypt_row(row: tuple[Any, ...], cipher: Cipher) -> StoredConflict:
    id_, pair, kind, field, state, body, g_version, e_version, opened_at, by, at, patient = row
    g, e, *verdict = orjson.loads(cipher.decrypt("conflict", f"{pair}.{field}", patient, body))
    return StoredConflict(
        id=id_,
        pair=pair,
        kind=kind,
        field=field,
        state=state,
        gosuslugi=g,
        emias=e,
        g_version=g_version,
        e_version=e_version,
        opened_at=opened_at,
        decided_by=by,
        decided_at=at,
        patient=patient,
        verdict=verdict[0] if verdict else {},
    )


class ConflictFilter(msgspec.Struct, frozen=True, kw_only=True):
    """Filter and sort order for a list of conflicts.

    An empty `kinds` or `field` matches all conflicts. `order` is a key of `ORDERS`.
    """

    state: str
    kinds: Sequence[str] = ()
    field: str = ""
    order: str = "oldest"
    record_filter: RecordFilter = NO_FILTER

    def where(self) -> tuple[str, list[Any]]:
        conditions, values = self.record_filter.where("pair", "opened_at")
        kind_filter = f"AND kind IN ({','.join('?' * len(self.kinds))}) " if self.kinds else ""
        field_filter = "AND field = ? " if self.field else ""
        filter_values = [*self.kinds, *([self.field] if self.field else [])]
        return f"state = ? {kind_filter}{field_filter}{conditions}", [self.state, *filter_values, *values]


ORDERS: Final = {
    "oldest": ("id > ?", "id"),
    "newest": ("id < ?", "id DESC"),
    "field": (
        "(kind, field, id) > (SELECT kind, field, id FROM conflict WHERE id = ?)",
        "kind, field, id",
    ),
}
"""For each sort order, the keyset pagination condition (given a conflict ID) and the ORDER BY clause."""


def page(
    tx: Transaction, cipher: Cipher, choice: ConflictFilter, after: int | None, limit: int
) -> list[StoredConflict]:
    """Return the page of matching conflicts that follows the ID `after`.

    A subquery selects the IDs from the index alone, because the bodies are large.
    """
    where, values = choice.where()
    keyset_condition, order = ORDERS[choice.order]
    if after is not None:
        where = f"{where}AND {keyset_condition} "
        values = [*values, *[after] * keyset_condition.count("?")]
    id_query = f"SELECT id FROM conflict WHERE {where}ORDER BY {order} LIMIT ?"
    query = f"SELECT {_COLUMNS} FROM conflict WHERE id IN ({id_query}) ORDER BY {order}"
    return [_decrypt_row(row, cipher) for row in tx.execute(query, (*values, limit))]


def count_matching(tx: Transaction, choice: ConflictFilter) -> int:
    """Return the number of matching conflicts.

    Rows are counted only for a filter by field, clinic, patient or age. Other totals are precomputed.
    """
    if not choice.field and choice.record_filter.matches_all:
        return count(tx, choice.state, choice.kinds)
    where, values = choice.where()
    return int(tx.execute(f"SELECT COUNT(*) FROM conflict WHERE {where}", values).fetchone()[0])


def fields_of(tx: Transaction, state: str, kinds: Sequence[str]) -> list[tuple[str, str]]:
    """Return the distinct (kind, field) combinations of the conflicts with the given state and kinds."""
    placeholders = ",".join("?" * len(kinds))
    query = f"SELECT DISTINCT kind, field FROM conflict WHERE state = ? AND kind IN ({placeholders})"
    return [(kind, field) for kind, field in tx.execute(query, (state, *kinds))]


def matching_ids(tx: Transaction, choice: ConflictFilter, limit: int) -> dict[int, str]:
    """Return a mapping from the ID of each matching conflict to ``kind.field``, oldest first."""
    where, values = choice.where()
    query = f"SELECT id, kind, field FROM conflict WHERE {where}ORDER BY id LIMIT ?"
    return {id_: f"{kind}.{field}" for id_, kind, field in tx.execute(query, (*values, limit))}


def count(tx: Transaction, state: str, kinds: Sequence[str]) -> int:
    return counts.count(tx, "conflict", [state], kinds)


def by_id(tx: Transaction, cipher: Cipher, id_: int) -> StoredConflict | None:
    row = tx.execute(f"SELECT {_COLUMNS} FROM conflict WHERE id = ?", (id_,)).fetchone()
    return _decrypt_row(row, cipher) if row else None


def by_ids(tx: Transaction, cipher: Cipher, ids: Sequence[int]) -> list[StoredConflict]:
    rows = query_in(tx, f"SELECT {_COLUMNS} FROM conflict WHERE id IN (?…)", (), ids)
    return [_decrypt_row(row, cipher) for row in rows]


def get_open(tx: Transaction, cipher: Cipher, pair: int, field: str) -> StoredConflict | None:
    """Return the open conflict on a field of a pair, or None."""
    query = f"SELECT {_COLUMNS} FROM conflict WHERE pair = ? AND field = ? AND state = 'open'"
    row = tx.execute(query, (pair, field)).fetchone()
    return _decrypt_row(row, cipher) if row else None


def was_resolved(tx: Transaction, pair: int, field: str) -> bool:
    """Return whether an operator has resolved a conflict about this field of the pair."""
    query = (
        "SELECT 1 FROM conflict WHERE state = 'resolved' AND kind = (SELECT kind FROM pair WHERE id = ?) "
        "AND field = ? AND pair = ? LIMIT 1"
    )
    return tx.execute(query, (pair, field, pair)).fetchone() is not None


def decided_count(tx: Transaction) -> int:
    return counts.count(tx, "conflict", ["decided"])


def count_open_before(tx: Transaction, kind: str, at: float) -> int:
    """Return the number of unresolved conflicts of a kind that were opened before `at`."""
    query = "SELECT COUNT(*) FROM conflict WHERE state = 'open' AND kind = ? AND opened_at < ?"
    return int(tx.execute(query, (kind, at)).fetchone()[0])
