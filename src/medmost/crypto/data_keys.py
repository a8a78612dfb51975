"""The keys of a state's data: what its bodies, blind indexes, marks and signatures are made with,
and what came before.

A state begins with everything derived from the key outside of it. When its key is changed, it gets a random
root of its own, and what still has to be opened or checked with the former keys is kept in `DataKeys`.
"""

from __future__ import annotations

import hashlib
import secrets
from collections.abc import Iterable

import msgspec

from medmost.crypto.kdf import derive


class FormerKeys(msgspec.Struct, frozen=True):
    """The two keys that check what a former root has made; they make nothing new.

    A mark counts for pairs up to `last_pair`, a signature for checkpoints up to `until`.
    """

    mark: bytes
    last_pair: int
    signature: bytes
    until: float


class DataKeys(msgspec.Struct, frozen=True):
    """`root`: of all that is made now.

    The value of a blind index may be known to nobody any more, so an index cannot be made anew from it. It
    has two layers therefore: an inner one that stays for ever, made with `index_keys` (by purpose) or
    `index_root`, and an outer one of the root that is exchanged. A state whose key was never changed has the
    inner layer only, of `root`.

    `leaving`: keys of bodies, by the name of their root, until all of those are sealed anew.
    """

    root: bytes
    index_root: bytes | None = None
    index_keys: dict[str, bytes] = {}
    leaving: dict[bytes, bytes] = {}
    former: tuple[FormerKeys, ...] = ()

    @property
    def kid(self) -> bytes:
        """The public name of the root: it stands in front of every body."""
        return kid_of(self.root)

    def index_key(self, purpose: str) -> bytes:
        """Returns the key of the inner layer."""
        known = self.index_keys.get(purpose)
        return known if known is not None else derive(self.index_root or self.root, f"index {purpose}")


def kid_of(root: bytes) -> bytes:
    return hashlib.sha256(b"kid" + derive(root, "kid")).digest()[:4]


def next_keys(keys: DataKeys, purposes: Iterable[str], last_pair: int, now: float) -> DataKeys:
    """Returns keys with a new root. `purposes`: those of the indexes that the state holds."""
    former = FormerKeys(derive(keys.root, "origin"), last_pair, derive(keys.root, "journal"), now)
    first = keys.index_root is None
    return DataKeys(
        root=secrets.token_bytes(32),
        index_root=secrets.token_bytes(32) if first else keys.index_root,
        index_keys={purpose: keys.index_key(purpose) for purpose in purposes} if first else keys.index_keys,
        leaving={**keys.leaving, keys.kid: derive(keys.root, "body")},
        former=(*keys.former, former),
    )
