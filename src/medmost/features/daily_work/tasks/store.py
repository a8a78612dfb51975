"""Queries for the items of tasks and for their waits, owners and notes. They read only unencrypted columns.

An item is one cause of one record. A wait, an owner or a note covers only the items for which it was entered,
and ends for an item when that item's cause ends.
"""

from collections.abc import Collection, Iterable, Sequence
from typing import Any, Final, NamedTuple

from medmost.domain.patients.insurance import DIFFERENCES
from medmost.domain.record import Side
from medmost.domain.wait_reasons import WaitReason
from medmost.features.daily_work.tasks.causes import (
    CAUSES,
    CRITICAL,
    REVIEW,
    REVIEW_SHOWN,
    SEVERITIES,
    UNREPORTED,
)
from medmost.store import settings
from medmost.store.channels.documents import OVERDUE_AFTER_SECONDS
from medmost.store.controls.task_items import ACCEPTED
from medmost.store.controls.task_notes import ItemKey
from medmost.store.controls.trials import PATIENCE_SETTING
from medmost.store.records import audit_findings
from medmost.store.records.outbox.deliveries import AWAITS_ACCOUNT, AWAITS_PAPER, IS_FAILED
from medmost.store.transaction import Transaction, query_in

URGENT: Final = SEVERITIES.index(CRITICAL)
_URGENCY_SPAN: Final = 2**48
"""Greater than any pair ID, so that one number holds a record's urgency and its ID."""
LAST_READ_PATIENCE_SECONDS: Final = 3600
_NO_PAIR: Final = "CAST(NULL AS BIGINT)"


class _Source(NamedTuple):
    """The rows with one cause, and SQL expressions for the columns that `pair_cause` has."""

    rows: str
    since: str
    detail: str = "''"
    kind: str = "kind"
    pair: str = "pair"
    exposed: str = "0"


