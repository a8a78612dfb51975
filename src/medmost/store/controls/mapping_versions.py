"""Mapping versions of each kind: the approved version, the version awaiting approval, and previous ones."""

from typing import Final, Literal

import msgspec

from medmost.store import settings
from medmost.store.rows import put, select_rows
from medmost.store.transaction import Deferred, Transaction

State = Literal["approved", "waiting", "former"]
RECHECK_SUFFIX: Final = " recheck"
"""The suffix of a version hash while a pass runs that changes no key, so that writes need not wait for it."""


class MappingVersion(msgspec.Struct, frozen=True):
    """A version of a kind's mapping.

    `rule` is the normalized mapping (see `mapping.version.meaning`). It contains no record data.
    """

    kind: str
    hash: str
    rule: bytes
    state: State
    seen_at: float
    decided_by: str


def in_state(tx: Transaction, state: State) -> dict[str, MappingVersion]:
    """Return the version of each kind that is in `state`."""
    return {
        version.kind: version
        for version in select_rows(tx, MappingVersion, "mapping_version", "WHERE state = ?", (state,))
    }


def by_hash(tx: Transaction, kind: str, hash_: str) -> MappingVersion | None:
    """Return the version with this hash, regardless of its state, or None if there is none."""
    versions = select_rows(
        tx, MappingVersion, "mapping_version", "WHERE kind = ? AND hash = ?", (kind, hash_)
    )
    return next(iter(versions), None)


def previous_stored_at(tx: Transaction, kind: str, current: str) -> float:
    """Return the Unix time at which the version before `current` was stored, or 0 if there is none."""
    query = "SELECT MAX(seen_at) FROM mapping_version WHERE kind = ? AND hash != ?"
    return float(tx.execute(query, (kind, current)).fetchone()[0] or 0.0)


def save(tx: Transaction, version: MappingVersion) -> None:
    """Store a version, and retire the version that was previously in the same state."""
    tx.execute(
        "UPDATE mapping_version SET state = 'former' WHERE kind = ? AND state = ? AND hash != ?",
        (version.kind, version.state, version.hash),
    )
    put(tx, "mapping_version", "kind, hash", **msgspec.structs.asdict(version))


def retire(tx: Transaction, kind: str, state: State) -> None:
    tx.execute("UPDATE mapping_version SET state = 'former' WHERE kind = ? AND state = ?", (kind, state))


# ---------------------------------------------------------------- remapping progress
def remap_progress(tx: Transaction, kind: str, *, locks: bool = False) -> tuple[str, int | None]:
    """Return the version with which a kind's stored records are being remapped, and the last pair processed.

    The pair ID is None if remapping is complete. If `locks` is true, no other process can continue remapping
    until this transaction ends.
    """
    query = f"SELECT value FROM setting WHERE name = ? {'/*+ FOR UPDATE */' if locks else ''}"
    row = tx.execute(query, (f"mapping_read.{kind}",)).fetchone()
    return ("", None) if row is None else msgspec.json.decode(row[0], type=tuple[str, int | None])


def defer_remapping_kinds(tx: Transaction) -> Deferred[dict[str, bool]]:
    """Submit a query for the kinds whose stored records are being remapped, and whether each is a recheck."""
    query = "SELECT name, value FROM setting WHERE name LIKE 'mapping_read.%' AND value NOT LIKE '%null]'"
    rows = tx.execute(query)
    return lambda: {name.partition(".")[2]: RECHECK_SUFFIX in value for name, value in rows}


def set_remap_progress(tx: Transaction, kind: str, hash_: str, upto: int | None) -> None:
    settings.set_setting(tx, f"mapping_read.{kind}", msgspec.json.encode([hash_, upto]).decode())
