"""Values that hold for one task while it does something, such as what its calls are for."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import TypeVar

T = TypeVar("T")


@contextmanager
def holding(variable: ContextVar[T], value: T) -> Iterator[None]:
    """Gives the variable this value until the block ends."""
    before = variable.get()
    variable.set(value)
    try:
        yield
    finally:
        # not by token: a task that is thrown away ends in whoever's context throws it away
        variable.set(before)