_HOLDS: Final = "drift WHERE ended_at IS NULL AND risk = 'breaking'"
_PATIENCE: Final = f"(SELECT CAST(value AS FLOAT) FROM setting WHERE name = '{PATIENCE_SETTING}')"
_SOURCES: Final = {
    "conflict": _Source("conflict WHERE state = 'open'", "opened_at", "field"),
    "dead": _Source(f"delivery WHERE {IS_FAILED}", "first_at", "side"),
    "paper_recipients": _Source(f"delivery WHERE {AWAITS_PAPER}", "first_at"),
    "account": _Source(f"delivery WHERE {AWAITS_ACCOUNT}", "first_at"),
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
        # The copy is on display even if the pair is listed for another cause, or its consent has ended.
        exposed="CASE WHEN topic = 'not_mine' AND EXISTS (SELECT 1 FROM pair WHERE id = citizen_report.pair "
        "AND g_presence = 'here') THEN 1 ELSE 0 END",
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
    audit_findings.CAUSE: _Source(audit_findings.TASK_ITEMS, "opened_at", "what", exposed="exposed"),
    "doctor_absent": _Source("upcoming_appointment WHERE absent_since is not null", "absent_since"),
    "defaults": _Source(f"delivery WHERE reason = '{WaitReason.DEFAULTS}'", "first_at"),
    "rules": _Source(f"delivery WHERE reason = '{WaitReason.RULES}'", "first_at"),
    "unsigned": _Source("document WHERE state = 'unsigned'", f"made_at + {OVERDUE_AFTER_SECONDS}"),
    "last_read": _Source(
        "document WHERE state = 'signed' AND EXISTS (SELECT 1 FROM delivery "
        f"WHERE delivery.pair = document.pair AND reason = '{WaitReason.LAST_READ}')",
        f"changed_at + {LAST_READ_PATIENCE_SECONDS}",
    ),
    # A clerk may be limited to one clinic's double entry, so these tasks list no records.
    "entry": _Source(
        "comparison WHERE verdict IN ('undecided', 'asked')",
        f"COALESCE(closed_at + {_PATIENCE}, opened_at)",  # a sample has no `closed_at`, and is due at once
        pair=_NO_PAIR,
    ),
    # A list of its records would show which patients may have had an HIV test.
    REVIEW: _Source("record_review WHERE state = 'open'", "since", "task", pair=_NO_PAIR),
    REVIEW_SHOWN: _Source("record_review WHERE state = 'shown'", "since", "task", pair=_NO_PAIR),
    UNREPORTED: _Source(
        f"setting WHERE name = '{settings.UNREPORTED}' AND value != '0'",
        "CAST(NULL AS FLOAT)",
        kind="'result'",
        pair=_NO_PAIR,
    ),
    "brake": _Source("brake WHERE released_at IS NULL", "opened_at", "code", pair=_NO_PAIR),
    "drift": _Source(f"{_HOLDS} AND hides_labels = 0", "found_at", "field", pair=_NO_PAIR),
    "labels": _Source(f"{_HOLDS} AND hides_labels = 1", "found_at", "field", pair=_NO_PAIR),
}
_TABLES: Final = {
    cause: f"(SELECT '{cause}' AS cause, {source.kind} AS kind, {source.detail} AS detail, "
    f"{source.pair} AS pair, {source.exposed} AS exposed, "
    f"{source.since} AS since FROM {source.rows})"
    for cause, source in _SOURCES.items()
}
_OVERDUE: Final = (_TABLES["unsigned"], _TABLES["last_read"], _TABLES["entry"])
"""The tables whose `since` is the time at which an item becomes overdue."""
_IS_CONFIRMED: Final = (
    "(item.cause != 'orphaned' OR item.kind IN "
    "(SELECT kind FROM cursor WHERE system = 'emias' AND finished_at IS NOT NULL))"
)
"""After a restore, most copies of the lost period lack their sources until the clinic's list is read."""
_CLINIC: Final = "COALESCE((SELECT organization FROM record_clinic WHERE record_clinic.pair = item.pair), '')"
_REF_COLUMNS: Final = {Side.GOSUSLUGI: "g_ref", Side.EMIAS: "e_ref"}
_URGENCY: Final = (
    f"CASE WHEN item.exposed = 1 THEN {URGENT} "
    + " ".join(
        f"WHEN item.cause = '{name}' THEN {SEVERITIES.index(cause.severity)}"
        for name, cause in CAUSES.items()
    )
    + " END"
)
"""The position of an item's severity in `SEVERITIES`."""


def _covers(table: str) -> str:
    """Return the condition on which a row with the key of an item and a start time applies to that item."""
    return (
        f"{table}.pair = COALESCE(item.pair, 0) AND {table}.cause = item.cause AND {table}.kind = item.kind "
        f"AND {table}.detail = item.detail AND {table}.started >= COALESCE(item.since, 0)"
    )


class Problem(NamedTuple):
    """A cause in one data type. See `store.records.indexes.causes.PairCause` for the detail."""

    cause: str
    kind: str
    detail: str


class Group(NamedTuple):
    """The items that have one problem at one clinic. `clinic` is empty if their records name none.

    `waiting_until` is the end of the earliest wait. `reserved_by` is a user who has reserved one of the
    records through the API. `unassigned` counts the open items that have neither an owner nor a reservation.
    """

    problem: Problem
    clinic: str
    size: int
    exposed: int
    since: float | None
    waiting: int
    waiting_until: float | None
    reserved_by: str | None
    owner: str | None
    unassigned: int


class Selection(NamedTuple):
    """The items with some problems, optionally at one clinic, and with a record in the system `side`.

    `pairs` limits them to one page of records, and `only_open` to those that do not wait. `listed_at`
    excludes the items that began later.
    """

    problems: Collection[Problem]
    now: float
    clinic: str | None = None
    side: Side | None = None
    pairs: Sequence[int] | None = None
    only_open: bool = False
    listed_at: float | None = None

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
            if self.pairs is not None:
                part += f" AND item.pair IN ({', '.join(f'{pair:d}' for pair in self.pairs) or 'NULL'})"
            if self.only_open:
                part += " AND task_wait.until IS NULL"
            if self.listed_at is not None:
                part += " AND COALESCE(item.since, 0) <= ?"
                values.append(self.listed_at)
            parts.append(part)
        return f"({' UNION ALL '.join(parts)}) AS item", values


