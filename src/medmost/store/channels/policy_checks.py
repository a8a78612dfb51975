"""When ФЕРЗЛ is asked about each link in force, and what its last answer came to.

Of an answer only a date, a code and keyed digests are kept.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

import msgspec

from medmost.domain.insurance import DIFFERENCES
from medmost.store.clock import SAME_TIME
from medmost.store.records.patients import IS_POLICY
from medmost.store.rows import insertion, rows_of
from medmost.store.transaction import Transaction, ask_of

DAY: Final = 86_400.0
"""Seconds between two questions about one person, at least."""


class PolicyCheck(msgspec.Struct, kw_only=True):
    """Members are the columns of the table (`store.people_tables`)."""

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


_NAMES = PolicyCheck.__struct_fields__
_COLUMNS = ", ".join(_NAMES)
_IN_FORCE = "EXISTS (SELECT 1 FROM link WHERE link.id = policy_check.link AND link.state = 'active')"
_SOON = "UPDATE policy_check SET next_at = asked_at + ? WHERE next_at > asked_at + ?"
_DIFFERS = ", ".join(f"'{finding}'" for finding in sorted(DIFFERENCES))


def unplanned(tx: Transaction, limit: int) -> list[tuple[int, float]]:
    """Returns links in force that nobody has planned a question about, each with when it was made."""
    query = (
        "SELECT id, created_at FROM link WHERE state = 'active' AND NOT EXISTS "
        "(SELECT 1 FROM policy_check WHERE policy_check.link = link.id) ORDER BY id LIMIT ?"
    )
    return [(int(id_), float(at)) for id_, at in tx.execute(query, (limit,))]


def plan(tx: Transaction, times: Iterable[tuple[int, float]]) -> None:
    """Plans the first question about each of these links that is still in force."""
    query = (
        "INSERT INTO policy_check (link, next_at) SELECT id, CAST(? AS FLOAT) FROM link "
        "WHERE id = ? AND state = 'active' ON CONFLICT DO NOTHING"
    )
    tx.executemany(query, [(at, link) for link, at in times])


def due(tx: Transaction, now: float) -> PolicyCheck | None:
    """Returns the link in force whose question, or answer, has waited longest."""
    which = f"WHERE next_at <= ? AND {_IN_FORCE} ORDER BY next_at, link LIMIT 1"
    return next(iter(rows_of(tx, PolicyCheck, "policy_check", which, (now,))), None)


def waiting_for(tx: Transaction, request: str) -> PolicyCheck | None:
    """Returns the question of this name, as long as it has no answer and its link is in force."""
    which = f"WHERE request = ? AND {_IN_FORCE}"
    return next(iter(rows_of(tx, PolicyCheck, "policy_check", which, (request,))), None)


def changed(tx: Transaction, limit: int) -> list[int]:
    """Returns links whose policy EMIAS shows in another version than when ФЕРЗЛ was asked."""
    query = (
        "SELECT link FROM policy_check JOIN pair ON pair.id = policy_check.pair "
        "WHERE pair.e_version != policy_check.version ORDER BY link LIMIT ?"
    )
    return [row[0] for row in tx.execute(query, (limit,))]


def of_links(tx: Transaction, links: Iterable[int]) -> list[PolicyCheck]:
    """Returns the checks of these links."""
    query = f"SELECT {_COLUMNS} FROM policy_check WHERE link IN (?…)"  # noqa: S608  # constants
    return _read(ask_of(tx, query, (), sorted(set(links))))


def hurry(tx: Transaction, links: Iterable[int]) -> None:
    """Asks about these links as soon as a day has passed since the last question."""
    tx.executemany(f"{_SOON} AND link = ?", [(DAY, DAY, link) for link in links])


def hurry_doubted(tx: Transaction, fields: Collection[str]) -> None:
    """Does the same for policies with a conflict in one of these fields that is newer than the question."""
    doubted = (
        "SELECT pair FROM conflict WHERE state = 'open' AND kind = 'policy' "  # noqa: S608  # marks
        f"AND field IN ({','.join('?' * len(fields))})"
    )
    newer = "SELECT MAX(opened_at) FROM conflict WHERE conflict.pair = policy_check.pair AND state = 'open'"
    tx.execute(f"{_SOON} AND pair IN ({doubted}) AND asked_at < ({newer})", (DAY, DAY, *fields))


def hurry_patient(tx: Transaction, patient: bytes) -> None:
    """Does the same for the policy of a patient."""
    policy = f"SELECT id FROM pair WHERE patient_index = ? AND {IS_POLICY}"  # noqa: S608  # our own text
    tx.execute(f"{_SOON} AND pair IN ({policy})", (DAY, DAY, patient))


def save(tx: Transaction, checks: Iterable[PolicyCheck]) -> None:
    """Writes whole rows."""
    tx.executemany(
        insertion("policy_check", _NAMES, "link"), [msgspec.structs.astuple(one) for one in checks]
    )


def of_pairs(tx: Transaction, pairs: Iterable[int]) -> dict[int, PolicyCheck]:
    """Returns the last answers about these policies."""
    query = f"SELECT {_COLUMNS} FROM policy_check WHERE answered_at IS NOT NULL AND pair IN (?…)"  # noqa: S608  # constants
    return {one.pair: one for one in _read(ask_of(tx, query, (), sorted(set(pairs)))) if one.pair is not None}


def differing(tx: Transaction, after: int, limit: int) -> list[int]:
    """Returns the next policies behind pair `after` of which a person was told that ФЕРЗЛ says otherwise."""
    query = (
        "SELECT pair FROM policy_check WHERE told_at IS NOT NULL AND pair > ? "  # noqa: S608  # constants
        f"AND finding IN ({_DIFFERS}) ORDER BY pair LIMIT ?"
    )
    return [row[0] for row in tx.execute(query, (after, limit))]


def count_differing(tx: Transaction) -> int:
    """Counts them."""
    query = f"SELECT COUNT(*) FROM policy_check WHERE told_at > 0 AND finding IN ({_DIFFERS})"  # noqa: S608  # constants
    return int(tx.execute(query).fetchone()[0])


def _read(rows: Iterable[tuple[object, ...]]) -> list[PolicyCheck]:
    return [PolicyCheck(**dict(zip(_NAMES, row, strict=True))) for row in rows]  # type: ignore[arg-type]  # as stored


def clock_set_back(tx: Transaction, seconds: float, now: float) -> None:
    """Moves the questions that were planned before our clock was set back by so many seconds
    (rule: own-clock-prolongs-nothing)."""
    latest = now + SAME_TIME
    tx.execute(
        "UPDATE policy_check SET next_at = next_at - ?, asked_at = asked_at - ?, "
        "answered_at = answered_at - ? WHERE asked_at > ? OR answered_at > ?",
        (seconds, seconds, seconds, latest, latest),
    )
