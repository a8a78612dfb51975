"""The reports and panels that have included each FHIR Observation (see `systems.fhir.membership`)."""

from collections.abc import Collection, Mapping

import orjson

from medmost.store import settings
from medmost.store.transaction import Transaction, query_in

POSITION = "fhir.memberships"
BATCH_SIZE = 200


def add(tx: Transaction, inclusions: Collection[tuple[str, str]]) -> None:
    query = "INSERT INTO membership (member, owner) VALUES (?,?) ON CONFLICT DO NOTHING"
    tx.executemany(query, sorted(inclusions))


def remove_members(tx: Transaction, keys: Collection[str]) -> None:
    query_in(tx, "DELETE FROM membership WHERE member IN (?…)", (), sorted(keys))


def by_members(tx: Transaction, keys: Collection[str]) -> set[tuple[str, str]]:
    rows = query_in(tx, "SELECT member, owner FROM membership WHERE member IN (?…)", (), sorted(keys))
    return {(member, owner) for member, owner in rows}


def by_owners(tx: Transaction, refs: Collection[str]) -> set[tuple[str, str]]:
    rows = query_in(tx, "SELECT member, owner FROM membership WHERE owner IN (?…)", (), sorted(refs))
    return {(member, owner) for member, owner in rows}


def position(tx: Transaction) -> dict[str, str]:
    stored: dict[str, str] = orjson.loads(settings.setting(tx, POSITION) or "{}")
    return stored


def save_position(tx: Transaction, position: Mapping[str, str]) -> None:
    settings.set_setting(tx, POSITION, orjson.dumps(dict(position)).decode())


def schedule_rechecks(tx: Transaction, due_times: Mapping[str, float]) -> None:
    tx.executemany(
        "INSERT INTO recheck (ref, due_at, token) VALUES (?,?,'') "
        "ON CONFLICT (ref) DO UPDATE SET due_at = excluded.due_at, token = ''",
        sorted(due_times.items()),
    )


def due_rechecks(tx: Transaction, due_by: float, token: str) -> list[str]:
    """Return the next records whose recheck is due and is not marked with `token`."""
    query = "SELECT ref FROM recheck WHERE due_at <= ? AND token != ? ORDER BY due_at LIMIT ?"
    return [ref for (ref,) in tx.execute(query, (due_by, token, BATCH_SIZE))]


def mark_rechecks(tx: Transaction, refs: Collection[str], token: str) -> None:
    query_in(tx, "UPDATE recheck SET token = ? WHERE ref IN (?…)", (token,), sorted(refs))


def finish_rechecks(tx: Transaction, due_by: float, token: str) -> None:
    tx.execute("DELETE FROM recheck WHERE due_at <= ? AND token = ?", (due_by, token))
