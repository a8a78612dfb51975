"""The findings of audits that have not been repaired (see `features.reconciliation.audit.open_findings`).

A finding describes the versions of its records that were stored when it was confirmed. Its `basis` names
them. It is *current* until the engine receives or writes another version, which probably ends it, and is then
checked again. The engine therefore never writes to this table. An audit lists at most 10,000 findings.
"""

from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from medmost.domain.reasons import Reason
from medmost.store.transaction import Transaction, query_in

CAUSE: Final = "finding"
"""The cause of the tasks. Its detail is the type of the finding."""
_PAIR_BASIS: Final = (
    "pair.state || ' ' || g_presence || g_version || ' ' || COALESCE(g_ref, '') || ' ' || "
    "e_presence || e_version || ' ' || COALESCE(e_ref, '')"
)
_BASIS: Final = (
    f"COALESCE((SELECT {_PAIR_BASIS} FROM pair WHERE pair.id = audit_finding.pair), "
    "(SELECT COALESCE(alias.pair, 0) || ' ' || COALESCE(gone_version, 0) FROM alias "
    "WHERE alias.kind = audit_finding.kind AND alias.side = audit_finding.side "
    "AND alias.ref = audit_finding.ref), 'unknown')"
)
_IS_CURRENT: Final = f"basis = {_BASIS}"
OPENED: Final = f"audit_finding WHERE opened_at IS NOT NULL AND {_IS_CURRENT}"
"""The findings that polling will not end."""
TASK_ITEMS: Final = (
    f"{OPENED} AND NOT EXISTS (SELECT 1 FROM pair_cause WHERE pair_cause.pair = audit_finding.pair "
    f"AND (pair_cause.exposed = 1 OR cause IN ('{Reason.WENT_BACK}', '{Reason.WRITE_NOT_SHOWN}')))"
)
"""The same, without the differences that already have a task."""
MISSING_COPIES: Final = ("missing_at_gosuslugi", "document_lost")
WITHOUT_CURRENT_COPY: Final = (
    f"audit_finding WHERE {_IS_CURRENT} AND (exposed = 1 OR what IN {MISSING_COPIES})"
)
"""The findings because of which the citizen does not see the current version of a record."""


class StoredFinding(NamedTuple):
    """A finding. It contains references and a masked key, but no values.

    Attributes:
        side: The system of `ref`, which identifies a record without a pair.
        body: The finding as JSON, with a keyed hash of its records' values.
        plan: The planned repair, or an empty string until it is known.
        exposed: 1 if Gosuslugi displays a wrong or outdated personal record.
        basis: Empty if the records have changed since the finding was confirmed.
        due_at: When it is checked again, if polling may still end it.
        opened_at: When it got its task.
    """

    id: str
    kind: str
    what: str
    pair: int | None
    side: str
    ref: str
    body: str
    plan: str
    exposed: int
    basis: str
    found_at: float
    due_at: float | None
    opened_at: float | None


_COLUMNS: Final = ", ".join(StoredFinding._fields)


def save(tx: Transaction, rows: Sequence[StoredFinding], *, keeps_basis: bool = False) -> None:
    """Insert or replace findings. Those without a pair get their basis here, unless `keeps_basis` is set."""
    updates = ", ".join(f"{name} = excluded.{name}" for name in StoredFinding._fields[1:])
    tx.executemany(
        f"INSERT INTO audit_finding ({_COLUMNS}) VALUES ({','.join('?' * len(StoredFinding._fields))}) "
        f"ON CONFLICT (id) DO UPDATE SET {updates}",
        sorted(rows),
    )
    unpaired = [row.id for row in rows if row.pair is None and not keeps_basis]
    query_in(tx, f"UPDATE audit_finding SET basis = {_BASIS} WHERE id IN (?…)", (), unpaired)


def delete(tx: Transaction, ids: Collection[str]) -> None:
    query_in(tx, "DELETE FROM audit_finding WHERE id IN (?…)", (), sorted(ids))


def bases(tx: Transaction, pairs: Collection[int], unchanged_since: float | None = None) -> dict[int, str]:
    """Return the basis of each pair, optionally without the pairs that were saved after a time."""
    query = f"SELECT id, {_PAIR_BASIS}, row_version FROM pair WHERE id IN (?…)"
    return {
        id_: basis
        for id_, basis, saved_us in query_in(tx, query, (), sorted(pairs))
        if unchanged_since is None or saved_us < unchanged_since * 1e6
    }


def of_kind(tx: Transaction, kind: str) -> list[StoredFinding]:
    """Return all findings of a kind, whether or not they are current."""
    query = f"SELECT {_COLUMNS} FROM audit_finding WHERE kind = ?"
    return [StoredFinding(*row) for row in tx.execute(query, (kind,))]


def by_ids(tx: Transaction, ids: Collection[str], *, only_current: bool = True) -> list[StoredFinding]:
    query = f"SELECT {_COLUMNS} FROM audit_finding WHERE {_IS_CURRENT if only_current else 'TRUE'} "
    return [StoredFinding(*row) for row in query_in(tx, f"{query} AND id IN (?…)", (), sorted(ids))]


def of_pairs(tx: Transaction, pairs: Sequence[int]) -> dict[int, list[StoredFinding]]:
    """Return the current findings by pair ID. A wrong copy comes first."""
    query = f"SELECT {_COLUMNS} FROM audit_finding WHERE {_IS_CURRENT} AND pair IN (?…)"
    rows = [StoredFinding(*row) for row in query_in(tx, query, (), pairs)]
    found: dict[int, list[StoredFinding]] = {}
    for row in sorted(rows, key=lambda row: (not row.exposed, row.id)):
        found.setdefault(row.pair or 0, []).append(row)
    return found


def with_tasks(tx: Transaction, kind: str, what: str, clinic: str, limit: int) -> list[StoredFinding]:
    """Return the first findings that have a task, and those that need a person last. "" matches any value."""
    filters = {
        "AND kind = ?": kind,
        "AND what = ?": what,
        "AND pair IN (SELECT pair FROM record_clinic WHERE organization = ?)": clinic,
    }
    chosen = {condition: value for condition, value in filters.items() if value}
    query = (
        f"SELECT {_COLUMNS} FROM {TASK_ITEMS} {' '.join(chosen)} "
        "ORDER BY plan = '' OR substr(plan, 1, 6) = 'person', COALESCE(pair, 0), id LIMIT ?"
    )
    return [StoredFinding(*row) for row in tx.execute(query, (*chosen.values(), limit))]


def due(tx: Transaction, now: float, limit: int) -> list[StoredFinding]:
    """Return the findings that must be checked again. Those whose records have changed come first."""
    query = (
        f"SELECT {_COLUMNS} FROM audit_finding WHERE plan = '' OR due_at <= ? OR NOT {_IS_CURRENT} "
        f"ORDER BY {_IS_CURRENT}, exposed DESC, id LIMIT ?"
    )
    return [StoredFinding(*row) for row in tx.execute(query, (now, limit))]


def count_opened(tx: Transaction) -> dict[str, tuple[int, int]]:
    """Return the number of each kind's opened findings, and of their pairs whose state is still `level`."""
    query = (
        "SELECT kind, COUNT(*), COUNT(DISTINCT CASE WHEN substr(basis, 1, 6) = 'level ' THEN pair END) "
        f"FROM {OPENED} GROUP BY kind"
    )
    return {kind: (findings, pairs) for kind, findings, pairs in tx.execute(query)}
