"""Discovery and execution of the function that handles a request."""

from collections.abc import Awaitable, Callable, Iterator, Sequence
from functools import cache
from importlib import import_module
from inspect import iscoroutinefunction, isfunction, signature
from types import ModuleType
from typing import Any, get_args, get_type_hints

import msgspec

from medmost import features
from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.operations.base import PREVIEW, Request, WriteOperation, decode
from medmost.operations.discovery import modules_of
from medmost.operations.effects import Effect
from medmost.operations.progress import Progress, no_progress
from medmost.operations.viewer import VIEWER, Viewer, viewed_by
from medmost.store.database import Reader, reading_on
from medmost.store.history import record_views
from medmost.store.repeated_reads import sharing_reads
from medmost.store.transaction import Transaction
from medmost.systems.http.repeats import without_repeats

Handler = Callable[..., Awaitable[Any]]
EffectFunction = Callable[[Transaction, App, Any], Effect]


def _operations_of(module: ModuleType) -> Iterator[tuple[type[Request[Any]], Handler]]:
    """Yield (request type, handler) for each public coroutine whose second parameter is a `Request`."""
    for name, function in vars(module).items():
        if iscoroutinefunction(function) and function.__module__ == module.__name__ and name[0] != "_":
            request = (*get_type_hints(function).values(), None)[1]
            if isinstance(request, type) and issubclass(request, Request):
                yield request, function


@cache
def handlers_in(package: ModuleType) -> dict[type[Request[Any]], Handler]:
    """Import the services in a package, and return their handlers by request type."""
    return dict(item for module in modules_of(package, r"(.+_)?service") for item in _operations_of(module))


def _handler_of(request: type[Request[Any]]) -> Handler:
    """Search the request's own package first, so that a command need not import the other features."""
    package = import_module(request.__module__.rpartition(".")[0])
    return handlers_in(package).get(request) or handlers_in(features)[request]


@cache
def _effect_function(request: type[Request[Any]]) -> EffectFunction:
    """Find the function `*_effect(tx, app, request)` in the module of the request's handler."""
    module = import_module(_handler_of(request).__module__)
    for name, function in vars(module).items():
        if name.endswith("_effect") and isfunction(function):
            annotation = get_type_hints(function).get("request")
            if request in (annotation, *get_args(annotation)):
                return function
    raise LookupError(f"{module.__name__} has no effect function for {request.__name__}")


def has_effect(request: type[Request[Any]]) -> bool:
    """Return whether a user can see the effect of such a request in advance."""
    try:
        _effect_function(request)
    except LookupError:
        return False
    return True


async def effects(app: App, requests: Sequence[WriteOperation[Any]]) -> list[Effect | None]:
    """Return what each request would do now, or None if it would be refused."""

    def effect_of(tx: Transaction, request: WriteOperation[Any]) -> Effect | None:
        try:
            return _effect_function(type(request))(tx, app, request)
        except Fatal:
            return None

    def read(tx: Transaction) -> list[Effect | None]:
        shared = sharing_reads(tx)  # the choices of a page mostly depend on the same rows
        return [effect_of(shared, request) for request in requests]

    with reading_on(Reader.OPERATIONS):
        return await app.database.read(read)


async def run[ResponseT](
    app: App, request: Request[ResponseT], progress: Progress = no_progress
) -> ResponseT:
    """Run the handler of a request and return its response."""
    handler = _handler_of(type(request))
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


async def run_command(
    app: App, request_type: type[Request[Any]], args: dict[str, Any], progress: Progress = no_progress
) -> tuple[int, Any]:
    """Run a command's request. Return the exit code, and the response as JSON-compatible data.

    With the argument `preview`, return the request's effect instead.
    """
    request = decode(request_type, {name: value for name, value in args.items() if name != PREVIEW})
    if args.get(PREVIEW):
        effect_of = _effect_function(request_type)
        return 0, msgspec.to_builtins(await app.database.read(lambda tx: effect_of(tx, app, request)))
    with viewed_by(Viewer(request.actor if isinstance(request, WriteOperation) else "operator")):
        response = await run(app, request, progress)
    return request.exit_code(response), msgspec.to_builtins(response)
