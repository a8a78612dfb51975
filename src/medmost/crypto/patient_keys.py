"""A key for each patient, any of which can be destroyed alone.

The keys are the leaves of a tree: 64 branches grow out of every fork, each the digest of the fork's secret
and its own sign, so that at first one secret holds all keys, of patients not met yet, too. To destroy a key,
the secrets on the way to it are given up, and those of the branches beside that way are kept: they lead to
all other keys, and to this one nothing leads any more. That leaves about 20 KB in the file for each person
erased; a tree with fewer branches would leave less and take longer for every patient whom medmost meets.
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

SIGNS: Final = string.ascii_uppercase + string.ascii_lowercase + string.digits + "+/"
DEPTH: Final = 8
"""Signs in a way.

Whoever shares it with a person is erased, too: in a city that happens once in ten million times.
"""
NEAR: Final = 2
"""Forks so near to the root are remembered: everybody's way leads over them."""
MOST_LIVES: Final = 255


class PeopleKeys(msgspec.Struct, frozen=True, eq=False):
    """`name` tells one tree from another.

    `branches`: way from the root -> secret; nobody's way lies in another's.
    """

    name: str
    branches: dict[str, bytes]

    @classmethod
    def fresh(cls) -> PeopleKeys:
        return cls(secrets.token_hex(8), {"": secrets.token_bytes(32)})

    @property
    def is_whole(self) -> bool:
        """Whether no key was destroyed yet."""
        return "" in self.branches

    def key(self, person: bytes, life: int) -> bytes | None:
        """Returns the key of a person in one of their lives here; None where it was destroyed."""
        way = way_of(person, life)
        near = _near(self, way[:NEAR])
        return self._grown(way) if near is None else _grow(near, way[NEAR:])

    def lacks(self, way: str) -> bool:
        """Tells whether the key at the end of this way was destroyed."""
        return not any(way[:depth] in self.branches for depth in range(len(way) + 1))

    def _grown(self, way: str) -> bytes | None:
        """Returns the secret at the end of a way; None where nothing leads there."""
        for depth in range(len(way) + 1):
            secret = self.branches.get(way[:depth])
            if secret is not None:
                return _grow(secret, way[depth:])
        return None

    def common_key(self, ways: tuple[str, ...]) -> bytes | None:
        """Returns a key that all of these lead to together; None where one of them was destroyed."""
        return _common(self, ways)

    def present_life(self, person: bytes) -> int:
        """Returns the life that holds now: whoever was erased and comes back begins a new one."""
        return next(life for life in range(MOST_LIVES + 1) if self.key(person, life) is not None)

    def without(self, ways: Iterable[str]) -> PeopleKeys:
        """Returns the tree without these keys; itself where none of them was left."""
        branches = dict(self.branches)
        for way in ways:
            depth = next((depth for depth in range(DEPTH + 1) if way[:depth] in branches), None)
            if depth is None:
                continue
            secret = branches.pop(way[:depth])
            for place in range(depth, DEPTH):
                grown = {sign: _grow(secret, sign) for sign in SIGNS}
                secret = grown.pop(way[place])
                branches.update({way[:place] + sign: one for sign, one in grown.items()})
        _near.cache_clear()  # what these remember may lead to a key that is given up
        _common.cache_clear()
        return self if branches == self.branches else PeopleKeys(self.name, branches)


@lru_cache(len(SIGNS) ** NEAR)
def _near(keys: PeopleKeys, way: str) -> bytes | None:
    return keys._grown(way)  # a part of the class that outlives its call


@lru_cache(64)
def _common(keys: PeopleKeys, ways: tuple[str, ...]) -> bytes | None:
    found = [keys._grown(way) for way in ways]  # a part of the class that outlives its call
    return None if None in found else blake2s(b"".join(filter(None, found))).digest()


def _grow(secret: bytes, way: str) -> bytes:
    for sign in way.encode():
        secret = blake2s(secret + _SIGN[sign]).digest()
    return secret


_SIGN: Final = [bytes([number]) for number in range(256)]


def way_of(person: bytes, life: int) -> str:
    """Returns the way to the key of a person in one of their lives here.

    `person`: a digest, so it spreads evenly.
    """
    return b2a_base64(person[:5] + bytes([(person[5] + life) % 256]), newline=False).decode()
