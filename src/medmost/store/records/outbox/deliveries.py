"""The transactional outbox. A delivery records that one side of a pair is out of date.

A delivery has no payload, and there is at most one per pair and side.
"""

from collections.abc import Iterable, Sequence
from typing import Any

import msgspec

from medmost.domain.pair import Pair
from medmost.domain.record import Side
from medmost.domain.states import DeliveryState
from medmost.domain.traffic.priorities import FIRST_HISTORY_RANK, URGENT_RANK, Lane, history_rank
from medmost.domain.traffic.rate_limits import MAX_FAST_RETRIES
from medmost.domain.wait_reasons import (
    CONSENT_WAIT_REASONS,
    DOCUMENT_WAIT_REASONS,
    REQUESTED_WAIT_REASONS,
    TRIAL_WAIT_REASONS,
    WaitReason,
)
from medmost.store.clock import CLOCK_TOLERANCE_SECONDS
from medmost.store.filters import NO_FILTER, RecordFilter
from medmost.store.transaction import MAX_IN_VALUES, Deferred, Rows, Transaction, is_shared, query_in

MAX_WAIT_SECONDS = 7200.0
"""Upper bound for any wait, in seconds. Retry-After is capped at one hour.

A row that appears to wait longer was written before the local clock was set back
(rule: own-clock-prolongs-nothing). This value must exceed every real wait. Otherwise, a row would be woken
immediately each time it is deferred and would send requests to an overloaded system in a loop.
"""
RELAY_SECONDS = 30.0
"""Time after which a published delivery that is still due is published again."""
IS_FAILED = "(state = 'dead' OR keeps_failing = 1)"
"""`Delivery.is_failed` in SQL. Each of the two conditions has an index."""


class Delivery(msgspec.Struct):
    pair: int
    side: str
    kind: str
    rank: int
    state: DeliveryState
    token: int  # fencing token, which changes with each claim (`sync.outbound.claim`)
    attempts: int
    first_at: float
    not_before: float
    lease_until: float | None  # lease expiry if in flight; time the wait was stored if waiting
    reason: str
    correlation: str
    let_through: str = ""  # IDs of the safety stops that this delivery may bypass
    triggers: str = ""  # see `sync.pairs.outbox.delivery_labels`
    clinic: str = ""
    replaces_copy: int = 0  # 1 if Gosuslugi displays an earlier copy of this personal record
    keeps_failing: int = 0  # 1 if it is a failed delivery that is still retried (rule: failing-writes-age)
    digest: str = ""  # a keyed hash of the planned write
    changed_at: float = 0.0  # when that digest last changed

    @property
    def is_failed(self) -> bool:
        """Whether the delivery is listed as failed and has a task."""
        return self.state == DeliveryState.FAILED or bool(self.keeps_failing)


COLUMNS = (
    "pair, side, kind, rank, state, token, attempts, first_at, not_before, lease_until, reason, "
    "correlation, let_through, triggers, clinic, replaces_copy, keeps_failing, digest, changed_at"
)
_ASSIGNMENTS = ", ".join(f"{name} = excluded.{name}" for name in COLUMNS.split(", ")[2:])
_SAVE = (
    f"INSERT INTO delivery ({COLUMNS}) VALUES (?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?) "
    f"ON CONFLICT (pair, side) DO UPDATE SET {_ASSIGNMENTS}, "
    # Only a due row stays marked as published. A claim can postpone a row without saving it as in flight.
    "relayed_until = CASE excluded.state WHEN 'due' THEN delivery.relayed_until END"
)


def _from_row(row: tuple[Any, ...]) -> Delivery:
    delivery = Delivery(*row)
    delivery.state = DeliveryState(delivery.state)
    return delivery


def query_by_pairs(tx: Transaction, pairs: Iterable[int]) -> Deferred[dict[tuple[int, str], Delivery]]:
    """Query the deliveries of the given pairs, keyed by pair ID and side."""
    rows = query_in(tx, f"SELECT {COLUMNS} FROM delivery WHERE pair IN (?…)", (), sorted(set(pairs)))
    return lambda: {(row[0], row[1]): _from_row(row) for row in rows}


