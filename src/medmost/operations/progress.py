"""How long work says how far it is."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any

Progress = Callable[[str, int, int | None], None]


"""Takes the step's name, how much of it is done, and how much there is, if that is known."""


def no_progress(_step: str, _done: int, _total: int | None) -> None:
    """Shows nothing: for work that nobody watches."""


Operate = Callable[[str, dict[str, Any], Progress], Awaitable[tuple[int, Any]]]
