"""Stops guessed passwords where they come from, so that a stranger shuts nobody else out."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from medmost.domain.errors import Fatal

TRIES: Final = 5
"""Wrong passwords for a name from one address, after which that address waits."""
WITHIN: Final = 15 * 60.0
MANY: Final = 20
"""Wrong passwords for a name from anywhere, after which strange addresses take turns."""
TURN: Final = 2.0
"""Seconds between two such turns: at most 1 800 guesses an hour, from however many addresses."""
PATIENCE: Final = 10.0
MOST: Final = 10_000  # places remembered before the old ones are dropped
ANYWHERE: Final = ""


class Guesses:
    """Of this process. `now`: seconds; `rest` waits for so many."""

    def __init__(
        self, now: Callable[[], float], rest: Callable[[float], Awaitable[None]] = asyncio.sleep
    ) -> None:
        self._now, self._rest = now, rest
        self._wrong: dict[tuple[str, str], list[float]] = {}  # name and address -> when
        self._turns: dict[str, float] = {}
        self._at_home: set[tuple[str, str]] = set()  # from where a name has come in: no stranger there

    async def admit(self, name: str, address: str) -> None:
        """Before a password is compared.

        Raises:
            Fatal MM-USER-LOCKED: too many wrong ones from this address, or too many strangers before it.
        """
        if self._lately(name, address) >= TRIES:
            raise _locked()
        if (name, address) in self._at_home or self._lately(name, ANYWHERE) < MANY:
            return
        now = self._now()
        turn = max(now, self._turns.get(name, now))
        if turn - now > PATIENCE:
            raise _locked()
        self._turns[name] = turn + TURN
        await self._rest(turn - now)

    def wrong(self, name: str, address: str) -> None:
        if len(self._wrong) > MOST:
            self._wrong = {
                place: times for place, times in self._wrong.items() if times[-1] > self._now() - WITHIN
            }
        for place in (address, ANYWHERE):
            self._wrong.setdefault((name, place), []).append(self._now())

    def right(self, name: str, address: str) -> None:
        self._wrong.pop((name, address), None)
        self._at_home.add((name, address))

    def _lately(self, name: str, address: str) -> int:
        recent = [at for at in self._wrong.get((name, address), ()) if at > self._now() - WITHIN]
        if recent:
            self._wrong[name, address] = recent
        return len(recent)


def _locked() -> Fatal:
    return Fatal(
        "MM-USER-LOCKED",
        "Слишком много неверных попыток отсюда: подождите четверть часа или войдите с другого места",
        "too many wrong attempts from here: wait a quarter of an hour, or sign in from another place",
    )
