"""Progress reporting for long-running operations."""

from collections.abc import Awaitable, Callable
from typing import Any

Progress = Callable[[str, int, int | None], None]
"""A callback that receives the name of the step, the amount completed, and the total if it is known."""


def no_progress(_step: str, _done: int, _total: int | None) -> None:
    """Discard a progress report."""


Operate = Callable[[str, dict[str, Any], Progress], Awaitable[tuple[int, Any]]]
