"""Queries for the items of tasks and for their waits. They read only unencrypted columns.

An item is one cause of one record. A wait covers an item only if the item existed when the wait started.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Any, Final, NamedTuple

from medmost.domain.insurance import DIFFERENCES
from medmost.domain.record import Side
from medmost.store.channels.documents import OVERDUE_AFTER_SECONDS
from medmost.store.rows import insert_once
from medmost.store.transaction import Transaction, query_in

ACCEPTED: Final = 1e15
"""The end of the wait of an item that an operator has accepted permanently."""
_NO_PAIR: Final = "CAST(NULL AS BIGINT)"


class _Source(NamedTuple):
    """The rows with one cause, and SQL expressions for the columns that `pair_cause` has."""

    rows: str
    since: str
    detail: str = "''"
    kind: str = "kind"
    pair: str = "pair"


_SOURCES: Final = {
    "conflict": _Source("conflict WHERE state = 'open'", "opened_at", "field"),
    "dead": _Source("delivery WHERE state = 'dead'", "first_at", "side"),
    "link": _Source(
        "link WHERE suspension > '' AND suspension != '' AND suspension != 'unchecked' AND state = 'active'",
        "suspended_at",
        "suspension",
        "'policy'",
        "policy_pair",
    ),
    "report": _Source(
        "citizen_report WHERE state = 'open' AND NOT (topic = 'not_mine' AND EXISTS "
        "(SELECT 1 FROM pair_cause WHERE pair = citizen_report.pair AND cause = 'disputed'))",
        "created_at",
    ),
    "confirmed_error": _Source(
        "citizen_report WHERE state = 'confirmed' AND topic = 'error' AND source_version = "
        "(SELECT e_version FROM pair WHERE id = citizen_report.pair AND state != 'closed')",
        "created_at",
    ),
    "insurance": _Source(
        "policy_check WHERE told_at > 0 AND finding IN ('" + "', '".join(sorted(DIFFERENCES)) + "')",
        "told_at",
        kind="'policy'",
    ),
    "unsigned": _Source("document WHERE state = 'unsigned'", f"made_at + {OVERDUE_AFTER_SECONDS}"),
    # A user may be limited to one clinic's double entry, so these tasks list no records.
    "entry": _Source("comparison WHERE verdict IN ('undecided', 'asked')", "opened_at", pair=_NO_PAIR),
    "brake": _Source("brake WHERE released_at IS NULL", "opened_at", "code", pair=_NO_PAIR),
    "drift": _Source(
        "drift WHERE ended_at IS NULL AND risk = 'breaking'", "found_at", "field", pair=_NO_PAIR
    ),
}
_TABLES: Final = {
    cause: f"(SELECT '{cause}' AS cause, {source.kind} AS kind, {source.detail} AS detail, "
    f"{source.pair} AS pair, 0 AS exposed, {source.since} AS since FROM {source.rows})"
    for cause, source in _SOURCES.items()
}
_CLINIC: Final = "COALESCE((SELECT organization FROM record_clinic WHERE record_clinic.pair = item.pair), '')"
_REF_COLUMNS: Final = {Side.GOSUSLUGI: "g_ref", Side.EMIAS: "e_ref"}


class Problem(NamedTuple):
    """A cause in one data type. See `store.records.causes.PairCause` for the detail."""

    cause: str
    kind: str
    detail: str


class Group(NamedTuple):
    """The items that have one problem at one clinic. `clinic` is empty if their records name none.

    `waiting_until` is the end of the earliest wait. `reserved_by` is a user who has reserved one of the
    records through the API.
    """

    problem: Problem
    clinic: str
    size: int
    exposed: int
    since: float | None
    waiting: int
    waiting_until: float | None
    reserved_by: str | None


class Selection(NamedTuple):
    """The items with some problems, optionally at one clinic, and with a record in the system `side`."""

    problems: Collection[Problem]
    now: float
    clinic: str | None = None
    side: Side | None = None

    def query(self) -> tuple[str, list[Any]]:
        """Return a subquery with the columns of `_items`, and its parameters."""
        by_table: dict[str, list[Problem]] = {}
        for problem in sorted(self.problems):
            by_table.setdefault(_TABLES.get(problem.cause, "pair_cause"), []).append(problem)
        parts = []
        values = list[Any]()
        for table, problems in by_table.items():
            where = " OR ".join(["(item.cause = ? AND item.kind = ? AND item.detail = ?)"] * len(problems))
            part, leading = _items(table, self.now)
            part += f" AND ({where})"
            values += [*leading, *(value for problem in problems for value in problem)]
            if self.clinic:
                part += " AND item.pair IN (SELECT pair FROM record_clinic WHERE organization = ?)"
                values.append(self.clinic)
            elif self.clinic is not None:
                part += f" AND {_CLINIC} = ''"
            if self.side is not None:
                part += f" AND (SELECT {_REF_COLUMNS[self.side]} FROM pair WHERE id = item.pair) IS NOT NULL"
            parts.append(part)
        return f"({' UNION ALL '.join(parts)}) AS item", values


def _items(table: str, now: float) -> tuple[str, list[float]]:
    """Return a query for the items in a table, with the start and end of their waits, and its parameters."""
    query = (
        "SELECT item.cause, item.kind, item.detail, item.pair, item.exposed, item.since, "
        f"task_wait.started, task_wait.until FROM {table} AS item LEFT JOIN task_wait "
        "ON task_wait.pair = COALESCE(item.pair, 0) AND task_wait.cause = item.cause "
        "AND task_wait.kind = item.kind AND task_wait.detail = item.detail "
        "AND task_wait.started >= COALESCE(item.since, 0) AND task_wait.until > ? "
        f"WHERE (task_wait.until IS NULL OR task_wait.until < {ACCEPTED:.0f})"
    )
    if table == _TABLES["unsigned"]:  # its `since` is the time at which a document becomes overdue
        return f"{query} AND item.since <= ?", [now, now]
    return query, [now]


def groups(tx: Transaction, now: float) -> list[Group]:
    """Return all groups of items in one statement."""
    parts = [_items(table, now) for table in ("pair_cause", *_TABLES.values())]
    query = (
        f"SELECT cause, kind, detail, {_CLINIC}, COUNT(*), SUM(exposed), MIN(item.since), COUNT(item.until), "
        f"MIN(item.until), MAX(person) FROM ({' UNION ALL '.join(part for part, _ in parts)}) AS item "
        "LEFT JOIN assignment ON assignment.pair = item.pair AND assignment.until > ? GROUP BY 1, 2, 3, 4"
    )
    rows = tx.execute(query, [*(value for _, values in parts for value in values), now])
    return [Group(Problem(*row[:3]), row[3], row[4], int(row[5]), *row[6:]) for row in rows]


class Item(NamedTuple):
    """`is_linked` is set only for a policy whose holder has an active link."""

    pair: int
    cause: str
    kind: str
    waiting_until: float | None
    patient: bytes | None
    is_linked: bool


def items(tx: Transaction, selection: Selection, *, after: int = 0, limit: int) -> list[Item]:
    """Return the first items whose pair ID is greater than `after`."""
    source, values = selection.query()
    query = (
        "SELECT page.pair, page.cause, page.kind, page.until, patient_index, CASE WHEN page.kind = 'policy' "
        "THEN (SELECT COUNT(*) FROM link WHERE policy_index = patient_index AND link.state || '' = 'active') "
        f"ELSE 0 END FROM (SELECT * FROM {source} WHERE pair > ? ORDER BY pair LIMIT ?) AS page "
        "JOIN pair ON pair.id = page.pair ORDER BY 1, 2"
    )
    return [Item(*row) for row in tx.execute(query, (*values, after, limit))]


def patients(tx: Transaction, selection: Selection) -> list[bytes]:
    """Return the patients of the items in the order in which their records are listed."""
    source, values = selection.query()
    query = f"SELECT patient_index FROM pair WHERE id IN (SELECT pair FROM {source}) ORDER BY id"
    return list(dict.fromkeys(row[0] for row in tx.execute(query, values) if row[0]))


def waiting_citizens(tx: Transaction, selection: Selection, limit: int) -> int:
    """Return the number of citizens among the first `limit` waiting items."""
    source, values = selection.query()
    query = (
        "SELECT COUNT(DISTINCT (SELECT patient_index FROM pair WHERE id = page.pair)) "
        f"FROM (SELECT pair FROM {source} WHERE until IS NOT NULL LIMIT ?) AS page"
    )
    return int(tx.execute(query, (*values, limit)).fetchone()[0])


def counts_by_clinic(tx: Transaction, selection: Selection) -> list[tuple[str, int, int]]:
    """Return each clinic with its numbers of open and waiting items."""
    source, values = selection.query()
    query = f"SELECT {_CLINIC}, COUNT(*) - COUNT(until), COUNT(until) FROM {source} GROUP BY 1 ORDER BY 1"
    return list(tx.execute(query, values))


class ItemRefs(NamedTuple):
    pair: int
    problem: Problem
    variant: str
    refs: dict[Side, str | None]


def refs(tx: Transaction, selection: Selection, *, latest_wait: bool = False) -> list[ItemRefs]:
    """Return the remote IDs of all items, or of those whose wait started last."""
    source, values = selection.query()
    query = (
        "SELECT DISTINCT id, item.cause, item.kind, item.detail, g_ref, e_ref, started, "
        "COALESCE((SELECT variant FROM pair_cause WHERE pair_cause.pair = pair.id), '') "
        f"FROM {source} JOIN pair ON pair.id = item.pair ORDER BY 1, 2, 4"
    )
    rows = tx.execute(query, values).fetchall()
    latest = max((row[6] or 0 for row in rows), default=0)
    return [
        ItemRefs(row[0], Problem(*row[1:4]), row[7], {Side.GOSUSLUGI: row[4], Side.EMIAS: row[5]})
        for row in rows
        if not latest_wait or row[6] == latest
    ]


def start_wait(
    tx: Transaction,
    selection: Selection,
    until: float,
    *,
    author: str,
    reason: str = "",
    only_open: bool = False,
    pairs: Collection[int] | None = None,
) -> int:
    """Make items wait until a time, and return their number. A time in the past ends their wait."""
    source, values = selection.query()
    query = f"SELECT DISTINCT COALESCE(pair, 0), cause, kind, detail FROM {source}"
    rows = tx.execute(f"{query} WHERE until IS NULL" if only_open else query, values).fetchall()
    chosen = sorted(tuple(row) for row in rows if pairs is None or row[0] in pairs)
    tx.executemany(
        "INSERT INTO task_wait (pair, cause, kind, detail, started, until, author, reason) "
        "VALUES (?,?,?,?,?,?,?,?) ON CONFLICT (pair, cause, kind, detail) DO UPDATE SET "
        "started = excluded.started, until = excluded.until, author = excluded.author, "
        "reason = excluded.reason",
        [(*row, selection.now, until, author, reason) for row in chosen],
    )
    tx.execute("DELETE FROM task_wait WHERE until <= ?", (selection.now,))
    return len(chosen)


def accepted(tx: Transaction, after: int, limit: int) -> list[tuple[int, float, str, str]]:
    """Return the pair, time, author and reason of the acceptances whose cause still exists."""
    query = (
        "SELECT task_wait.pair, started, author, reason FROM task_wait JOIN pair_cause "
        "ON pair_cause.pair = task_wait.pair AND pair_cause.cause = task_wait.cause "
        "WHERE until = ? AND task_wait.pair > ? AND started >= COALESCE(since, 0) ORDER BY 1 LIMIT ?"
    )
    return list(tx.execute(query, (ACCEPTED, after, limit)))


def end_acceptance(tx: Transaction, pair: int) -> None:
    tx.execute("DELETE FROM task_wait WHERE pair = ? AND until = ?", (pair, ACCEPTED))


def suspended_links(tx: Transaction, pairs: Sequence[int]) -> list[int]:
    """Return the IDs of the suspended links of these policies."""
    query = f"SELECT id FROM {_SOURCES['link'].rows} AND policy_pair IN (?…)"
    return [row[0] for row in query_in(tx, query, (), pairs)]


def clinics_of(tx: Transaction, pairs: Sequence[int]) -> dict[int, str]:
    return dict(query_in(tx, "SELECT pair, organization FROM record_clinic WHERE pair IN (?…)", (), pairs))


def owners(tx: Transaction) -> dict[str, str]:
    return dict(tx.execute("SELECT id, owner FROM task"))


def set_owner(tx: Transaction, id_: str, owner: str, selection: Selection) -> None:
    """Store the owner of a task, who takes over the records that other users have reserved."""
    insert_once(tx, "task", id=id_, owner="")
    tx.execute("UPDATE task SET owner = ? WHERE id = ?", (owner, id_))
    source, values = selection.query()
    query = f"DELETE FROM assignment WHERE person != ? AND pair IN (SELECT pair FROM {source})"
    tx.execute(query, (owner, *values))


def pairs_query(selections: Iterable[Selection]) -> tuple[str, tuple[Any, ...]]:
    """Return a query for the pair IDs of all these items, and its parameters."""
    queries = [selection.query() for selection in selections]
    return (
        " UNION ALL ".join(f"SELECT pair FROM {source} WHERE pair IS NOT NULL" for source, _ in queries),
        tuple(value for _, values in queries for value in values),
    )
