"""Let a channel report which outside parts a write has called, because its result does not show that."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from medmost.domain.routes import RouteName

_CALLS: ContextVar[dict[RouteName, bool]] = ContextVar("route_calls")


@contextmanager
def collecting_calls() -> Iterator[dict[RouteName, bool]]:
    """Yield the routes that are called within the block, each with whether its call has succeeded."""
    calls: dict[RouteName, bool] = {}
    token = _CALLS.set(calls)
    try:
        yield calls
    finally:
        _CALLS.reset(token)


@contextmanager
def calling(route: RouteName) -> Iterator[None]:
    """Report the block as a call, which succeeds unless it raises an exception."""
    calls = _CALLS.get({})
    calls[route] = False
    yield
    calls[route] = True
