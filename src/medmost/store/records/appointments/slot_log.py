"""The rows of `membership` about FHIR Slots and visits (see `systems.fhir.read_log`).

They expire after the Slot has ended, and an erasure deletes those of a patient's visits. Two sorts of rows
name a Slot only by a keyed hash, each with its own key, so that no rows link a visit to its doctor or time:

- A visit's row has the ID of an Appointment that uses the Slot.
- A used Slot's row has its Schedule. It names no visit and does not expire, because it provides the doctor
  and the place of a past visit after the clinic has purged the Slot.
"""

from collections.abc import Collection, Mapping
from typing import Final

from medmost.crypto.cipher import Cipher
from medmost.store.transaction import Transaction, query_in

BATCH_SIZE: Final = 1000
UNCONVERTED: Final = (
    "expires_at IS NULL AND (member LIKE 'visit:%' OR member LIKE 'busy:%' OR member LIKE 'week:%' "
    "OR member LIKE 'Schedule/%' OR member LIKE 'Practitioner%/%')"
)
"""The rows that `upgrades.slot_rows` has yet to convert: the condition of `membership_released`."""

Row = tuple[str, str]


def visit_key(cipher: Cipher, slot: str) -> str:
    return f"visit:{cipher.tag('visit slot', slot)}"


def visit_keys(cipher: Cipher, slots: Collection[str]) -> list[str]:
    """Return the keys of the visits in these Slots, including those that are `UNCONVERTED`."""
    return [key for slot in slots for key in (visit_key(cipher, slot), f"visit:{slot}")]


def used_key(cipher: Cipher, slot: str) -> str:
    return f"used:{cipher.tag('used slot', slot)}"


def missing(tx: Transaction, rows: Mapping[Row, float]) -> dict[Row, float]:
    """Return those of the rows that are not stored, or that expire too early."""
    query = "SELECT member, owner, expires_at FROM membership WHERE owner IN (?…)"
    found = query_in(tx, query, (), sorted({owner for _, owner in rows}))
    stored = {(member, owner): expires_at or 0.0 for member, owner, expires_at in found}
    return {row: expires_at for row, expires_at in rows.items() if stored.get(row, 0.0) < expires_at}


def add(tx: Transaction, rows: Mapping[Row, float]) -> None:
    query = (
        "INSERT INTO membership (member, owner, expires_at) VALUES (?,?,?) ON CONFLICT (member, owner) "
        "DO UPDATE SET expires_at = excluded.expires_at "
        "WHERE COALESCE(membership.expires_at, 0) < excluded.expires_at"
    )
    tx.executemany(query, [(*row, expires_at) for row, expires_at in sorted(rows.items())])


def delete_visits(tx: Transaction, pairs: list[int]) -> None:
    """Delete the rows of every Appointment that has belonged to these pairs."""
    aliases = query_in(tx, "SELECT side, ref FROM alias WHERE pair IN (?…)", (), pairs)
    visits = sorted(f"Appointment/{ref}" for side, ref in aliases if side == "emias")
    query_in(tx, "DELETE FROM membership WHERE owner IN (?…)", (), visits)


def unconverted(tx: Transaction, limit: int) -> list[Row]:
    query = f"SELECT member, owner FROM membership WHERE {UNCONVERTED} ORDER BY member LIMIT {limit}"
    return [(member, owner) for member, owner in tx.execute(query)]


def purge(tx: Transaction, now: float) -> int:
    """Delete a batch of expired rows, and return their number."""
    if unconverted(tx, 1):  # their conversion reads the rows of expired Slots
        return 0
    expired = (
        "SELECT rowid FROM membership WHERE expires_at IS NOT NULL AND expires_at < ? ORDER BY expires_at"
    )
    return tx.execute(
        f"DELETE FROM membership WHERE rowid IN ({expired} LIMIT {BATCH_SIZE})", (now,)
    ).rowcount
