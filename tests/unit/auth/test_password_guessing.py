"""Tests for throttling distributed password guessing.

Unknown addresses are slowed down. An address from which the user has already signed in is not.
"""

import pytest

from medmost.auth.throttle import (
    MAX_FAILURES_PER_ADDRESS,
    MAX_WAIT_SECONDS,
    QUEUE_INTERVAL_SECONDS,
    WINDOW_SECONDS,
    AttemptThrottle,
)
from medmost.domain.errors import Fatal


class FakeClock:
    """A clock that the test advances. It records sleeps instead of waiting."""

    def __init__(self) -> None:
        self.now = 0.0
        self.sleeps = list[float]()

    async def sleep(self, seconds: float) -> None:
        self.sleeps.append(seconds)


def fail_from_many_addresses(guesses: AttemptThrottle) -> None:
    """Record a wrong password from each of 20 addresses."""
    for number in range(20):
        guesses.record_failure("anna", f"10.0.0.{number}")


async def test_unknown_addresses_are_throttled_during_distributed_guessing() -> None:
    clock = FakeClock()
    guesses = AttemptThrottle(lambda: clock.now, clock.sleep)
    guesses.record_success("anna", "office")
    fail_from_many_addresses(guesses)
    for number in range(3):
        await guesses.admit("anna", f"192.0.2.{number}")
    assert clock.sleeps == [0, QUEUE_INTERVAL_SECONDS, 2 * QUEUE_INTERVAL_SECONDS]
    await guesses.admit("anna", "office")
    await guesses.admit("boris", "192.0.2.1")
    assert len(clock.sleeps) == 3


async def test_long_queue_is_rejected_until_the_window_expires() -> None:
    clock = FakeClock()
    guesses = AttemptThrottle(lambda: clock.now, clock.sleep)
    fail_from_many_addresses(guesses)
    for _ in range(int(MAX_WAIT_SECONDS / QUEUE_INTERVAL_SECONDS) + 1):
        await guesses.admit("anna", "new")
    with pytest.raises(Fatal, match="MM-USER-LOCKED"):
        await guesses.admit("anna", "new")
    clock.now += WINDOW_SECONDS
    await guesses.admit("anna", "new")
    assert len(clock.sleeps) == int(MAX_WAIT_SECONDS / QUEUE_INTERVAL_SECONDS) + 1


async def test_lockout_applies_to_one_address() -> None:
    clock = FakeClock()
    guesses = AttemptThrottle(lambda: clock.now, clock.sleep)
    for _ in range(MAX_FAILURES_PER_ADDRESS):
        guesses.record_failure("anna", "there")
    with pytest.raises(Fatal, match="MM-USER-LOCKED"):
        await guesses.admit("anna", "there")
    await guesses.admit("anna", "here")
