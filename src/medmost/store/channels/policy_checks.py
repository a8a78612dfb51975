"""Database access for the schedule and latest result of the ФЕРЗЛ check for each active link.

Only a timestamp, a finding code and keyed digests are stored from a response.
"""

from collections.abc import Collection, Iterable
from typing import Final

import msgspec

from medmost.domain.patients.insurance import DIFFERENCES
from medmost.store.clock import CLOCK_TOLERANCE_SECONDS
from medmost.store.filters import NO_FILTER, RecordFilter
from medmost.store.records.patients.patients import IS_POLICY
from medmost.store.rows import insert_statement, select_rows
from medmost.store.transaction import Transaction, query_in

DAY: Final = 86_400.0
"""The minimum number of seconds between two queries about the same patient."""


class PolicyCheck(msgspec.Struct, kw_only=True):
    """A row of the `policy_check` table. See `store.schema.user_tables` for the columns."""

    link: int
    next_at: float
    asked_at: float | None = None
    pair: int | None = None
    version: int = -1
    shown: str | None = None
    request: str | None = None
    token: str | None = None
    answered_at: float | None = None
    finding: str = ""
    digest: str | None = None
    since: float | None = None
    told_at: float | None = None


_FIELDS = PolicyCheck.__struct_fields__
_COLUMNS = ", ".join(_FIELDS)
_LINK_IS_ACTIVE = "EXISTS (SELECT 1 FROM link WHERE link.id = policy_check.link AND link.state = 'active')"
_RESCHEDULE = "UPDATE policy_check SET next_at = asked_at + ? WHERE next_at > asked_at + ?"
_DIFFERENCES_SQL = ", ".join(f"'{finding}'" for finding in sorted(DIFFERENCES))


def new_links(tx: Transaction, limit: int) -> list[tuple[int, float]]:
    """Return the active links that follow the last one with a check, as (link ID, creation time).

    Links are created under the exclusive lock, so they are committed in the order of their IDs.
    """
    last = tx.execute("SELECT MAX(link) FROM policy_check").fetchone()[0] or 0
    query = "SELECT id, created_at FROM link WHERE id > ? AND state = 'active' ORDER BY id LIMIT ?"
    return [(int(id_), float(at)) for id_, at in tx.execute(query, (last, limit))]


def links_after(tx: Transaction, after: int, limit: int) -> list[tuple[int, float]]:
    """Return a page of links in any state, as (link ID, creation time)."""
    query = "SELECT id, created_at FROM link WHERE id > ? ORDER BY id LIMIT ?"
    return [(int(id_), float(at)) for id_, at in tx.execute(query, (after, limit))]


def schedule_first_checks(tx: Transaction, times: Iterable[tuple[int, float]]) -> None:
    """Schedule the first check for each of these links that is still active."""
    query = (
        "INSERT INTO policy_check (link, next_at) SELECT id, CAST(? AS FLOAT) FROM link "
        "WHERE id = ? AND state = 'active' ON CONFLICT DO NOTHING"
    )
    tx.executemany(query, [(at, link) for link, at in times])


def due(tx: Transaction, now: float) -> PolicyCheck | None:
    """Return the most overdue check of an active link, or None if no query or poll is due."""
    clause = f"WHERE next_at <= ? AND {_LINK_IS_ACTIVE} ORDER BY next_at, link LIMIT 1"
    return next(iter(select_rows(tx, PolicyCheck, "policy_check", clause, (now,))), None)


def by_request_id(tx: Transaction, request: str) -> PolicyCheck | None:
    """Return the check with this request ID if its response is pending and its link is active."""
    clause = f"WHERE request = ? AND {_LINK_IS_ACTIVE}"
    return next(iter(select_rows(tx, PolicyCheck, "policy_check", clause, (request,))), None)


def of_link_range(tx: Transaction, first: int, last: int) -> list[PolicyCheck]:
    return select_rows(tx, PolicyCheck, "policy_check", "WHERE link BETWEEN ? AND ?", (first, last))


