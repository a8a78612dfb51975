"""Tests for password strength rules and exact password comparison."""

import pytest

from medmost.auth import passwords
from medmost.domain.errors import Fatal


@pytest.mark.parametrize(
    "weak",
    [
        "short-one",
        "x" * 201,
        "password123",
        "1234567890",
        "qwertyuiop",
        "aaaaaaaaaaaaaaaaaaaaaaaa",
        "iloveyou1234",
        "medmost2026",
        "Gosuslugi-1",
        "gosuslugi!!",
        "anna-anna-1",  # specific to this service or user
        "йцукенгшщз",
        "пароль123456",  # common passwords in the Russian keyboard layout
    ],
)
async def test_weak_password_is_rejected(weak: str) -> None:
    with pytest.raises(Fatal, match="MM-USER-PASSWORD"):
        await passwords.check_strength(weak, "anna")


@pytest.mark.parametrize(
    "password",
    [
        "kotiki na okne",
        "семь слонов варят кашу",
        "nvqhdkwpzjxm",
        "8461905273946",
        "ё" * 3 + "🙂 w/ any \\ sign",
        "a sentence of more than sixty-four signs that nobody has said before today",
    ],
)
async def test_any_characters_are_allowed(password: str) -> None:
    assert await passwords.check_strength(password, "anna") == password


async def test_password_is_compared_exactly() -> None:
    stored_hash = await passwords.hash_password("Котики на окне ")
    assert stored_hash.startswith("$argon2id$v=19$m=19456,t=2,p=1$"), "the parameters that OWASP recommends"
    assert await passwords.verify_password("Котики на окне ", stored_hash)
    for other in ("Котики на окне", "котики на окне ", "Котики на окне  "):
        assert not await passwords.verify_password(other, stored_hash)
    longest = "к" * passwords.MAX_LENGTH
    assert not await passwords.verify_password(f"{longest}к", await passwords.hash_password(longest))
