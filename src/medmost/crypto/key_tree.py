"""The storage format of the patient key tree, which is read on demand and updated in place.

The file has a header, the root's slot and a sequence of nodes with 64 slots each. A slot contains a secret,
the offset of the node with its children, or the mark of a destroyed key.

Only one stored secret can derive a given key. Destroying the key appends the nodes below that secret and then
overwrites the secret with their offset. That write is within one disk sector, so it is atomic. A database is
not used because its journal would receive a copy of the secret.
"""

import os
import string
import struct
from collections.abc import Mapping
from hashlib import blake2s
from typing import BinaryIO, Final, NamedTuple

ALPHABET: Final = string.ascii_uppercase + string.ascii_lowercase + string.digits + "+/"
DEPTH: Final = 8
"""The number of characters in a key path.

Erasing a patient also erases any patient with the same path. For the population of a city, the probability of
this is about one in ten million.
"""
MAGIC: Final = b"medmost patient keys v2\n"
_HEADER: Final = struct.Struct(">24s48s32sQQQ")
_ROOT_SLOT: Final = _HEADER.size
_SLOT_BYTES: Final = 32
_NODE_BYTES: Final = len(ALPHABET) * _SLOT_BYTES
_NO_SECRET: Final = b"\xff" * 24
"""The prefix of a slot with an offset. It is not zero, so a zeroed sector is detected as damage."""
_DESTROYED: Final = _NO_SECRET + bytes(8)
_SINGLE_BYTES: Final = [bytes([number]) for number in range(256)]


class _Header(NamedTuple):
    magic: bytes
    name: bytes
    applied: bytes  # the digest of a set of paths that are all destroyed
    # The last change: the slot that it overwrites, and the range of the nodes that it appends.
    slot: int
    start: int
    end: int


def derive(secret: bytes, path: str) -> bytes:
    """Return the secret of a descendant."""
    for char in path.encode():
        secret = blake2s(secret + _SINGLE_BYTES[char]).digest()
    return secret


def child_secret(node: bytes, char: str) -> bytes | None:
    """Return the secret in one slot of a node, or None if a key below that slot was destroyed."""
    start = ALPHABET.index(char) * _SLOT_BYTES
    slot = node[start : start + _SLOT_BYTES]
    return None if slot.startswith(_NO_SECRET) else slot


def _pointer(offset: int) -> bytes:
    return _NO_SECRET + offset.to_bytes(8, "big")


def build(name: str, branches: Mapping[str, bytes]) -> bytes:
    """Return a file with these secrets, keyed by path. Raises ValueError if they do not form a tree."""
    image = bytearray(_ROOT_SLOT + _SLOT_BYTES)

    def slot_for(path: str) -> bytes:
        if (secret := branches.get(path)) is not None:
            if len(secret) != _SLOT_BYTES:
                raise ValueError("invalid secret")
            return secret
        if len(path) == DEPTH:
            return _DESTROYED
        if len(image) > 2 * _SLOT_BYTES * len(branches) + DEPTH * _NODE_BYTES:
            raise ValueError("a branch is missing")
        image.extend(b"".join([slot_for(path + char) for char in ALPHABET]))
        return _pointer(len(image) - _NODE_BYTES)

    root = slot_for("")
    header = _HEADER.pack(MAGIC, name.encode(), b"", _ROOT_SLOT, len(image), len(image))
    image[: _ROOT_SLOT + _SLOT_BYTES] = header + root
    return bytes(image)


class KeyTree:
    """A tree in an open file, which the caller has locked. Methods raise ValueError if it is damaged."""

    def __init__(self, file: BinaryIO) -> None:
        self._file = file
        self._header = _Header(*_HEADER.unpack(self._read(0, _HEADER.size)))
        if self._header.magic != MAGIC or file.seek(0, os.SEEK_END) < self._end():
            raise ValueError("unknown format or truncated file")
        self.name = self._header.name.rstrip(b"\0").decode()

    def secret(self, path: str) -> bytes | None:
        """Return the secret at `path`, or None if a key at or below it was destroyed."""
        depth, _, slot = self._find(path)
        return None if slot.startswith(_NO_SECRET) else derive(slot, path[depth:])

    def node(self, path: str) -> bytes:
        """Return the slots of the children of an inner path that has no secret."""
        return self._read(int.from_bytes(self._find(path)[2][-8:], "big"), _NODE_BYTES)

    def destroy(self, path: str) -> None:
        """Destroy the key at `path`. After a crash, the key is either intact or destroyed."""
        depth, position, secret = self._find(path)
        if secret == _DESTROYED:
            return
        if leftover := min(self._file.seek(0, os.SEEK_END), self._header.end) - self._end():
            self._write(self._end(), bytes(leftover))  # an interrupted change has left copies of secrets
        # Offsets are never reused, because a copy that was taken during a change has an outdated header.
        size = self._file.seek(0, os.SEEK_END)
        if padding := -size % _SLOT_BYTES:
            self._write(size, bytes(padding))
        start = size + padding
        nodes = b""
        for level in range(depth, DEPTH):
            children = {char: derive(secret, char) for char in ALPHABET}
            following = _DESTROYED if level == DEPTH - 1 else _pointer(start + len(nodes) + _NODE_BYTES)
            secret = children[path[level]]
            children[path[level]] = following
            nodes += b"".join(children.values())
        self._write_header(self._header._replace(slot=position, start=start, end=start + len(nodes)))
        self._write(start, nodes)
        self._write(position, _pointer(start) if nodes else _DESTROYED)

    def is_applied(self, paths: frozenset[str]) -> bool:
        """Return whether `mark_applied` was last called with exactly these paths."""
        return self._header.applied == _digest(paths)

    def mark_applied(self, paths: frozenset[str]) -> None:
        """Record that these keys are destroyed, so that a starting process need not look up each of them."""
        self._write_header(self._header._replace(applied=_digest(paths)))

    def _end(self) -> int:
        """Return the end of the nodes in use, which depends on whether the last change was completed."""
        completed = self._read(self._header.slot, _SLOT_BYTES).startswith(_NO_SECRET)
        return self._header.end if completed else self._header.start

    def _find(self, path: str) -> tuple[int, int, bytes]:
        """Return the depth, position and contents of the last stored slot on the way to `path`."""
        depth = 0
        position = _ROOT_SLOT
        while (slot := self._read(position, _SLOT_BYTES)).startswith(_NO_SECRET) and depth < len(path):
            position = int.from_bytes(slot[-8:], "big") + ALPHABET.index(path[depth]) * _SLOT_BYTES
            depth += 1
        return depth, position, slot

    def _read(self, position: int, size: int) -> bytes:
        self._file.seek(position)
        data = self._file.read(size)
        if len(data) != size or (position and bytes(_SLOT_BYTES) in data):
            raise ValueError("truncated or zeroed data")
        return data

    def _write_header(self, header: _Header) -> None:
        self._write(0, _HEADER.pack(*header))
        self._header = header

    def _write(self, position: int, data: bytes) -> None:
        self._file.seek(position)
        self._file.write(data)
        self._file.flush()
        os.fsync(self._file.fileno())


def _digest(paths: frozenset[str]) -> bytes:
    return blake2s("".join(sorted(paths)).encode()).digest()
