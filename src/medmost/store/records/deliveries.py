"""Delivery rows: "side S is behind for pair P". No payload, at most one per pair and side."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

import msgspec

from medmost.domain.states import DeliveryState
from medmost.store.clock import SAME_TIME
from medmost.store.filters import EVERYTHING, Narrowing
from medmost.store.transaction import PART, Asked, Rows, Transaction, ask_of

LONGEST_WAIT = 7200.0
"""Seconds; no wait of ours is as long (a Retry-After is cut at an hour). A row that seems to wait longer was
written before our clock was set back (rule: own-clock-prolongs-nothing). It must stay above every wait: a row
that is woken at once, and told to wait again, would ask a struggling system without end."""
RELAY_SECONDS = 30.0
"""What is still due after so long in the broker is published again."""


class Delivery(msgspec.Struct):
    pair: int
    side: str
    kind: str
    rank: int
    state: DeliveryState
    token: int  # whose answer counts: another one with each claim (`sync.records.claim`)
    attempts: int
    first_at: float
    not_before: float
    lease_until: float | None  # in flight: when the lease ends; waiting: when the wait was stored
    reason: str
    correlation: str
    let_through: str = ""  # which safety stops let it pass (`store.held_changes`)


COLUMNS = (
    "pair, side, kind, rank, state, token, attempts, first_at, not_before, lease_until, reason, "
    "correlation, let_through"
)
_CHANGES = ", ".join(f"{name} = excluded.{name}" for name in COLUMNS.split(", ")[2:])
_SAVE = (
    f"INSERT INTO delivery ({COLUMNS}) VALUES (?,?,?,?,?,?,?,?,?,?,?,?,?) "  # noqa: S608  # constants
    f"ON CONFLICT (pair, side) DO UPDATE SET {_CHANGES}, "
    # who claims a row takes it out of the broker
    "relayed_until = CASE excluded.state WHEN 'in_flight' THEN NULL ELSE delivery.relayed_until END"
)


def _delivery(row: tuple[Any, ...]) -> Delivery:
    one = Delivery(*row)
    one.state = DeliveryState(one.state)
    return one


def ask(tx: Transaction, pairs: Iterable[int]) -> Asked[dict[tuple[int, str], Delivery]]:
    """What both sides of these pairs are behind for."""
    rows = ask_of(tx, f"SELECT {COLUMNS} FROM delivery WHERE pair IN (?…)", (), sorted(set(pairs)))  # noqa: S608  # constants
    return lambda: {(row[0], row[1]): _delivery(row) for row in rows}


def of_pairs(tx: Transaction, pairs: Iterable[int]) -> dict[tuple[int, str], Delivery]:
    return ask(tx, pairs)()


def given_up(
    tx: Transaction,
    after: int = 0,
    limit: int | None = None,
    kinds: Sequence[str] = (),
    narrowing: Narrowing = EVERYTHING,
) -> list[Delivery]:
    """Returns the dead deliveries of pairs behind `after`, by pair and side; `limit`: so many at most.

    `kinds`: only of these; nothing: of all.
    """
    where, values = _chosen(kinds, narrowing)
    query = f"SELECT {COLUMNS} FROM delivery WHERE {where}AND pair > ? ORDER BY pair, side"  # noqa: S608  # marks and constants
    values = [*values, after]
    found = tx.execute(query, values) if limit is None else tx.execute(f"{query} LIMIT ?", [*values, limit])
    return [_delivery(row) for row in found]


def count_given_up(tx: Transaction, kinds: Sequence[str] = (), narrowing: Narrowing = EVERYTHING) -> int:
    where, values = _chosen(kinds, narrowing)
    return int(tx.execute(f"SELECT COUNT(*) FROM delivery WHERE {where}", values).fetchone()[0])  # noqa: S608  # the same


def _chosen(kinds: Sequence[str], narrowing: Narrowing) -> tuple[str, list[Any]]:
    where, values = narrowing.where("pair", "first_at")
    of_kinds = f"AND kind IN ({','.join('?' * len(kinds))}) " if kinds else ""
    return f"state = 'dead' {of_kinds}{where}", [*kinds, *values]


def save(tx: Transaction, rows: Iterable[Delivery]) -> None:
    tx.executemany(
        _SAVE,
        [
            (
                row.pair, row.side, row.kind, row.rank, row.state, row.token, row.attempts, row.first_at,
                row.not_before, row.lease_until, row.reason, row.correlation, row.let_through,
            )
            for row in rows
        ],
    )  # fmt: skip


def remove(tx: Transaction, keys: Iterable[tuple[int, str]]) -> None:
    pairs: dict[str, list[int]] = {}
    for pair, side in keys:
        pairs.setdefault(side, []).append(pair)
    for side, many in pairs.items():
        ask_of(tx, "DELETE FROM delivery WHERE side = ? AND pair IN (?…)", (side,), many)


_WAITS = "state IN ('waiting', 'awaiting_answer')"
"""The condition of the index `delivery_wait`, word for word: SQLite recognises it by its text."""
_AWAKE = (
    f"({_WAITS} AND not_before <= ?) OR ({_WAITS} AND not_before > ? AND state = 'waiting') OR "
    "(state = 'in_flight' AND (lease_until <= ? OR lease_until > ?))"
)


def wake(tx: Transaction, now: float, limit: int = 1000) -> Rows:
    """Rows whose wait is over, and rows in flight whose lease has run out, are due again.

    Nobody waits for it. A lease mostly runs out because its process has ended: that counts as no failed try.
    """
    query = (
        "UPDATE delivery SET state = 'due', "  # noqa: S608  # constants
        "attempts = CASE state WHEN 'in_flight' THEN attempts - 1 ELSE attempts END "
        "WHERE rowid IN (WITH chosen AS MATERIALIZED ("
        f"SELECT rowid AS place FROM delivery WHERE {_AWAKE} LIMIT ? /*+ FOR UPDATE SKIP LOCKED */"
        ") SELECT place FROM chosen)"
    )
    far = now + LONGEST_WAIT
    return tx.execute(query, (now, far, now, far, limit))


def clock_set_back(tx: Transaction, seconds: float, now: float, lease: float) -> None:
    """Moves the times that were stored before our clock was set back by so many seconds
    (rule: own-clock-prolongs-nothing).

    They seem to have been stored later than `now`. A wait that was stored since stays as it is: were it
    shorter, a change that a system has accepted would be written again. One stored longer ago than `seconds`
    stays, too: at most it lasts its whole length once more. A second call moves nothing again.

    `lease`: seconds for which a row is claimed.
    """
    latest = now + SAME_TIME
    # before `first_at` is moved: it stands for when a wait was stored that was never claimed
    tx.execute(
        "UPDATE delivery SET not_before = not_before - ?, lease_until = lease_until - ? "
        "WHERE state IN ('waiting', 'awaiting_answer') AND COALESCE(lease_until, first_at) > ?",
        (seconds, seconds, latest),
    )
    tx.execute(
        "UPDATE delivery SET lease_until = lease_until - ? WHERE state = 'in_flight' AND lease_until > ?",
        (seconds, latest + lease),
    )
    tx.execute(
        "UPDATE delivery SET relayed_until = relayed_until - ? WHERE relayed_until > ?",
        (seconds, latest + RELAY_SECONDS),
    )
    tx.execute("UPDATE delivery SET first_at = first_at - ? WHERE first_at > ?", (seconds, latest))


def latest(tx: Transaction) -> float:
    """Returns when a side fell behind, or a wait was stored, for the last time of those that still stand.

    UTC seconds by the clock of then; 0 where nothing stands.
    """
    behind = tx.execute("SELECT MAX(first_at) FROM delivery").fetchone()[0]
    waits = f"SELECT MAX(lease_until) FROM delivery WHERE {_WAITS}"  # noqa: S608  # constants
    return max(float(behind or 0.0), float(tx.execute(waits).fetchone()[0] or 0.0))


def ask_first(tx: Transaction, side: str, kinds: Iterable[str]) -> Asked[list[tuple[int, str]]]:
    """Rank and kind of what a side is to get, parents first; of each kind the first rank alone."""
    names = list(kinds)
    one = (
        "SELECT rank, kind FROM delivery WHERE side = ? AND state = 'due' AND kind = ? ORDER BY rank LIMIT 1"
    )
    query = " UNION ALL ".join(f"SELECT * FROM ({one}) AS k{number}" for number in range(len(names)))  # noqa: S608  # constants
    rows = tx.execute(query, [value for kind in names for value in (side, kind)])
    return lambda: sorted((rank, kind) for rank, kind in rows)


def claim(
    tx: Transaction,
    side: str,
    first: tuple[int, str],
    *,
    limit: int,
    until: float,
    stops: Sequence[int] = (),
) -> list[Delivery]:
    """Claims due rows of one side, of one rank and kind, as `claim_where` does: at most `limit`.

    `stops`: the safety stops that hold the kind. Only rows are taken that people let past all of them.
    """
    passes = "AND owed.let_through != '' " if stops else ""
    passes += "AND owed.let_through || ' ' LIKE ? " * len(stops)
    chosen = f"owed.state = 'due' AND owed.side = ? AND owed.rank = ? AND owed.kind = ? {passes}"
    values = (side, *first, *(f"% {stop} %" for stop in stops), limit)
    return claim_where(tx, f"{chosen}ORDER BY owed.pair LIMIT ?", values, until)


_OWED = ", ".join(f"owed.{name}" for name in COLUMNS.split(", "))


def claim_where(tx: Transaction, condition: str, values: Sequence[object], until: float) -> list[Delivery]:
    """Returns the rows that fulfil a condition as in flight `until` then. The caller has to save them.

    With row locks: pair and delivery are locked together, and pairs that are locked are passed by.
    """
    rows = tx.execute(
        f"SELECT {_OWED} FROM delivery AS owed /*+ JOIN pair ON pair.id = owed.pair */ "  # noqa: S608  # constants
        f"WHERE {condition} /*+ FOR UPDATE SKIP LOCKED */",
        values,
    )
    claimed = [_delivery(row) for row in rows]
    for row in claimed:
        row.state, row.lease_until, row.attempts = DeliveryState.IN_FLIGHT, until, row.attempts + 1
    return claimed


_NOT_DUE = " UNION ALL ".join(
    f"SELECT '{state}', COUNT(*) FROM delivery WHERE state = '{state}'"  # noqa: S608  # constants
    for state in DeliveryState
    if state != DeliveryState.DUE
)


def pending(tx: Transaction) -> dict[str, int]:
    """Returns how many deliveries stand how.

    Those that are due, nearly all of a long backlog, are not looked at: SQLite counts a whole table several
    times as fast as the rows of one state.
    """
    counts = dict(tx.execute(_NOT_DUE).fetchall())
    every = tx.execute("SELECT COUNT(*) FROM delivery").fetchone()[0]
    return {DeliveryState.DUE.value: every - sum(counts.values()), **counts}


def next_wake(tx: Transaction) -> float | None:
    """When the earliest waiting row is due or a lease runs out."""
    times = tx.execute(
        "SELECT MIN(lease_until) FROM delivery WHERE state = 'in_flight' "  # noqa: S608  # constants
        f"UNION ALL SELECT MIN(not_before) FROM delivery WHERE {_WAITS}"
    )
    return min((float(at) for (at,) in times if at is not None), default=None)


def release_in_flight(tx: Transaction) -> int:
    """At the start of the only process: whoever held these leases is gone.

    Unanswered requests stay unanswered. That a process has ended is no failure of the system: it makes no
    later wait longer.
    """
    return tx.execute(
        "UPDATE delivery SET state = 'due', lease_until = NULL, attempts = attempts - 1 "
        "WHERE state = 'in_flight'"
    ).rowcount


def any_in_flight(tx: Transaction, kind: str, side: str) -> bool:
    query = "SELECT 1 FROM delivery WHERE kind = ? AND side = ? AND state = 'in_flight' LIMIT 1"
    return tx.execute(query, (kind, side)).fetchone() is not None


def any_waiting_for(tx: Transaction, what: str) -> bool:
    """Does any row wait for a reason that begins so?"""
    query = "SELECT 1 FROM delivery WHERE state = 'waiting' AND substr(reason, 1, ?) = ? LIMIT 1"
    return tx.execute(query, (len(what), what)).fetchone() is not None


def release_waiting(tx: Transaction, side: str, reasons: Sequence[str]) -> list[Rows]:
    """What a side's rows waited for, for one of these reasons, is here: they are due now."""
    parts = [reasons[start : start + PART] for start in range(0, len(reasons), PART)]
    query = "UPDATE delivery SET state = 'due' WHERE state = 'waiting' AND side = ? AND reason IN ({})"
    return [tx.execute(query.format(",".join("?" * len(part))), (side, *part)) for part in parts]
