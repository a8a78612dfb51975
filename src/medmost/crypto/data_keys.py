"""The data keys of a database, from which its encryption, index, origin ID and signature keys are derived.

Initially, everything is derived from the master key. A key rotation gives the database its own random root
key. `DataKeys` retains the previous keys that are still needed for decryption or verification.
"""

import hashlib
import secrets
from collections.abc import Iterable

import msgspec

from medmost.crypto.kdf import derive


class RetiredKeys(msgspec.Struct, frozen=True):
    """The two keys of a previous root that are retained for verification only.

    `mark` verifies the origin IDs of pairs up to `last_pair`. `signature` verifies checkpoints up to the time
    `until`.
    """

    mark: bytes
    last_pair: int
    signature: bytes
    until: float


class IndexLayer(msgspec.Struct, frozen=True):
    """The key of an outer index layer, or None before the first rotation, and the suffix of its indexes."""

    key: bytes | None
    suffix: bytes


class DataKeys(msgspec.Struct, frozen=True):
    """The current root key, and the keys retained from previous roots.

    The plaintext of a blind index may no longer be known, so indexes cannot be recomputed during a rotation.
    An index therefore has two layers. The inner layer never changes, and the outer layer is derived from
    `root` and is replaced with it. Before the first rotation, there is only the inner layer, derived from
    `root`.

    Attributes:
        root: The key from which the keys for all new data are derived.
        index_root: The root of the inner-layer keys that are not in `index_keys`.
        index_keys: The inner-layer keys from before the first rotation, by purpose.
        leaving: Previous body keys by key ID, retained until all bodies have been re-encrypted.
        index_suffix: A byte that is appended to each index, so that it differs from an unconverted index.
        previous_layer: The outer layer that is being replaced, retained until the rotation ends.
    """

    root: bytes
    index_root: bytes | None = None
    index_keys: dict[str, bytes] = {}
    leaving: dict[bytes, bytes] = {}
    former: tuple[RetiredKeys, ...] = ()
    index_suffix: bytes = b""
    previous_layer: IndexLayer | None = None

    @property
    def layer(self) -> IndexLayer:
        """The current outer index layer."""
        key = None if self.index_root is None else derive(self.root, "index layer")
        return IndexLayer(key, self.index_suffix)

    @property
    def kid(self) -> bytes:
        """The ID of the root key, which is stored in the header of every encrypted body."""
        return kid_of(self.root)

    def index_key(self, purpose: str) -> bytes:
        """Return the key of the inner index layer for `purpose`."""
        stored = self.index_keys.get(purpose)
        return stored if stored is not None else derive(self.index_root or self.root, f"index {purpose}")


def kid_of(root: bytes) -> bytes:
    return hashlib.sha256(b"kid" + derive(root, "kid")).digest()[:4]


def rotated_keys(keys: DataKeys, purposes: Iterable[str], last_pair: int, now: float) -> DataKeys:
    """Return rotated keys with a new root. `purposes` lists the types of blind index in the database."""
    previous = RetiredKeys(derive(keys.root, "origin"), last_pair, derive(keys.root, "journal"), now)
    is_first = keys.index_root is None
    return DataKeys(
        root=secrets.token_bytes(32),
        index_root=secrets.token_bytes(32) if is_first else keys.index_root,
        index_keys={purpose: keys.index_key(purpose) for purpose in purposes}
        if is_first
        else keys.index_keys,
        leaving={**keys.leaving, keys.kid: derive(keys.root, "body")},
        former=(*keys.former, previous),
        index_suffix=b"\x02" if keys.index_suffix == b"\x01" else b"\x01",
        previous_layer=keys.layer,
    )
