"""Passwords guessed from many places: slowed down for strangers,
never for those who have been let in from there.
"""

from __future__ import annotations

import pytest

from medmost.auth.throttle import PATIENCE, TRIES, TURN, WITHIN, Guesses
from medmost.domain.errors import Fatal


class Hours:
    """A clock that waiting moves on."""

    def __init__(self) -> None:
        self.at, self.rested = 0.0, list[float]()

    async def rest(self, seconds: float) -> None:
        self.rested.append(seconds)


def crowd(guesses: Guesses) -> None:
    """Twenty strangers guess wrong."""
    for number in range(20):
        guesses.wrong("anna", f"10.0.0.{number}")


async def test_strangers_take_turns_when_many_guess() -> None:
    hours = Hours()
    guesses = Guesses(lambda: hours.at, hours.rest)
    guesses.right("anna", "office")
    crowd(guesses)
    for number in range(3):
        await guesses.admit("anna", f"192.0.2.{number}")
    assert hours.rested == [0, TURN, 2 * TURN]
    await guesses.admit("anna", "office")
    await guesses.admit("boris", "192.0.2.1")
    assert len(hours.rested) == 3


async def test_a_long_queue_is_turned_away_and_forgotten() -> None:
    hours = Hours()
    guesses = Guesses(lambda: hours.at, hours.rest)
    crowd(guesses)
    for _ in range(int(PATIENCE / TURN) + 1):
        await guesses.admit("anna", "new")
    with pytest.raises(Fatal, match="MM-USER-LOCKED"):
        await guesses.admit("anna", "new")
    hours.at += WITHIN
    await guesses.admit("anna", "new")
    assert len(hours.rested) == int(PATIENCE / TURN) + 1


async def test_an_address_waits_by_itself() -> None:
    hours = Hours()
    guesses = Guesses(lambda: hours.at, hours.rest)
    for _ in range(TRIES):
        guesses.wrong("anna", "there")
    with pytest.raises(Fatal, match="MM-USER-LOCKED"):
        await guesses.admit("anna", "there")
    await guesses.admit("anna", "here")
