"""Convert the rows about Slots and visits that releases up to 0.10.0 stored without an expiry.

The guards are `slot_log.visit_keys` and `slot_log.purge`.
"""

from typing import Final

from medmost.crypto.cipher import Cipher
from medmost.domain.appointments.slot_log import expiry, expiry_of_week
from medmost.domain.horizon import DAY_SECONDS
from medmost.store.records import refs
from medmost.store.records.appointments import slot_log
from medmost.store.records.reads import memberships
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

MAX_BOOKING_SECONDS: Final = 366 * DAY_SECONDS
"""How long the row of a visit is retained if the time of its Slot is not stored."""


def convert(tx: Transaction, context: Context, _after: int) -> int | None:
    if not (rows := slot_log.unconverted(tx, slot_log.BATCH_SIZE)):
        return None
    _convert_rows(tx, context.cipher, rows, context.elapsed_time())
    return 0


def _convert_rows(tx: Transaction, cipher: Cipher, rows: list[slot_log.Row], now: float) -> None:
    """Give the rows an expiry, and replace the Slots of visits with their hashes."""
    visits = [row for row in rows if row[0].startswith("visit:")]
    used = {
        member.partition(":")[2].partition("|")[0]
        for member, _ in rows
        if member.startswith(("visit:", "busy:"))
    }
    slot_rows = memberships.by_owners(tx, used)
    memberships.add(
        tx, {(slot_log.used_key(cipher, slot), member.partition("|")[0]) for member, slot in slot_rows}
    )
    slot_expiries = {
        slot: time for time, slot in sorted((_expiry_of(member), slot) for member, slot in slot_rows)
    }
    converted = {row: _expiry_of(row[0]) for row in set(rows).difference(visits)}
    stored = refs.pair_ids(tx, "visit", "emias", [visit.removeprefix("Appointment/") for _, visit in visits])
    for member, visit in visits:
        if visit.removeprefix("Appointment/") not in stored:  # its patient was erased
            continue
        slot = member.removeprefix("visit:")
        converted[slot_log.visit_key(cipher, slot), visit] = slot_expiries.get(
            slot, expiry(now + MAX_BOOKING_SECONDS)
        )
    tx.executemany("DELETE FROM membership WHERE member = ? AND owner = ?", visits)
    slot_log.add(tx, converted)


def _expiry_of(member: str) -> float:
    """Derive an expiry from a key that ends with a week, an hour or a start. A Slot's end is not stored."""
    number = member.rpartition("|")[2].rpartition(":")[2]
    if not number.isdecimal():  # a Slot before 1970
        return expiry(0.0)
    if member.startswith(("week:", "Practitioner")):
        return expiry_of_week(int(number))
    is_start = member.startswith("busy:") or "|at:" in member
    return expiry(int(number) * (1 if is_start else 3600) + DAY_SECONDS)
