"""Per-patient keys that can be destroyed individually (crypto-shredding).

The keys are the leaves of a tree in which every node has 64 children. The secret of a child is the digest of
its parent's secret and its own character. Initially, the root secret alone yields every key, including the
keys of future patients.

To destroy a key, the secrets on the path to it are discarded and the secrets of their siblings are stored.
All other keys can still be derived, but the destroyed key cannot. Each erased patient adds about 12 KB to the
file. A smaller branching factor would add less, but would make every key derivation slower.
"""

from binascii import b2a_base64
from collections.abc import Callable
from contextlib import AbstractContextManager
from hashlib import blake2s
from typing import Final

from medmost.crypto.key_tree import KeyTree, child_secret, derive

CACHED_DEPTH: Final = 2
"""The depth of the nodes that are cached. There are 4,096 of them, so the cache never exceeds 10 MB."""
MAX_GENERATION: Final = 255
MAX_COMMON_KEYS: Final = 64

OpenTree = Callable[[], AbstractContextManager[KeyTree]]


class PatientKeys:
    """A cached view of a key tree. An erasure replaces the view, because its caches can derive the key.

    Attributes:
        name: The ID of the tree.
        destroyed: Paths that count as destroyed even if the file is read-only or is replaced by an old copy.
    """

    def __init__(
        self, name: str, open_tree: OpenTree, root: bytes | None, destroyed: frozenset[str] = frozenset()
    ) -> None:
        self.name = name
        self.destroyed = destroyed
        self._open_tree = open_tree
        self._root = root
        self._branches: dict[str, tuple[bytes | None, bytes]] = {}
        self._common_keys: dict[tuple[str, ...], bytes | None] = {}

    @property
    def is_intact(self) -> bool:
        """Whether no key has been destroyed yet."""
        return self._root is not None

    def key(self, patient: bytes, generation: int) -> bytes | None:
        """Return one generation of a patient's key, or None if it was destroyed."""
        return self._key_at(key_path_of(patient, generation))

    def is_destroyed(self, path: str) -> bool:
        """Return whether the key at `path` was destroyed."""
        return self._nearest_secret(path)[0] is None

    def common_key(self, paths: tuple[str, ...]) -> bytes | None:
        """Return a key that is derived from all the keys at `paths`, or None if any of them was destroyed."""
        key = self._common_keys.get(paths)
        if key is None:
            if len(self._common_keys) >= MAX_COMMON_KEYS:
                self._common_keys.clear()
            leaves = [self._key_at(path) for path in paths]
            key = None if None in leaves else blake2s(b"".join(filter(None, leaves))).digest()
            self._common_keys[paths] = key
        return key

    def current_generation(self, patient: bytes) -> int:
        """Return the current key generation. A patient linked again after erasure gets the next one."""
        return next(
            generation
            for generation in range(MAX_GENERATION + 1)
            if self.key(patient, generation) is not None
        )

    def _key_at(self, path: str) -> bytes | None:
        secret, depth = self._nearest_secret(path)
        return None if secret is None else derive(secret, path[depth:])

    def _nearest_secret(self, path: str) -> tuple[bytes | None, int]:
        """Return a secret on the way to a key, and its depth. The secret is None if the key was destroyed."""
        if path in self.destroyed:
            return None, 0
        prefix = path[:CACHED_DEPTH]
        if prefix not in self._branches:
            self._branches[prefix] = self._load_branch(prefix)
        secret, node = self._branches[prefix]
        if secret is not None:
            return secret, CACHED_DEPTH
        if (secret := child_secret(node, path[CACHED_DEPTH])) is not None:
            return secret, CACHED_DEPTH + 1
        with self._open_tree() as tree:  # cached offsets are not followed, because the file can be replaced
            return tree.secret(path), len(path)

    def _load_branch(self, prefix: str) -> tuple[bytes | None, bytes]:
        """Return the secret at `prefix` or, if it was discarded, the node with its children."""
        if self._root is not None:
            return derive(self._root, prefix), b""
        with self._open_tree() as tree:
            secret = tree.secret(prefix)
            return secret, tree.node(prefix) if secret is None else b""


def key_path_of(patient: bytes, generation: int) -> str:
    """Return the path to one generation of a patient's key.

    `patient` is a digest, so the paths are evenly distributed.
    """
    return b2a_base64(patient[:5] + bytes([(patient[5] + generation) % 256]), newline=False).decode()
