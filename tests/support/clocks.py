"""Clocks that advance only when a test says so."""

from datetime import UTC, datetime, timedelta

from medmost.store.clock import StoreClock


class ManualClock(StoreClock):
    """The engine's clock. It advances when a test changes `at`."""

    def __init__(self, at: float = 1_795_000_000.0) -> None:
        self.at = at

    def now(self) -> float:
        return self.at


class ManualSystemClock:
    """A connector's clock. It advances when a test changes `seconds`, or when the connector sleeps."""

    def __init__(self, seconds: float = 0.0, start: datetime = datetime(2026, 11, 23, 7, tzinfo=UTC)) -> None:
        self.seconds = seconds
        self.start = start

    def now(self) -> datetime:
        return self.start + timedelta(seconds=self.seconds)

    def monotonic(self) -> float:
        return self.seconds

    async def sleep(self, seconds: float) -> None:
        self.seconds += seconds