def of_pairs(tx: Transaction, pairs: Iterable[int]) -> dict[tuple[int, str], Delivery]:
    return query_by_pairs(tx, pairs)()


def pair_ids(tx: Transaction, side: str, kinds: Sequence[str]) -> list[int]:
    """Return the IDs of the pairs of these kinds that have a delivery to `side`."""
    query = "SELECT pair FROM delivery WHERE side = ? AND kind IN (?…)"
    return [pair for (pair,) in query_in(tx, query, (side,), kinds)]


def queued_before(tx: Transaction, side: str, kind: str, moment: float, limit: int) -> dict[int, float]:
    """Return the creation times of the newest deliveries that were created before `moment`, by pair ID."""
    query = (
        "SELECT pair, first_at FROM delivery WHERE side = ? AND kind = ? AND first_at < ? "
        "ORDER BY first_at DESC LIMIT ?"
    )
    return {row[0]: row[1] for row in tx.execute(query, (side, kind, moment, limit))}


def list_failed(
    tx: Transaction,
    after: int = 0,
    limit: int | None = None,
    kinds: Sequence[str] = (),
    record_filter: RecordFilter = NO_FILTER,
) -> list[Delivery]:
    """Return up to `limit` failed deliveries with pair IDs above `after`, ordered by pair and side.

    An empty `kinds` matches all kinds.
    """
    where, values = _failed_filter(kinds, record_filter)
    query = f"SELECT {COLUMNS} FROM delivery WHERE {where}AND pair > ? ORDER BY pair, side"
    values = [*values, after]
    rows = tx.execute(query, values) if limit is None else tx.execute(f"{query} LIMIT ?", [*values, limit])
    return [_from_row(row) for row in rows]


def count_failed(tx: Transaction, kinds: Sequence[str] = (), record_filter: RecordFilter = NO_FILTER) -> int:
    where, values = _failed_filter(kinds, record_filter)
    return int(tx.execute(f"SELECT COUNT(*) FROM delivery WHERE {where}", values).fetchone()[0])


def _failed_filter(kinds: Sequence[str], record_filter: RecordFilter) -> tuple[str, list[Any]]:
    where, values = record_filter.where("pair", "first_at")
    kind_filter = f"AND kind IN ({','.join('?' * len(kinds))}) " if kinds else ""
    return f"{IS_FAILED} {kind_filter}{where}", [*kinds, *values]


def save(tx: Transaction, rows: Iterable[Delivery]) -> None:
    tx.executemany(
        _SAVE,
        [
            (
                row.pair,
                row.side,
                row.kind,
                row.rank,
                row.state,
                row.token,
                row.attempts,
                row.first_at,
                row.not_before,
                row.lease_until,
                row.reason,
                row.correlation,
                row.let_through,
                row.triggers,
                row.clinic,
                row.replaces_copy,
                row.keeps_failing,
                row.digest,
                row.changed_at,
            )
            for row in rows
        ],
    )


def remove(tx: Transaction, keys: Iterable[tuple[int, str]]) -> None:
    pairs_by_side: dict[str, list[int]] = {}
    for pair, side in keys:
        pairs_by_side.setdefault(side, []).append(pair)
    for side, pair_ids in pairs_by_side.items():
        query_in(tx, "DELETE FROM delivery WHERE side = ? AND pair IN (?…)", (side,), pair_ids)


AWAITS_PAPER = f"reason = '{WaitReason.PAPER_CONSENT}'"
"""The exact predicate of the partial index `delivery_awaits_paper`."""
AWAITS_ACCOUNT = f"reason = '{WaitReason.ACCOUNT}'"
"""The exact predicate of the partial index `delivery_awaits_account`."""
_IS_WAITING = "state IN ('waiting', 'awaiting_answer')"
"""The exact predicate of the partial index `delivery_wait`. SQLite matches it textually."""
_EXPIRED_WAITS = (
    "SELECT rowid AS place FROM delivery WHERE "
    f"({_IS_WAITING} AND not_before <= ?) OR ({_IS_WAITING} AND not_before > ? AND state = 'waiting')"
)
_EXPIRED_LEASES = (
    "SELECT rowid AS place FROM delivery WHERE state = 'in_flight' AND (lease_until <= ? OR lease_until > ?) "
    "ORDER BY side, kind, rank, pair"
)
"""The order makes PostgreSQL use a plain index scan, which marks the entries of completed deliveries as dead.

A bitmap scan would visit every delivery since the last vacuum again for each claim.
"""


