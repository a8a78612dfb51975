"""People who get notices, entered at the console; those of the configuration are not here."""

from __future__ import annotations

from medmost.crypto.cipher import Cipher
from medmost.store.rows import put
from medmost.store.transaction import Transaction, alone

FIRST = 1000
"""Numbers below are the places of people in the configuration."""


def save(tx: Transaction, cipher: Cipher, name: str, told: bytes, by: str, at: float) -> int:
    """Adds a person, or changes the one of that name; returns its number in the book of notices."""
    alone(tx)
    known = tx.execute("SELECT number FROM contact WHERE name = ?", (name,)).fetchone()
    last = tx.execute("SELECT MAX(number) FROM contact").fetchone()[0]
    number = known[0] if known else (FIRST if last is None else last + 1)
    body = cipher.seal("contact", name, None, told)
    put(tx, "contact", "name", name=name, number=number, created_at=at, created_by=by, body=body)
    return int(number)


def remove(tx: Transaction, name: str) -> bool:
    """False where there is nobody of that name."""
    return tx.execute("DELETE FROM contact WHERE name = ?", (name,)).rowcount == 1


def listed(tx: Transaction, cipher: Cipher) -> dict[int, bytes]:
    """Number -> what is told of a person, in the order in which they were added."""
    rows = tx.execute("SELECT number, name, body FROM contact ORDER BY number").fetchall()
    return {number: cipher.open("contact", name, None, body) for number, name, body in rows}
