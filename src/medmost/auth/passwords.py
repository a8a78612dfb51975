"""Password hashing (Argon2id with OWASP's parameters) and strength validation."""

import asyncio
import os
from typing import Final

from cryptography.exceptions import InvalidKey
from cryptography.hazmat.primitives.kdf.argon2 import Argon2id

from medmost.domain.errors import Fatal
from medmost.translation import gettext as _

MIN_LENGTH: Final = 10
MAX_LENGTH: Final = 200  # longer passwords only waste CPU time
COMMON_WORDS: Final = (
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
"""Words that users of this service are likely to choose first."""
_MIN_SCORE: Final = 3  # zxcvbn score out of 4: more than 100 million guesses
_MAX_SCORED_CHARS: Final = 72  # zxcvbn's running time grows faster than the input length
_RUSSIAN_TO_LATIN_LAYOUT: Final = str.maketrans(
    "йцукенгшщзхъфывапролджэячсмитьбю", "qwertyuiop[]asdfghjkl;'zxcvbnm,."
)
_MEMORY_KIB: Final = 19 * 1024  # KiB, OWASP Password Storage Cheat Sheet
_DUMMY_HASH: Final = (
    "$argon2id$v=19$m=19456,t=2,p=1$bWVkbW9zdC1ub2JvZHkhIQ$xYdMk5cqlWjFg3/cXej25dz9hNMdas2HxlQ/czUhBHI"
)
"""Hash to verify against if the account does not exist, so that response times do not reveal usernames."""


async def check_strength(password: str, *user_inputs: str) -> str:
    """Validate the strength of a new password and return the password.

    Common passwords, names, keyboard patterns and `user_inputs` add little strength, whether they are typed
    in the Russian or the Latin layout.

    Raises:
        Fatal MM-USER-PASSWORD: The password is too short, too long or easy to guess.
    """
    if not MIN_LENGTH <= len(password) <= MAX_LENGTH:
        raise Fatal("MM-USER-PASSWORD", _(t"a password must have {MIN_LENGTH} to {MAX_LENGTH} characters"))
    if await asyncio.to_thread(_is_guessable, password, user_inputs):
        raise Fatal("MM-USER-PASSWORD", _("this password is easy to guess: use several unrelated words"))
    return password


def _is_guessable(password: str, user_inputs: tuple[str, ...]) -> bool:
    from zxcvbn import zxcvbn  # imported lazily: its word lists take 0.2 s to load

    prefix = password[:_MAX_SCORED_CHARS]
    latin_layout = prefix.lower().translate(_RUSSIAN_TO_LATIN_LAYOUT)
    return any(
        zxcvbn(text, user_inputs=[*COMMON_WORDS, *user_inputs])["score"] < _MIN_SCORE
        for text in {prefix, latin_layout}
    )


async def hash_password(password: str) -> str:
    """Hash a password with a random salt and return the hash in PHC format."""
    return await asyncio.to_thread(
        lambda: Argon2id(
            salt=os.urandom(16), length=32, iterations=2, lanes=1, memory_cost=_MEMORY_KIB
        ).derive_phc_encoded(password.encode())
    )


async def verify_password(password: str, stored_hash: str | None) -> bool:
    """Return whether `password` matches `stored_hash`.

    If there is no stored hash, verification takes the same time and returns False.
    """

    def compare() -> bool:
        try:
            Argon2id.verify_phc_encoded(password[:MAX_LENGTH].encode(), stored_hash or _DUMMY_HASH)
        except InvalidKey:
            return False
        return bool(stored_hash) and len(password) <= MAX_LENGTH

    return await asyncio.to_thread(compare)