def wake(tx: Transaction, now: float, limit: int = 1000) -> Rows:
    """Mark deliveries as due if their wait or their lease has expired.

    This does not block on the result. A lease usually expires because its process exited, so an expired lease
    does not count as a failed attempt.
    """
    query = (
        "UPDATE delivery SET state = 'due', "
        "attempts = CASE state WHEN 'in_flight' THEN attempts - 1 ELSE attempts END "
        "WHERE rowid IN ("
        f"WITH leases AS MATERIALIZED ({_EXPIRED_LEASES} LIMIT ? /*+ FOR UPDATE SKIP LOCKED */), "
        f"waits AS MATERIALIZED ({_EXPIRED_WAITS} LIMIT ? /*+ FOR UPDATE SKIP LOCKED */) "
        "SELECT place FROM leases UNION ALL SELECT place FROM waits LIMIT ?)"
    )
    horizon = now + MAX_WAIT_SECONDS
    return tx.execute(query, (now, horizon, limit, now, horizon, limit, limit))


def clock_set_back(tx: Transaction, seconds: float, now: float, lease: float) -> None:
    """Adjust stored timestamps after the local clock was set back (rule: own-clock-prolongs-nothing).

    Only rows that appear to have been stored after `now` are adjusted. A wait stored after the clock change
    is left alone, because shortening it could repeat a write that a system has already accepted. A wait
    stored more than `seconds` ago is also left alone, so at worst it lasts its full length again. The call is
    idempotent.

    Args:
        seconds: How far the clock was set back.
        lease: The duration of a lease, in seconds.
    """
    threshold = now + CLOCK_TOLERANCE_SECONDS
    # Run this before adjusting `first_at`, which is the time a wait was stored if the row was never claimed.
    tx.execute(
        "UPDATE delivery SET not_before = not_before - ?, lease_until = lease_until - ? "
        "WHERE state IN ('waiting', 'awaiting_answer') AND COALESCE(lease_until, first_at) > ?",
        (seconds, seconds, threshold),
    )
    tx.execute(
        "UPDATE delivery SET lease_until = lease_until - ? WHERE state = 'in_flight' AND lease_until > ?",
        (seconds, threshold + lease),
    )
    tx.execute(
        "UPDATE delivery SET relayed_until = relayed_until - ? WHERE relayed_until > ?",
        (seconds, threshold + RELAY_SECONDS),
    )
    tx.execute("UPDATE delivery SET first_at = first_at - ? WHERE first_at > ?", (seconds, threshold))


def latest(tx: Transaction) -> float:
    """Return the latest time at which an existing delivery was created or deferred, or 0 if there is none.

    The result is a Unix timestamp from the clock as it was set at that time.
    """
    last_created = tx.execute("SELECT MAX(first_at) FROM delivery").fetchone()[0]
    last_wait_query = f"SELECT MAX(lease_until) FROM delivery WHERE {_IS_WAITING}"
    return max(float(last_created or 0.0), float(tx.execute(last_wait_query).fetchone()[0] or 0.0))


def query_first_ranks(
    tx: Transaction, side: str, kinds: Iterable[str], min_rank: int = URGENT_RANK
) -> Deferred[list[tuple[int, str]]]:
    """Query the lowest (rank, kind) from `min_rank` on of each kind's due deliveries to `side`."""
    names = list(kinds)
    subquery = (
        "SELECT rank, kind FROM delivery WHERE side = ? AND state = 'due' AND kind = ? AND rank >= ? "
        "ORDER BY rank LIMIT 1"
    )
    query = " UNION ALL ".join(f"SELECT * FROM ({subquery}) AS k{i}" for i in range(len(names)))
    rows = tx.execute(query, [value for kind in names for value in (side, kind, min_rank)])
    return lambda: sorted((rank, kind) for rank, kind in rows)


