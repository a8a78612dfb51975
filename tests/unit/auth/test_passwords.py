"""Which passwords are taken, and that each is compared as it was typed."""

from __future__ import annotations

import pytest

from medmost.auth import passwords
from medmost.domain.errors import Fatal


@pytest.mark.parametrize(
    "weak",
    [
        "short-one", "x" * 201, "password123", "1234567890", "qwertyuiop", "aaaaaaaaaaaaaaaaaaaaaaaa",
        "iloveyou1234",
        "medmost2026", "Gosuslugi-1", "gosuslugi!!", "anna-anna-1",  # what people here would think of
        "йцукенгшщз", "пароль123456",  # the same keys in the other layout
    ],
)  # fmt: skip
async def test_password_that_is_soon_guessed_is_refused(weak: str) -> None:
    with pytest.raises(Fatal, match="MM-USER-PASSWORD"):
        await passwords.check_strength(weak, "anna")


@pytest.mark.parametrize(
    "good",
    [
        "kotiki na okne",
        "семь слонов варят кашу",
        "nvqhdkwpzjxm",
        "8461905273946",
        "ё" * 3 + "🙂 w/ any \\ sign",
        "a sentence of more than sixty-four signs that nobody has said before today",
    ],
)
async def test_any_signs_do(good: str) -> None:
    assert await passwords.check_strength(good, "anna") == good


async def test_password_is_compared_as_it_was_typed() -> None:
    kept = await passwords.hashed("Котики на окне ")
    assert kept.startswith("$argon2id$v=19$m=19456,t=2,p=1$"), "OWASP's parameters"
    assert await passwords.verify_password("Котики на окне ", kept)
    for other in ("Котики на окне", "котики на окне ", "Котики на окне  "):
        assert not await passwords.verify_password(other, kept)
    longest = "к" * passwords.MOST
    assert not await passwords.verify_password(f"{longest}к", await passwords.hashed(longest))
