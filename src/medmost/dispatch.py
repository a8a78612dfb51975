"""Dispatch of each request to the function that handles it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from inspect import iscoroutinefunction, signature
from types import ModuleType
from typing import Any, Final, get_type_hints

import msgspec

from medmost import features
from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.operations.base import Request, ResponseT, decode
from medmost.operations.discovery import modules_of
from medmost.operations.progress import Progress, no_progress
from medmost.store.database import Reader, reading_on
from medmost.systems.http.repeats import without_repeats
from medmost.translation import gettext as _


def _operations_of(module: ModuleType) -> Iterator[tuple[type[Request[Any]], Callable[..., Awaitable[Any]]]]:
    """Yield (request type, handler) for each public coroutine whose second parameter is a `Request`."""
    for name, function in vars(module).items():
        if iscoroutinefunction(function) and function.__module__ == module.__name__ and name[0] != "_":
            request = (*get_type_hints(function).values(), None)[1]
            if isinstance(request, type) and issubclass(request, Request):
                yield request, function


OPERATIONS: Final = {
    request: function
    for module in modules_of(features, r"(.+_)?service")
    for request, function in _operations_of(module)
}
REQUESTS = {request.operation: request for request in OPERATIONS}
"""The request types, keyed by their operation name on the control socket."""


async def run(app: App, request: Request[ResponseT], progress: Progress = no_progress) -> ResponseT:
    """Run the handler of a request and return its response."""
    handler = OPERATIONS[type(request)]
    reports_progress = "progress" in signature(handler).parameters
    with reading_on(Reader.OPERATIONS):  # however slow its reads are, polling does not wait for them
        response: ResponseT
        if reports_progress:
            response = await handler(app, request, progress)
        else:
            with without_repeats():  # a user is waiting for it
                response = await handler(app, request)
    return response


async def operate(
    app: App, name: str, args: dict[str, Any], progress: Progress = no_progress
) -> tuple[int, Any]:
    """Run an operation that was received by name on the control socket.

    Returns:
        The exit code, and the response as JSON-compatible data.

    Raises:
        Fatal MM-CLI-OPERATION: The operation does not exist, or the arguments are invalid.
    """
    if name not in REQUESTS:
        raise Fatal("MM-CLI-OPERATION", _("no such operation: {name}").format(name=name))
    request = decode(REQUESTS[name], args)
    response = await run(app, request, progress)
    return request.exit_code(response), msgspec.to_builtins(response)
