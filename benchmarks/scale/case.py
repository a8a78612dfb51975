"""The unit of measurement."""

from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass
from enum import IntEnum
from typing import Any


class Phase(IntEnum):
    """The order of the cases. All share one state, so those that change the most come last."""

    READS = 1
    CHANGES = 2
    BACKGROUND = 3
    FULL_READS = 4
    RESTORE = 5  # never canceled, because nothing may run after an unfinished restore
    REWRITES = 6


async def _no_arguments() -> dict[str, Any]:
    return {}


@dataclass(frozen=True)
class Case:
    """Work to measure. `prepare` is not measured, and returns the keyword arguments of `run`."""

    name: str
    phase: Phase
    run: Callable[..., Coroutine[Any, Any, object]]
    prepare: Callable[[], Awaitable[dict[str, Any]]] = _no_arguments
