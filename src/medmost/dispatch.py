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
from medmost.operations.base import Request, ResponseT, WriteOperation, decode
from medmost.operations.discovery import modules_of
from medmost.operations.progress import Progress, no_progress
from medmost.operations.viewer import VIEWER, Viewer, viewed_by
from medmost.store.database import Reader, reading_on
from medmost.store.history import record_views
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
        if (viewer := VIEWER.get()) is not None and viewer.views:
            await _journal_views(app, viewer)
    return response


async def _journal_views(app: App, viewer: Viewer) -> None:
    """Journal the views that are new. Reloading a page does not wait for the database's writer."""
    now = app.context.clock.now
    if await app.database.read(lambda tx: record_views.new_entries(tx, viewer.name, viewer.views, now())):
        await app.database.write(
            lambda tx: record_views.append(tx, app.context.writer, viewer.name, viewer.views, now())
        )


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
    with viewed_by(Viewer(request.actor if isinstance(request, WriteOperation) else "operator")):
        response = await run(app, request, progress)
    return request.exit_code(response), msgspec.to_builtins(response)