def claim(
    tx: Transaction,
    side: str,
    lane: Lane,
    *,
    limit: int,
    until: float,
    stops: Sequence[int] = (),
) -> list[Delivery]:
    """Claim up to `limit` due deliveries to `side` from a lane. See `claim_where`.

    `stops` contains the IDs of the safety stops that apply to the kind. A delivery is claimed only if an
    operator has allowed it to bypass all of them, and it may then be in any lane of the kind.
    """
    values: Sequence[object] = (lane.first_rank, lane.last_rank)
    selection = "owed.state = 'due' AND owed.rank BETWEEN ? AND ? "
    if stops:
        values = [f"% {stop} %" for stop in stops]
        # The concatenation prevents the use of the claim index, which contains all that the stops hold.
        selection = "owed.state || '' = 'due' AND owed.let_through != '' "
        selection += "AND owed.let_through || ' ' LIKE ? " * len(stops)
    condition = f"owed.side = ? AND owed.kind = ? AND {selection}"
    return claim_where(
        tx, f"{condition}ORDER BY owed.rank, owed.pair LIMIT ?", (side, lane.kind, *values, limit), until
    )


# The concatenation prevents the use of the claim index, which contains the whole backlog of a trial.
_REPLACEMENTS = "owed.replaces_copy = 1 AND owed.kind = ? AND owed.state || '' = ?"


def claim_replacements(tx: Transaction, kind: str, *, limit: int, until: float) -> list[Delivery]:
    """Claim up to `limit` due deliveries that concern a copy on display. See `claim_where`."""
    return claim_where(tx, f"{_REPLACEMENTS} ORDER BY owed.pair LIMIT ?", (kind, "due", limit), until)


def count_replacements(tx: Transaction, kind: str, state: str) -> int:
    query = f"SELECT COUNT(*) FROM delivery AS owed WHERE {_REPLACEMENTS}"
    return int(tx.execute(query, (kind, state)).fetchone()[0])


def end_backoff_of_replacements(tx: Transaction, kind: str) -> None:
    """End the long delays of the failing deliveries that concern a copy on display."""
    placeholders = ",".join("?" * len(REQUESTED_WAIT_REASONS))
    tx.execute(
        f"UPDATE delivery AS owed SET state = 'due', attempts = 0 WHERE {_REPLACEMENTS} "
        f"AND owed.attempts > ? AND owed.reason NOT IN ({placeholders})",
        (kind, "waiting", MAX_FAST_RETRIES, *REQUESTED_WAIT_REASONS),
    )


_QUALIFIED_COLUMNS = ", ".join(f"owed.{name}" for name in COLUMNS.split(", "))


def claim_where(tx: Transaction, condition: str, values: Sequence[object], until: float) -> list[Delivery]:
    """Return the deliveries that match `condition`, marked as in flight and leased until `until`.

    The caller must save them. If the database has row locks, each pair is locked together with its delivery,
    and pairs that are already locked are skipped.
    """
    rows = tx.execute(
        f"SELECT {_QUALIFIED_COLUMNS} FROM delivery AS owed /*+ JOIN pair ON pair.id = owed.pair */ "
        f"WHERE {condition} /*+ FOR UPDATE SKIP LOCKED */",
        values,
    )
    claimed = [_from_row(row) for row in rows]
    for row in claimed:
        row.state, row.lease_until, row.attempts = DeliveryState.IN_FLIGHT, until, row.attempts + 1
    return claimed


_COUNT_NOT_DUE = " UNION ALL ".join(
    f"SELECT '{state}' AS state, COUNT(*) AS number FROM delivery WHERE state = '{state}'"
    for state in DeliveryState
    if state != DeliveryState.DUE
)
_COUNT_RETRIED_AS_FAILED = (
    "SELECT state, -1 FROM delivery WHERE keeps_failing = 1 "
    "UNION ALL SELECT 'dead', 1 FROM delivery WHERE keeps_failing = 1"
)


