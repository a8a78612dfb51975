"""In-process wake-up signals for the embedded queue.

The delivery table is the queue, and a signal only indicates that there may be work. Signals have no payload
and can safely be lost, because the periodic sweep finds all due deliveries.
"""

import asyncio


class Wakeup:
    """A set of wake-up signals, one for each topic."""

    def __init__(self) -> None:
        self._events: dict[str, asyncio.Event] = {}
        self._forwards: dict[str, str] = {}
        self._shutting_down = False

    def _event(self, topic: str) -> asyncio.Event:
        event = self._events.get(topic)
        if event is None:
            event = self._events[topic] = asyncio.Event()
            if self._shutting_down:
                event.set()
        return event

    def forward(self, topic: str, other: str) -> None:
        """Also wake the waiters on `other` whenever `topic` is signaled."""
        self._forwards[topic] = other

    def notify(self, *topics: str) -> None:
        """Wake the waiters on each topic."""
        for topic in topics:
            self._event(topic).set()
            if topic in self._forwards:
                self._event(self._forwards[topic]).set()

    def notify_shutdown(self) -> None:
        """Wake all waiters once for shutdown, including those on topics that are first used later."""
        self._shutting_down = True
        for event in self._events.values():
            event.set()

    def reset(self, topic: str) -> None:
        """Clear pending wake-ups for `topic`.

        Call this before scanning for work, because the scan covers every earlier wake-up.
        """
        self._event(topic).clear()

    async def wait(self, topic: str, timeout: float) -> bool:
        """Wait for a signal on `topic`. Return False if none is received within `timeout` seconds."""
        event = self._event(topic)
        try:
            async with asyncio.timeout(timeout):  # `wait_for` would create a task on every call
                await event.wait()
        except TimeoutError:
            return False
        event.clear()
        return True