def _items(table: str, now: float) -> tuple[str, list[float]]:
    """Return a query for the items in a table, with the start and end of their waits, and its parameters."""
    query = (
        "SELECT item.cause, item.kind, item.detail, item.pair, item.exposed, item.since, "
        f"task_wait.started, task_wait.until FROM {table} AS item LEFT JOIN task_wait "
        f"ON {_covers('task_wait')} AND task_wait.until > ? "
        f"WHERE (task_wait.until IS NULL OR task_wait.until < {ACCEPTED:.0f})"
    )
    if table in _OVERDUE:
        return f"{query} AND item.since <= ?", [now, now]
    return f"{query} AND {_IS_CONFIRMED}" if table == "pair_cause" else query, [now]


def _all_items(now: float) -> tuple[str, list[Any]]:
    """Return a subquery for the items of all tasks, and its parameters."""
    parts = [_items(table, now) for table in ("pair_cause", *_TABLES.values())]
    query = f"({' UNION ALL '.join(part for part, _ in parts)}) AS item"
    return query, [value for _, values in parts for value in values]


def groups(tx: Transaction, now: float) -> list[Group]:
    """Return all groups of items in one statement."""
    source, values = _all_items(now)
    query = (
        f"SELECT item.cause, item.kind, item.detail, {_CLINIC}, COUNT(*), SUM(exposed), MIN(item.since), "
        "COUNT(item.until), MIN(item.until), MAX(person), MAX(owner), "
        "COUNT(CASE WHEN item.until IS NULL AND person IS NULL AND owner IS NULL THEN 1 END) "
        f"FROM {source} LEFT JOIN task_owner ON {_covers('task_owner')} "
        "LEFT JOIN assignment ON assignment.pair = item.pair AND assignment.until > ? GROUP BY 1, 2, 3, 4"
    )
    rows = tx.execute(query, [*values, now])
    return [Group(Problem(*row[:3]), row[3], row[4], int(row[5]), *row[6:]) for row in rows]


class Item(NamedTuple):
    """`is_linked` is set only for a policy whose holder has an active link."""

    pair: int
    cause: str
    kind: str
    waiting_until: float | None
    patient: bytes | None
    is_linked: bool


def page(
    tx: Transaction, selection: Selection, after: int, limit: int, *, by_urgency: bool
) -> dict[int, int]:
    """Return the position of each record that follows the position `after`, by pair ID and in order.

    A position is the pair ID itself, unless the records are sorted by urgency first.
    """
    source, values = selection.query()
    position = f"MIN({_URGENCY}) * {_URGENCY_SPAN} + pair" if by_urgency else "pair"
    query = (
        f"SELECT pair, place FROM (SELECT pair, {position} AS place FROM {source} GROUP BY pair) AS record "
        "WHERE place > ? ORDER BY place LIMIT ?"
    )
    return dict(tx.execute(query, (*values, after, limit)).fetchall())


def items(tx: Transaction, selection: Selection, *, limit: int) -> list[Item]:
    """Return the first items that have a record."""
    source, values = selection.query()
    query = (
        "SELECT page.pair, page.cause, page.kind, page.until, patient_index, CASE WHEN page.kind = 'policy' "
        "THEN (SELECT COUNT(*) FROM link WHERE policy_index = patient_index AND link.state || '' = 'active') "
        f"ELSE 0 END FROM (SELECT * FROM {source} WHERE pair > 0 ORDER BY pair LIMIT ?) AS page "
        "JOIN pair ON pair.id = page.pair ORDER BY 1, 2"
    )
    return [Item(*row) for row in tx.execute(query, (*values, limit))]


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


