"""Passwords: how they are kept (Argon2id, OWASP's parameters) and which are too weak."""

from __future__ import annotations

import asyncio
import os
from typing import Final

from cryptography.exceptions import InvalidKey
from cryptography.hazmat.primitives.kdf.argon2 import Argon2id

from medmost.domain.errors import Fatal

LEAST: Final = 10
MOST: Final = 200  # a longer one only keeps the processor busy
WORDS: Final = (
    "medmost",
    "gosuslugi",
    "emias",
    "esia",
    "pult",
    "console",
    "moskva",
    "moscow",
    "polis",
    "klinika",
)
"""What people here would think of first."""
_SAFE: Final = 3  # of 4: more than a hundred million guesses
_LOOKED_AT: Final = 72  # characters: the time of the estimate grows faster than the text
_LATIN_KEYS: Final = str.maketrans("йцукенгшщзхъфывапролджэячсмитьбю", "qwertyuiop[]asdfghjkl;'zxcvbnm,.")
_MEMORY: Final = 19 * 1024  # KiB, OWASP Password Storage Cheat Sheet
_NOBODY: Final = (
    "$argon2id$v=19$m=19456,t=2,p=1$bWVkbW9zdC1ub2JvZHkhIQ$xYdMk5cqlWjFg3/cXej25dz9hNMdas2HxlQ/czUhBHI"
)
"""Compared where there is no such account, so that the time of an answer does not tell which names exist."""


async def check_strength(password: str, *words: str) -> str:
    """Returns the password.

    `words` stand for little in it, as do common passwords, names and rows of keys, in either keyboard layout.

    Raises:
        Fatal MM-USER-PASSWORD: it is too short, too long, or soon guessed.
    """
    if not LEAST <= len(password) <= MOST:
        raise Fatal(
            "MM-USER-PASSWORD",
            f"Пароль — от {LEAST} до {MOST} знаков",
            f"a password has {LEAST} to {MOST} characters",
        )
    if await asyncio.to_thread(_soon_guessed, password, words):
        raise Fatal(
            "MM-USER-PASSWORD",
            "Такой пароль легко угадать: возьмите несколько слов, не связанных друг с другом",
            "this password is soon guessed: take several words that have nothing to do with each other",
        )
    return password


def _soon_guessed(password: str, words: tuple[str, ...]) -> bool:
    from zxcvbn import zxcvbn  # its lists of words take a fifth of a second to load

    typed = password[:_LOOKED_AT]
    same_keys = typed.lower().translate(_LATIN_KEYS)
    return any(zxcvbn(text, user_inputs=[*WORDS, *words])["score"] < _SAFE for text in {typed, same_keys})


async def hashed(password: str) -> str:
    """In PHC form, with a salt of its own."""
    return await asyncio.to_thread(
        lambda: Argon2id(
            salt=os.urandom(16), length=32, iterations=2, lanes=1, memory_cost=_MEMORY
        ).derive_phc_encoded(password.encode())
    )


async def verify_password(password: str, kept: str | None) -> bool:
    """Whether it is the password that was kept; takes as long where none was, and then says no."""

    def compare() -> bool:
        try:
            Argon2id.verify_phc_encoded(password[:MOST].encode(), kept or _NOBODY)
        except InvalidKey:
            return False
        return bool(kept) and len(password) <= MOST

    return await asyncio.to_thread(compare)