def pending(tx: Transaction) -> dict[str, int]:
    """Return the number of deliveries in each state. Every failed delivery counts as `dead`.

    PostgreSQL maintains the counts. On SQLite, the number of due deliveries is derived from the total,
    because they make up nearly all of a large backlog and counting an entire table is several times faster.
    """
    stored = (
        "SELECT state, number FROM tally_change WHERE what = 'outbox'" if is_shared(tx) else _COUNT_NOT_DUE
    )
    query = (
        f"SELECT state, CAST(SUM(number) AS BIGINT) FROM ({stored} UNION ALL {_COUNT_RETRIED_AS_FAILED}) "
        "AS part GROUP BY state"
    )
    counts = {state.value: 0 for state in DeliveryState} | dict(tx.execute(query).fetchall())
    if not is_shared(tx):
        total = tx.execute("SELECT COUNT(*) FROM delivery").fetchone()[0]
        counts[DeliveryState.DUE] += total - sum(counts.values())
    return counts


def next_wake(tx: Transaction) -> float | None:
    """Return the earliest time at which a wait or a lease expires, or None.

    The waits for a safety stop, a stage, a consent or a document are ignored, because users end them.
    """
    reasons = (WaitReason.STOP, *TRIAL_WAIT_REASONS, *CONSENT_WAIT_REASONS, *DOCUMENT_WAIT_REASONS)
    held = ", ".join(f"'{reason}'" for reason in reasons)
    times = tx.execute(
        "SELECT MIN(lease_until) FROM delivery WHERE state = 'in_flight' "
        f"UNION ALL SELECT MIN(not_before) FROM delivery WHERE {_IS_WAITING} AND reason NOT IN ({held})"
    )
    return min((float(at) for (at,) in times if at is not None), default=None)


def release_in_flight(tx: Transaction) -> int:
    """Release all leases and return their number. Call this at startup if no other process can hold one.

    Unconfirmed requests stay unconfirmed. A process exit is not a failure of the remote system, so it does
    not increase the backoff.
    """
    return tx.execute(
        "UPDATE delivery SET state = 'due', lease_until = NULL, attempts = attempts - 1 "
        "WHERE state = 'in_flight'"
    ).rowcount


def mark_failed(tx: Transaction, pair: int, side: str, reason: str, token: int | None) -> str | None:
    """Make a delivery a failed delivery, and return its kind. Return None if its state has changed meanwhile.

    The delivery must be in flight under `token`, or due if `token` is None.
    """
    condition, values = (
        ("state = 'due'", ()) if token is None else ("state = 'in_flight' AND token = ?", (token,))
    )
    row = tx.execute(
        "UPDATE delivery SET state = 'dead', lease_until = NULL, relayed_until = NULL, reason = ? "
        f"WHERE pair = ? AND side = ? AND {condition} RETURNING kind",
        (reason, pair, side, *values),
    ).fetchone()
    return None if row is None else str(row[0])


def any_in_flight(tx: Transaction, kind: str, side: str) -> bool:
    query = "SELECT 1 FROM delivery WHERE kind = ? AND side = ? AND state = 'in_flight' LIMIT 1"
    return tx.execute(query, (kind, side)).fetchone() is not None


def any_waiting_for(tx: Transaction, prefix: str) -> bool:
    """Return whether any delivery is waiting for a reason that starts with `prefix`."""
    query = "SELECT 1 FROM delivery WHERE state = 'waiting' AND substr(reason, 1, ?) = ? LIMIT 1"
    return tx.execute(query, (len(prefix), prefix)).fetchone() is not None


def any_of_kind_waiting_for(tx: Transaction, side: str, kind: str, reason: str) -> bool:
    query = "SELECT 1 FROM delivery WHERE state = 'waiting' AND side = ? AND kind = ? AND reason = ? LIMIT 1"
    return tx.execute(query, (side, kind, reason)).fetchone() is not None


def any_awaits(tx: Transaction, condition: str) -> bool:
    """Return whether any delivery meets `AWAITS_PAPER` or `AWAITS_ACCOUNT`."""
    query = f"SELECT 1 FROM delivery WHERE {condition} LIMIT 1"
    return tx.execute(query).fetchone() is not None


def count_not_final(tx: Transaction) -> int:
    """Return the number of deliveries that wait for the clinic to finalize their records."""
    query = f"SELECT COUNT(*) FROM delivery WHERE reason = '{WaitReason.FINAL}' AND state || '' = 'waiting'"
    return int(tx.execute(query).fetchone()[0])


