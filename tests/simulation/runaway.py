"""End a run in which the engine loops, and name the place."""

import signal
import traceback
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

from simulation.loop import NoProgress, SimLoop

MAX_COMMITS_AT_ONE_TIME = 2000
"""Requests take virtual time, so only a loop commits this often while the clock stands still."""
MAX_STEP_SECONDS = 5.0
"""The CPU time after which a single callback counts as an endless loop."""


class CommitCounter:
    """The number of write transactions since virtual time last advanced."""

    def __init__(self) -> None:
        self._time = 0.0
        self._count = 0

    def add(self, now: float) -> None:
        self._count = self._count + 1 if now == self._time else 1
        self._time = now

    @property
    def is_looping(self) -> bool:
        return self._count > MAX_COMMITS_AT_ONE_TIME


def looping_commits(deliveries: Iterable[tuple[Any, ...]]) -> NoProgress:
    """Return the error for endless write transactions. It names the deliveries that are not waiting."""
    active = [
        f"pair {pair} to {side}" for pair, side, state, *_ in deliveries if state in ("due", "in_flight")
    ]
    return NoProgress(
        f"{MAX_COMMITS_AT_ONE_TIME} commits without advancing the clock; "
        f"active deliveries: {', '.join(active[:10]) or 'none'}"
    )


@contextmanager
def interrupt_endless_step(loop: SimLoop) -> Iterator[None]:
    """Interrupt a callback that never returns to the event loop, and record its stack as an error."""
    last_step = -1

    def check(_signal: int, frame: FrameType | None) -> None:
        nonlocal last_step
        if loop.steps == last_step:
            stack = "".join(traceback.format_stack(frame, limit=6))
            loop.errors.append(f"one step has not ended after {MAX_STEP_SECONDS} CPU seconds:\n{stack}")
            raise NoProgress("a step does not end")
        last_step = loop.steps

    previous = signal.signal(signal.SIGVTALRM, check)
    signal.setitimer(signal.ITIMER_VIRTUAL, MAX_STEP_SECONDS, MAX_STEP_SECONDS)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)
        signal.signal(signal.SIGVTALRM, previous)
