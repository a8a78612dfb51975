"""Contain unexpected exceptions, so that one record or list cannot stop the others."""

from collections.abc import Awaitable, Callable, Coroutine, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from medmost.domain.errors import MedmostError, Transient
from medmost.translation import gettext as _

if TYPE_CHECKING:
    from asyncio import Event

INTERNAL: Final = "MM-INTERNAL"
RESTART_SECONDS: Final = 30.0


def report(error: Exception, event: str, code: str, **context: object) -> None:
    """Log an unexpected exception. Its message is omitted because it may quote patient data."""
    import traceback

    import structlog  # imported lazily, because it is slow to import

    frames = [
        f"{frame.filename.rpartition('/')[2]}:{frame.lineno} {frame.name}"
        for frame in traceback.extract_tb(error.__traceback__, limit=-12)
    ]
    structlog.get_logger().error(event, code=code, error=type(error).__name__, at=frames, **context)


def contained(error: Exception, event: str, **context: object) -> MedmostError:
    """Return `error` if it is expected. Otherwise, log it and return an error that leads to a retry."""
    if isinstance(error, MedmostError):
        return error
    report(error, event, INTERNAL, **context)
    name = type(error).__name__
    return Transient(
        INTERNAL,
        _(t"an internal error occurred ({name}): send the log line that contains this code to support"),
    )


def restarting(job: partial[Coroutine[Any, Any, None]], stop: Event) -> Coroutine[Any, Any, None]:
    """Return a coroutine that runs a background job, and starts it again after an unexpected exception."""
    import asyncio  # short commands import this module, but need no event loop

    async def run() -> None:
        while True:
            try:
                return await job()
            except MedmostError:
                raise
            except Exception as error:
                report(error, "a background job failed, restarting it", INTERNAL, job=job.func.__qualname__)
            with suppress(TimeoutError):
                await asyncio.wait_for(stop.wait(), RESTART_SECONDS)
                return None

    run.__qualname__ = job.func.__qualname__  # identifies the job in a list of tasks
    return run()


async def in_halves[Item, Result](
    items: Sequence[Item],
    process: Callable[[Sequence[Item]], Awaitable[Result]],
    on_failure: Callable[[Item, Exception], Awaitable[Result]],
    expected: tuple[type[Exception], ...] = (MedmostError,),
) -> list[Result]:
    """Process a batch. After an unexpected exception, process each half until the failing items are alone.

    `process` must have no effect if it raises an exception. Items are processed in order, and `expected`
    exceptions propagate.

    Returns:
        The results of the successful `process` calls and of the `on_failure` calls, in order.
    """
    try:
        return [await process(items)]
    except expected:
        raise
    except Exception as error:
        if not items:
            raise
        if len(items) == 1:
            return [await on_failure(items[0], error)]
    middle = len(items) // 2
    first = await in_halves(items[:middle], process, on_failure, expected)
    return first + await in_halves(items[middle:], process, on_failure, expected)
