"""Which pair a system's own id belongs to, now and formerly; and tombstones of records we never met."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

import orjson

from medmost.store.transaction import Asked, Shared, Transaction, alone, ask_of

Place = tuple[int | None, int | None]
"""The pair that a record belongs to, and the version of the tombstone of an unknown one."""


def ask(tx: Transaction, kind: str, side: str, refs: Sequence[str]) -> Asked[dict[str, Place]]:
    """Where records of these refs belong, by ref."""
    query = "SELECT ref, pair, gone_version FROM alias WHERE kind = ? AND side = ? AND ref IN (?…)"
    rows = ask_of(tx, query, (kind, side), refs)
    return lambda: {ref: (pair, gone) for ref, pair, gone in rows}


def find(tx: Transaction, kind: str, side: str, refs: Sequence[str]) -> dict[str, Place]:
    return ask(tx, kind, side, refs)()


def holders(tx: Transaction, kind: str, side: str, refs: Sequence[str]) -> dict[str, int]:
    """The pairs that these records belong to.

    What ended with its pair belongs to nobody: its id may come up again.
    """
    ended = f"pair.state = 'closed' AND pair.{side[0]}_ref = alias.ref"
    query = (
        "SELECT alias.ref, pair.id FROM alias JOIN pair ON pair.id = alias.pair "  # noqa: S608  # one of two columns
        f"WHERE alias.kind = ? AND alias.side = ? AND NOT ({ended}) AND alias.ref IN (?…)"
    )
    return dict(ask_of(tx, query, (kind, side), refs))


def holder(tx: Transaction, kind: str, side: str, ref: str) -> int | None:
    return holders(tx, kind, side, [ref]).get(ref)


class Known(NamedTuple):
    """What the state knows of a record by its ref."""

    place: Place
    level: int | None
    """Its version, where it lives and its pair is level: seen again as it is, it brings nothing."""
    followed: bool
    """Whether a pair has taken in each version that the system has shown.

    It has not where the record was never read or its pair is quarantined, nor after its pair has ended.
    """


def known(tx: Transaction, kind: str, side: str, refs: Sequence[str]) -> dict[str, Known]:
    """By ref; nothing of records that were never met."""
    at = side[0]
    missed = (
        f"pair.{at}_ref = alias.ref AND (pair.state IN ('closed', 'quarantined') OR pair.{at}_version < 0)"
    )
    query = (
        "SELECT alias.ref, alias.pair, alias.gone_version, CASE WHEN pair.state = 'level' "  # noqa: S608  # one of two columns
        f"AND pair.{at}_ref = alias.ref AND pair.{at}_presence = 'here' THEN pair.{at}_version END, "
        f"CASE WHEN pair.id IS NOT NULL AND NOT ({missed}) THEN 1 ELSE 0 END "
        "FROM alias LEFT JOIN pair ON pair.id = alias.pair "
        "WHERE alias.kind = ? AND alias.side = ? AND alias.ref IN (?…)"
    )
    return {
        ref: Known((pair, gone), level, followed=bool(followed))
        for ref, pair, gone, level, followed in ask_of(tx, query, (kind, side), refs)
    }


def held(
    tx: Transaction, kind: str, side: str, versions: Mapping[str, int], *, unlinked: bool = False
) -> set[str]:
    """Returns the refs of live records that the state holds in the version given, and whose pairs are level.

    `unlinked`: also those that nobody may read for want of a consent.
    """
    at = side[0]
    if isinstance(tx, Shared):  # no such index there: while it is made, the processes at work could not write
        states = "'level', 'no_consent'" if unlinked else "'level'"
        query = (
            f"SELECT alias.ref, pair.{at}_version FROM alias JOIN pair ON pair.id = alias.pair "  # noqa: S608  # one of two columns
            f"WHERE pair.state IN ({states}) AND pair.{at}_ref = alias.ref AND pair.{at}_presence = 'here' "
            "AND alias.kind = ? AND alias.side = ? AND alias.ref IN (?…)"
        )
        rows = ask_of(tx, query, (kind, side), list(versions))
        return {ref for ref, version in rows if version == versions[ref]}
    level = "" if unlinked else "AND state = 'level' "
    # The states stand here as in the condition of the index of a file, which then answers alone. It tells the
    # others, which are few, in one row: before each row of an answer other threads get their turn.
    query = (
        "SELECT json_group_array(shown.key) FROM json_each(?) AS shown WHERE NOT EXISTS (SELECT 1 FROM pair "  # noqa: S608  # one of two columns
        f"WHERE kind = ? AND state IN ('level', 'no_consent') {level}"
        f"AND {at}_ref = shown.key AND {at}_version = shown.value AND {at}_presence = 'here')"
    )
    others = tx.execute(query, (orjson.dumps(versions).decode(), kind)).fetchone()[0]
    return versions.keys() - set(orjson.loads(others))


def save(tx: Transaction, rows: Sequence[tuple[str, str, str, int | None, int | None]]) -> None:
    """Rows of (kind, side, ref, pair, gone_version)."""
    if rows:
        alone(tx)
    tx.executemany(
        "INSERT INTO alias (kind, side, ref, pair, gone_version) VALUES (?,?,?,?,?) ON CONFLICT "
        "(kind, side, ref) "
        "DO UPDATE SET pair = excluded.pair, gone_version = excluded.gone_version",
        rows,
    )


def forget_side(tx: Transaction, kind: str, side: str) -> None:
    """Forgets every record that this side has shown of a kind; a new one may have the same id."""
    alone(tx)
    tx.execute("DELETE FROM alias WHERE kind = ? AND side = ?", (kind, side))


def add_former_keys(tx: Transaction, rows: Sequence[tuple[str, bytes, int]]) -> None:
    if rows:
        alone(tx)
    tx.executemany(
        "INSERT INTO former_key (kind, key_index, pair) VALUES (?,?,?) "
        "ON CONFLICT (kind, key_index) DO UPDATE SET pair = excluded.pair",
        rows,
    )


def ask_former(tx: Transaction, kind: str, keys: Sequence[bytes]) -> Asked[dict[bytes, int]]:
    """Pairs that showed these keys once, or wait for them."""
    rows = ask_of(
        tx, "SELECT key_index, pair FROM former_key WHERE kind = ? AND key_index IN (?…)", (kind,), keys
    )
    return lambda: dict(rows)


def former(tx: Transaction, kind: str, keys: Sequence[bytes]) -> dict[bytes, int]:
    return ask_former(tx, kind, keys)()
