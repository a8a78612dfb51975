"""A helper for task-local values, such as the purpose of the current task's requests."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar


@contextmanager
def set_temporarily[T](variable: ContextVar[T], value: T) -> Iterator[None]:
    """Set a context variable for the duration of the block."""
    token = variable.set(value)
    try:
        yield
    finally:
        # An abandoned task is finalized in the context that discards it, whose value must not change.
        with suppress(ValueError):
            variable.reset(token)