def count_waiting_for(tx: Transaction, reason: str) -> int:
    """Return the number of deliveries that are waiting for this reason."""
    query = "SELECT COUNT(*) FROM delivery WHERE state = 'waiting' AND side IN (?, ?) AND reason = ?"
    return int(tx.execute(query, ("gosuslugi", "emias", reason)).fetchone()[0])


def release_waiting(tx: Transaction, side: str, reasons: Sequence[str]) -> list[Rows]:
    """Mark the deliveries to `side` that are waiting for one of `reasons` as due."""
    batches = [reasons[start : start + MAX_IN_VALUES] for start in range(0, len(reasons), MAX_IN_VALUES)]
    query = "UPDATE delivery SET state = 'due' WHERE state = 'waiting' AND side = ? AND reason IN ({})"
    return [tx.execute(query.format(",".join("?" * len(batch))), (side, *batch)) for batch in batches]


def release_for_consent(tx: Transaction, patients: Iterable[bytes]) -> None:
    """Mark the deliveries that wait for a new consent of these patients as due."""
    query = (
        "UPDATE delivery SET state = 'due' WHERE (pair, side) IN (SELECT pair, side FROM delivery "
        "WHERE pair IN (SELECT id FROM pair WHERE patient_index IN (?…)) AND state || '' = 'waiting' "
        f"AND reason IN ('{WaitReason.CONSENT}', '{WaitReason.PAPER_CONSENT}', '{WaitReason.ACCOUNT}') "
        "/*+ FOR UPDATE SKIP LOCKED */) RETURNING pair"
    )
    list(query_in(tx, query, (), sorted(patients)))


def advance_history(tx: Transaction, patients: Sequence[bytes], now: float) -> None:
    """Move the history of these patients ahead of all other history, without changing its order."""
    today = history_rank(now)
    query = (
        "UPDATE delivery SET rank = rank - ? WHERE (pair, side) IN (SELECT pair, side FROM delivery "
        "WHERE rank >= ? AND pair IN (SELECT id FROM pair WHERE patient_index IN (?…)) "
        "/*+ FOR UPDATE SKIP LOCKED */) RETURNING pair"
    )
    list(query_in(tx, query, (today - FIRST_HISTORY_RANK, today), patients))


def pending_versions(tx: Transaction, kind: str, limit: int) -> dict[int, int]:
    """Return the newest pairs with a pending delivery to Gosuslugi, as pair ID -> EMIAS version."""
    query = (
        "SELECT pair.id, pair.e_version FROM delivery JOIN pair ON pair.id = delivery.pair "
        "WHERE delivery.kind = ? AND delivery.side = ? ORDER BY pair.id DESC LIMIT ?"
    )
    return dict(tx.execute(query, (kind, Side.GOSUSLUGI.value, limit)).fetchall())


def of_pairs_read_since(tx: Transaction, kind: str, since: float) -> list[tuple[int, str, int]]:
    """Return the pair, side and rollout bucket of each delivery whose pair was read after `since`."""
    query = (
        "SELECT delivery.pair, delivery.side, pair.bucket FROM delivery JOIN pair ON pair.id = delivery.pair "
        "WHERE delivery.kind = ? AND (pair.g_seen_at > ? OR pair.e_seen_at > ?)"
    )
    return list(tx.execute(query, (kind, since, since)))


def behind_since(delivery: Delivery, pair: Pair) -> float:
    """Return when a delivery's target became outdated. A document's wait restarts `first_at`."""
    return (delivery.side == Side.GOSUSLUGI and pair.delivery.waiting_since) or delivery.first_at


def oldest_at(tx: Transaction) -> float | None:
    """Return the time at which the oldest delivery was queued."""
    at: float | None = tx.execute("SELECT MIN(first_at) FROM delivery").fetchone()[0]
    return at


def count_by_target(tx: Transaction, states: Sequence[str]) -> list[tuple[str, str, int]]:
    """Return the number of deliveries in `states` for each kind and side."""
    placeholders = ",".join("?" * len(states))
    query = f"SELECT kind, side, COUNT(*) FROM delivery WHERE state IN ({placeholders}) GROUP BY kind, side"
    return list(tx.execute(query, states))
