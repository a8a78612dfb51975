"""The rows of `membership` about FHIR Slots and visits (see `systems.fhir.read_log`).

They expire after the Slot has ended, and an erasure deletes those of a patient's visits. Two sorts of rows
name a Slot only by a keyed hash, each with its own key, so that no rows link a visit to its doctor or time:

- A visit's row has the ID of an Appointment that uses the Slot.
- A used Slot's row has its Schedule. It names no visit and does not expire, because it provides the doctor
  and the place of a past visit after the clinic has purged the Slot.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from medmost.crypto.cipher import Cipher
from medmost.domain.horizon import DAY_SECONDS
from medmost.domain.slot_log import expiry, expiry_of_week
from medmost.store.records import memberships, refs
from medmost.store.transaction import Transaction, query_in

BATCH_SIZE: Final = 1000
MAX_BOOKING_SECONDS: Final = 366 * DAY_SECONDS
"""How long the row of a visit is retained if release 0.10.0 has not recorded the time of its Slot."""
_RELEASED_ROWS: Final = (
    "expires_at IS NULL AND (member LIKE 'visit:%' OR member LIKE 'busy:%' OR member LIKE 'week:%' "
    "OR member LIKE 'Schedule/%' OR member LIKE 'Practitioner%/%')"
)
"""The rows in the form of release 0.10.0. This is the condition of the index `membership_released`."""

Row = tuple[str, str]


def visit_key(cipher: Cipher, slot: str) -> str:
    return f"visit:{cipher.tag('visit slot', slot)}"


def visit_keys(cipher: Cipher, slots: Collection[str]) -> list[str]:
    """Return the keys of the visits in these Slots, including those that `purge` has yet to convert."""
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


def purge(tx: Transaction, cipher: Cipher, now: float) -> int:
    """Convert a batch of the rows of release 0.10.0, or else delete expired rows. Return their number."""
    query = f"SELECT member, owner FROM membership WHERE {_RELEASED_ROWS} ORDER BY member LIMIT {BATCH_SIZE}"
    if released := [(member, owner) for member, owner in tx.execute(query)]:
        _convert(tx, cipher, released, now)
        return len(released)
    expired = (
        "SELECT rowid FROM membership WHERE expires_at IS NOT NULL AND expires_at < ? ORDER BY expires_at"
    )
    return tx.execute(
        f"DELETE FROM membership WHERE rowid IN ({expired} LIMIT {BATCH_SIZE})", (now,)
    ).rowcount


def _convert(tx: Transaction, cipher: Cipher, rows: list[Row], now: float) -> None:
    """Give the rows an expiry, and replace the Slots of visits with their hashes."""
    visits = [row for row in rows if row[0].startswith("visit:")]
    used = {
        member.partition(":")[2].partition("|")[0]
        for member, _ in rows
        if member.startswith(("visit:", "busy:"))
    }
    slot_rows = memberships.by_owners(tx, used)
    memberships.add(tx, {(used_key(cipher, slot), member.partition("|")[0]) for member, slot in slot_rows})
    slot_expiries = {
        slot: time for time, slot in sorted((_expiry_of(member), slot) for member, slot in slot_rows)
    }
    converted = {row: _expiry_of(row[0]) for row in set(rows).difference(visits)}
    stored = refs.pair_ids(tx, "visit", "emias", [visit.removeprefix("Appointment/") for _, visit in visits])
    for member, visit in visits:
        if visit.removeprefix("Appointment/") not in stored:  # release 0.10.0 has erased its patient
            continue
        slot = member.removeprefix("visit:")
        converted[visit_key(cipher, slot), visit] = slot_expiries.get(slot, expiry(now + MAX_BOOKING_SECONDS))
    tx.executemany("DELETE FROM membership WHERE member = ? AND owner = ?", visits)
    add(tx, converted)


def _expiry_of(member: str) -> float:
    """Derive an expiry from a key that ends with a week, an hour or a start. A Slot's end is not stored."""
    number = member.rpartition("|")[2].rpartition(":")[2]
    if not number.isdecimal():  # a Slot before 1970
        return expiry(0.0)
    if member.startswith(("week:", "Practitioner")):
        return expiry_of_week(int(number))
    is_start = member.startswith("busy:") or "|at:" in member
    return expiry(int(number) * (1 if is_start else 3600) + DAY_SECONDS)