def counts_by_clinic(tx: Transaction, selection: Selection) -> list[tuple[str, int, int, int]]:
    """Return each clinic with its numbers of open items, open items of urgent records and waiting items."""
    source, values = selection.query()
    query = (
        f"SELECT {_CLINIC}, COUNT(*) - COUNT(until), "
        f"COUNT(CASE WHEN until IS NULL AND urgency = {URGENT} THEN 1 END), COUNT(until) FROM "
        f"(SELECT pair, until, MIN({_URGENCY}) OVER (PARTITION BY pair, until IS NULL) AS urgency "
        f"FROM {source}) AS item GROUP BY 1 ORDER BY 1"
    )
    return list(tx.execute(query, values))


class ItemRefs(NamedTuple):
    pair: int
    problem: Problem
    variant: str
    refs: dict[Side, str | None]
    urgency: int
    waiting_until: float | None


def refs(tx: Transaction, selection: Selection, *, latest_wait: bool = False) -> list[ItemRefs]:
    """Return the remote IDs of all items, or of those whose wait started last."""
    source, values = selection.query()
    query = (
        "SELECT DISTINCT id, item.cause, item.kind, item.detail, g_ref, e_ref, started, "
        f"COALESCE((SELECT variant FROM pair_cause WHERE pair_cause.pair = pair.id), ''), {_URGENCY}, until "
        f"FROM {source} JOIN pair ON pair.id = item.pair ORDER BY 1, 2, 4"
    )
    rows = tx.execute(query, values).fetchall()
    latest = max((row[6] or 0 for row in rows), default=0)
    return [
        ItemRefs(row[0], Problem(*row[1:4]), row[7], {Side.GOSUSLUGI: row[4], Side.EMIAS: row[5]}, *row[8:])
        for row in rows
        if not latest_wait or row[6] == latest
    ]


def keys(tx: Transaction, selection: Selection) -> dict[ItemKey, int]:
    """Return the urgency of each item, by its key."""
    source, values = selection.query()
    query = (
        f"SELECT COALESCE(pair, 0), cause, kind, detail, MIN({_URGENCY}) FROM {source} "
        "GROUP BY 1, 2, 3, 4 ORDER BY 1, 2, 3, 4"
    )
    return {(row[0], row[1], row[2], row[3]): row[4] for row in tx.execute(query, values)}


def latest_start(tx: Transaction, selection: Selection) -> float:
    source, values = selection.query()
    return float(tx.execute(f"SELECT MAX(since) FROM {source}", values).fetchone()[0] or 0)


def source_versions(tx: Transaction, pairs: Sequence[int]) -> dict[int, int]:
    return dict(query_in(tx, "SELECT id, e_version FROM pair WHERE id IN (?…)", (), pairs))


def is_owned_by(tx: Transaction, selection: Selection, owner: str) -> bool:
    """Return whether all items have this owner, and no other user has reserved one."""
    source, values = selection.query()
    query = (
        f"SELECT 1 FROM {source} LEFT JOIN task_owner ON {_covers('task_owner')} "
        "LEFT JOIN assignment ON assignment.pair = item.pair AND assignment.until > ? "
        "WHERE COALESCE(owner, '') != ? OR person != ? LIMIT 1"
    )
    return tx.execute(query, (*values, selection.now, owner, owner)).fetchone() is None


def waits_until(tx: Transaction, selection: Selection, until: float) -> bool:
    """Return whether the wait of all items ends at this time. 0 means that none of them waits."""
    source, values = selection.query()
    query = f"SELECT 1 FROM {source} WHERE COALESCE(until, 0) != ? LIMIT 1"
    return tx.execute(query, (*values, until)).fetchone() is None


def start_wait(
    tx: Transaction, chosen: Iterable[ItemKey], now: float, until: float, *, author: str, reason: str = ""
) -> None:
    """Make items wait until a time. A time in the past ends their wait."""
    tx.executemany(
        "INSERT INTO task_wait (pair, cause, kind, detail, started, until, author, reason) "
        "VALUES (?,?,?,?,?,?,?,?) ON CONFLICT (pair, cause, kind, detail) DO UPDATE SET "
        "started = excluded.started, until = excluded.until, author = excluded.author, "
        "reason = excluded.reason",
        [(*key, now, until, author, reason) for key in chosen],
    )
    tx.execute("DELETE FROM task_wait WHERE until <= ?", (now,))