def changed_policies(tx: Transaction, first: int, last: int) -> list[int]:
    """Return the policies of a range of links whose version in EMIAS has changed since the last query."""
    query = (
        "SELECT pair FROM policy_check WHERE link BETWEEN ? AND ? "
        "AND version != (SELECT e_version FROM pair WHERE pair.id = policy_check.pair)"
    )
    return [row[0] for row in tx.execute(query, (first, last))]


def expedite_changed(tx: Transaction, policies: Iterable[tuple[int, int, str]]) -> None:
    """Move checks forward to one day after their last query, if it was about other values.

    Each policy is given as (pair ID, EMIAS version, digest).
    """
    query = f"{_RESCHEDULE} AND pair = ? AND version != ? AND shown != ?"
    tx.executemany(query, [(DAY, DAY, *policy) for policy in policies])


def expedite_conflicted(tx: Transaction, pairs: Iterable[int], fields: Collection[str]) -> None:
    """Move checks forward for these policies if they have an open conflict in `fields`, and a new one."""
    last_conflict = (
        "SELECT MAX(opened_at) FROM conflict WHERE conflict.pair = policy_check.pair AND state = 'open'"
    )
    query = (
        f"{_RESCHEDULE} AND asked_at < ({last_conflict}) "
        f"AND ({last_conflict} AND field IN ({','.join('?' * len(fields))})) IS NOT NULL AND pair IN (?…)"
    )
    query_in(tx, query, (DAY, DAY, *fields), sorted(pairs))


def expedite_patient(tx: Transaction, patient: bytes) -> None:
    """Move the check of a patient's policy forward to one day after its last query."""
    policy = f"SELECT id FROM pair WHERE patient_index = ? AND {IS_POLICY}"
    tx.execute(f"{_RESCHEDULE} AND pair IN ({policy})", (DAY, DAY, patient))


def save(tx: Transaction, checks: Iterable[PolicyCheck]) -> None:
    """Upsert complete rows."""
    tx.executemany(
        insert_statement("policy_check", _FIELDS, "link"),
        [msgspec.structs.astuple(check) for check in checks],
    )


def of_pairs(tx: Transaction, pairs: Iterable[int]) -> dict[int, PolicyCheck]:
    """Return the checks that have a result, by the pair ID of the policy."""
    query = f"SELECT {_COLUMNS} FROM policy_check WHERE answered_at IS NOT NULL AND pair IN (?…)"
    return {
        check.pair: check
        for check in _to_checks(query_in(tx, query, (), sorted(set(pairs))))
        if check.pair is not None
    }


def differing(tx: Transaction, after: int, limit: int, record_filter: RecordFilter = NO_FILTER) -> list[int]:
    """Return the IDs of policy pairs with a reported ФЕРЗЛ discrepancy, starting after `after`."""
    where, values = record_filter.where("policy_check.pair")
    query = (
        "SELECT pair FROM policy_check WHERE told_at IS NOT NULL AND pair > ? "
        f"AND finding IN ({_DIFFERENCES_SQL}) {where} ORDER BY pair LIMIT ?"
    )
    return [row[0] for row in tx.execute(query, (after, *values, limit))]


def _to_checks(rows: Iterable[tuple[object, ...]]) -> list[PolicyCheck]:
    return [PolicyCheck(**dict(zip(_FIELDS, row, strict=True))) for row in rows]  # type: ignore[arg-type]  # the columns have the declared types


def clock_set_back(tx: Transaction, seconds: float, now: float) -> None:
    """Shift the times of checks that ran before the clock was set back by `seconds`.

    See rule: own-clock-prolongs-nothing.
    """
    latest = now + CLOCK_TOLERANCE_SECONDS
    tx.execute(
        "UPDATE policy_check SET next_at = next_at - ?, asked_at = asked_at - ?, "
        "answered_at = answered_at - ? WHERE asked_at > ? OR answered_at > ?",
        (seconds, seconds, seconds, latest, latest),
    )
