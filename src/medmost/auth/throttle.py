"""Throttling of password guessing.

Lockouts apply per client address, so an attacker cannot lock out a user who signs in from elsewhere.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from medmost.domain.errors import Fatal
from medmost.translation import gettext as _

MAX_FAILURES_PER_ADDRESS: Final = 5
"""Number of failed attempts for one name from one address after which that address is locked out."""
WINDOW_SECONDS: Final = 15 * 60.0
MAX_FAILURES_PER_NAME: Final = 20
"""Number of failed attempts for one name from all addresses after which unfamiliar addresses are queued."""
QUEUE_INTERVAL_SECONDS: Final = 2.0
"""Seconds between queued attempts. Allows at most 1,800 guesses per hour from any number of addresses."""
MAX_WAIT_SECONDS: Final = 10.0
MAX_ENTRIES: Final = 10_000  # number of tracked entries above which expired ones are evicted
ANY_ADDRESS: Final = ""


class AttemptThrottle:
    """A per-process tracker of failed sign-in attempts.

    `now` returns the current time in seconds, and `sleep` waits for a number of seconds.
    """

    def __init__(
        self, now: Callable[[], float], sleep: Callable[[float], Awaitable[None]] = asyncio.sleep
    ) -> None:
        self._now = now
        self._sleep = sleep
        self._failures: dict[tuple[str, str], list[float]] = {}  # (name, address) -> failure times
        self._next_slot: dict[str, float] = {}
        self._trusted: set[tuple[str, str]] = set()  # (name, address) of successful sign-ins
        self._credentials: dict[str, object] = {}  # of existing accounts, at their last attempt

    def note_credentials(self, name: str, credentials: object) -> None:
        """Clear the failures of an account whose credentials have been replaced, in any process."""
        if self._credentials.setdefault(name, credentials) != credentials:
            self._credentials[name] = credentials
            self._failures = {key: times for key, times in self._failures.items() if key[0] != name}

    async def admit(self, name: str, address: str) -> None:
        """Wait until an attempt is allowed. Call this before verifying the password.

        Raises:
            Fatal MM-USER-LOCKED: There were too many failed attempts from this address, or the queue of
                attempts from unfamiliar addresses is too long.
        """
        if self._recent_failures(name, address) >= MAX_FAILURES_PER_ADDRESS:
            raise _locked()
        if (name, address) in self._trusted or self._recent_failures(
            name, ANY_ADDRESS
        ) < MAX_FAILURES_PER_NAME:
            return
        now = self._now()
        slot = max(now, self._next_slot.get(name, now))
        if slot - now > MAX_WAIT_SECONDS:
            raise _locked()
        self._next_slot[name] = slot + QUEUE_INTERVAL_SECONDS
        await self._sleep(slot - now)

    def record_failure(self, name: str, address: str) -> None:
        """Record a failed attempt."""
        if len(self._failures) > MAX_ENTRIES:
            self._failures = {
                key: times
                for key, times in self._failures.items()
                if times[-1] > self._now() - WINDOW_SECONDS
            }
        for source in (address, ANY_ADDRESS):
            self._failures.setdefault((name, source), []).append(self._now())

    def record_success(self, name: str, address: str) -> None:
        """Record a successful attempt, which clears the address's failures and exempts it from queuing."""
        self._failures.pop((name, address), None)
        self._trusted.add((name, address))

    def blocked_names(self) -> set[str]:
        """Return the names that are locked out for at least one address."""
        return {
            name
            for name, address in list(self._failures)
            if address != ANY_ADDRESS and self._recent_failures(name, address) >= MAX_FAILURES_PER_ADDRESS
        }

    def _recent_failures(self, name: str, address: str) -> int:
        recent = [
            failed_at
            for failed_at in self._failures.get((name, address), ())
            if failed_at > self._now() - WINDOW_SECONDS
        ]
        if recent:
            self._failures[name, address] = recent
        return len(recent)


def _locked() -> Fatal:
    return Fatal(
        "MM-USER-LOCKED",
        _(
            "too many failed attempts from this address: wait 15 minutes, or ask an administrator for a new "
            "password"
        ),
    )