def accepted(tx: Transaction, after: int, limit: int) -> list[tuple[int, float, str, str]]:
    """Return the pair, time, author and reason of the acceptances whose cause still exists."""
    query = (
        "SELECT task_wait.pair, started, author, reason FROM task_wait JOIN pair_cause "
        "ON pair_cause.pair = task_wait.pair AND pair_cause.cause = task_wait.cause "
        "WHERE until = ? AND task_wait.pair > ? AND started >= COALESCE(since, 0) ORDER BY 1 LIMIT ?"
    )
    return list(tx.execute(query, (ACCEPTED, after, limit)))


def end_acceptance(tx: Transaction, pair: int) -> bool:
    """End the acceptance of a record. Return False if it has none."""
    return tx.execute("DELETE FROM task_wait WHERE pair = ? AND until = ?", (pair, ACCEPTED)).rowcount > 0


def suspended_links(tx: Transaction, pairs: Sequence[int]) -> list[int]:
    """Return the IDs of the suspended links of these policies."""
    query = f"SELECT id FROM {_SOURCES['link'].rows} AND policy_pair IN (?…)"
    return [row[0] for row in query_in(tx, query, (), pairs)]


def set_owner(tx: Transaction, selection: Selection, owner: str) -> None:
    """Store the owner of items, who takes over the records that other users have reserved.

    An empty name clears the owner. The owners of causes that have ended are deleted as well. Those of
    withheld records remain, because their causes may return when a clinic is connected again.
    """
    chosen = keys(tx, selection)
    owned, owned_values = _owned_items(selection.now)
    query = (
        "SELECT pair, cause, kind, detail FROM task_owner "
        "WHERE COALESCE((SELECT state FROM pair WHERE id = task_owner.pair), '') != 'withheld' EXCEPT "
        f"SELECT COALESCE(item.pair, 0), item.cause, item.kind, item.detail FROM {owned}"
    )
    ended = [tuple(row) for row in tx.execute(query, owned_values)]
    tx.executemany(
        "DELETE FROM task_owner WHERE pair = ? AND cause = ? AND kind = ? AND detail = ?",
        sorted(ended if owner else [*ended, *chosen]),
    )
    tx.executemany(
        "INSERT INTO task_owner (pair, cause, kind, detail, started, owner) VALUES (?,?,?,?,?,?) "
        "ON CONFLICT (pair, cause, kind, detail) DO UPDATE SET started = excluded.started, "
        "owner = excluded.owner",
        [(*key, selection.now, owner) for key in chosen if owner],
    )
    source, values = selection.query()
    query = f"DELETE FROM assignment WHERE person != ? AND pair IN (SELECT pair FROM {source})"
    tx.execute(query, (owner, *values))


def _owned_items(now: float) -> tuple[str, list[Any]]:
    """Return the FROM clause for all items that have an owner, and its parameters."""
    source, values = _all_items(now)
    return f"{source} JOIN task_owner ON {_covers('task_owner')}", values


def owned_pairs_query(owner: str, now: float) -> tuple[str, tuple[Any, ...]]:
    """Return a query for the pairs of an owner, or of any owner if it is empty, and its parameters."""
    owned, values = _owned_items(now)
    query = f"SELECT item.pair FROM {owned} WHERE item.pair IS NOT NULL"
    return (f"{query} AND owner = ?", (*values, owner)) if owner else (query, tuple(values))


def note_ids(tx: Transaction, selection: Selection, limit: int) -> list[int]:
    """Return the latest notes that cover any of these items."""
    source, values = selection.query()
    query = (
        f"SELECT DISTINCT note FROM {source} JOIN task_note_item ON {_covers('task_note_item')} "
        "ORDER BY note DESC LIMIT ?"
    )
    return [row[0] for row in tx.execute(query, (*values, limit))]
