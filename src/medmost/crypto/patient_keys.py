"""Per-patient keys that can be destroyed individually (crypto-shredding).

The keys are the leaves of a tree in which every node has 64 children. The secret of a child is the digest of
its parent's secret and its own character. Initially, the root secret alone yields every key, including the
keys of future patients.

To destroy a key, the secrets on the path to it are discarded and the secrets of their siblings are stored.
All other keys can still be derived, but the destroyed key cannot. Each erased patient adds about 20 KB to the
file. A smaller branching factor would add less, but would make every key derivation slower.
"""

from __future__ import annotations

import secrets
import string
from binascii import b2a_base64
from collections.abc import Iterable
from functools import lru_cache
from hashlib import blake2s
from typing import Final

import msgspec

ALPHABET: Final = string.ascii_uppercase + string.ascii_lowercase + string.digits + "+/"
DEPTH: Final = 8
"""The number of characters in a key path.

Erasing a patient also erases any patient with the same path. For the population of a city, the probability of
this is about one in ten million.
"""
CACHED_DEPTH: Final = 2
"""The depth of the nodes that are cached. Every key path passes through one of them."""
MAX_GENERATION: Final = 255


class PatientKeys(msgspec.Struct, frozen=True, eq=False):
    """A tree of patient keys.

    Attributes:
        name: The ID of the tree.
        branches: The secret of each stored node, keyed by its path from the root. No path is a prefix of
            another.
    """

    name: str
    branches: dict[str, bytes]

    @classmethod
    def fresh(cls) -> PatientKeys:
        return cls(secrets.token_hex(8), {"": secrets.token_bytes(32)})

    @property
    def is_intact(self) -> bool:
        """Whether no key has been destroyed yet."""
        return "" in self.branches

    def key(self, patient: bytes, generation: int) -> bytes | None:
        """Return one generation of a patient's key, or None if it was destroyed."""
        path = key_path_of(patient, generation)
        node = _cached_node(self, path[:CACHED_DEPTH])
        return self._secret_at(path) if node is None else _derive(node, path[CACHED_DEPTH:])

    def is_destroyed(self, path: str) -> bool:
        """Return whether the key at `path` was destroyed."""
        return not any(path[:depth] in self.branches for depth in range(len(path) + 1))

    def _secret_at(self, path: str) -> bytes | None:
        """Return the secret at `path`, or None if it can no longer be derived."""
        for depth in range(len(path) + 1):
            secret = self.branches.get(path[:depth])
            if secret is not None:
                return _derive(secret, path[depth:])
        return None

    def common_key(self, paths: tuple[str, ...]) -> bytes | None:
        """Return a key that is derived from all the keys at `paths`, or None if any of them was destroyed."""
        return _combined_key(self, paths)

    def current_generation(self, patient: bytes) -> int:
        """Return the current key generation. A patient linked again after erasure gets the next one."""
        return next(
            generation
            for generation in range(MAX_GENERATION + 1)
            if self.key(patient, generation) is not None
        )

    def without(self, paths: Iterable[str]) -> PatientKeys:
        """Return a tree without the keys at `paths`, or this tree if all of them were already destroyed."""
        branches = dict(self.branches)
        for path in paths:
            depth = next((depth for depth in range(DEPTH + 1) if path[:depth] in branches), None)
            if depth is None:
                continue
            secret = branches.pop(path[:depth])
            for level in range(depth, DEPTH):
                children = {char: _derive(secret, char) for char in ALPHABET}
                secret = children.pop(path[level])
                branches.update({path[:level] + char: child for char, child in children.items()})
        _cached_node.cache_clear()  # cached secrets could be used to derive a destroyed key
        _combined_key.cache_clear()
        return self if branches == self.branches else PatientKeys(self.name, branches)


@lru_cache(len(ALPHABET) ** CACHED_DEPTH)
def _cached_node(keys: PatientKeys, path: str) -> bytes | None:
    return keys._secret_at(path)  # a cached helper of the class


@lru_cache(64)
def _combined_key(keys: PatientKeys, paths: tuple[str, ...]) -> bytes | None:
    leaves = [keys._secret_at(path) for path in paths]  # a cached helper of the class
    return None if None in leaves else blake2s(b"".join(filter(None, leaves))).digest()


def _derive(secret: bytes, path: str) -> bytes:
    for char in path.encode():
        secret = blake2s(secret + _SINGLE_BYTES[char]).digest()
    return secret


_SINGLE_BYTES: Final = [bytes([number]) for number in range(256)]


def key_path_of(patient: bytes, generation: int) -> str:
    """Return the path to one generation of a patient's key.

    `patient` is a digest, so the paths are evenly distributed.
    """
    return b2a_base64(patient[:5] + bytes([(patient[5] + generation) % 256]), newline=False).decode()
