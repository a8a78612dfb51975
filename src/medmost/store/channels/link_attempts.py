"""The limit on failed policy verifications per account, which prevents guessing. All processes share it.

An attempt takes one of the account's numbered slots, so the primary key enforces the limit without a lock.
"""

from typing import Final

from medmost.crypto.cipher import Cipher
from medmost.store.transaction import Transaction

MAX_REJECTIONS: Final = 5
WINDOW_SECONDS: Final = 3600.0
_TAKE_SLOT: Final = (
    "INSERT INTO link_attempt (account_tag, slot, expires_at) VALUES (?, ?, ?) "
    "ON CONFLICT (account_tag, slot) DO UPDATE SET expires_at = excluded.expires_at "
    "WHERE link_attempt.expires_at <= ? RETURNING slot"
)


def count(tx: Transaction, cipher: Cipher, account: str, now: float) -> int | None:
    """Count a verification as rejected before it starts. Return its slot, or None if no attempt is left."""
    tag = _tag(cipher, account)
    for slot in range(MAX_REJECTIONS):
        if tx.execute(_TAKE_SLOT, (tag, slot, now + WINDOW_SECONDS, now)).fetchall():
            return slot
    return None


def refund(tx: Transaction, cipher: Cipher, account: str, slot: int) -> None:
    """Stop counting an attempt that was not rejected."""
    tx.execute("DELETE FROM link_attempt WHERE account_tag = ? AND slot = ?", (_tag(cipher, account), slot))


def _tag(cipher: Cipher, account: str) -> str:
    return cipher.tag("link attempt", account)
