"""Where several processes of one state show their numbers, so that all of them can be scraped.

A worker without a console serves `/metrics` at `metrics.port`. Where that is not set it uses the console's
port, as long as no console of this machine wants it.
"""

from __future__ import annotations

import asyncio
import socket
from typing import Any

import structlog
from prometheus_client import make_asgi_app

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.server.http import serve
from medmost.server.jobs import paused
from medmost.store import settings

log = structlog.get_logger()
AGAIN_SECONDS = 60.0
"""After so long a worker looks anew whether the port for its numbers is free."""
YIELDS_SECONDS = 1.0
"""So often a worker looks whether a console wants the port that it uses."""
CONSOLE_WAITS = 10.0
"""Seconds that a console gives a worker to leave its port."""


async def serve_metrics(app: App, stop: asyncio.Event) -> None:
    """Serves the numbers of a worker without a console until told to stop. A taken port stops nothing."""
    numbers, own = _only_metrics(make_asgi_app(app.metrics.registry)), app.config.metrics.port
    while not stop.is_set():
        if own is not None:
            await _serve_if_free(numbers, app, own, stop)
        elif not await _console_wants_port(app):
            leave = asyncio.Event()
            watch = asyncio.create_task(_leave_for_console(app, stop, leave))
            await _serve_if_free(numbers, app, app.config.console.port, leave)
            watch.cancel()
        await paused(stop, AGAIN_SECONDS)


async def serve_console(console: Any, app: App, stop: asyncio.Event) -> None:
    """Serves the console. Raises Fatal MM-WEB-PORT where its port stays taken."""
    host, port = app.config.console.host, app.config.console.port
    await app.database.write(lambda tx: settings.set_setting(tx, _place(app), app.context.writer))
    until = asyncio.get_running_loop().time() + CONSOLE_WAITS
    while not stop.is_set():
        try:
            await serve(console, host, port, stop)
        except Fatal:
            if asyncio.get_running_loop().time() > until:
                raise
            await paused(stop, YIELDS_SECONDS / 2)


def _only_metrics(numbers: Any) -> Any:
    """Answers 404 beside `/metrics`: whoever looks for the console must not take this for it."""

    async def served(scope: Any, receive: Any, send: Any) -> None:
        if scope["type"] != "http" or scope["path"].rstrip("/") == "/metrics":
            await numbers(scope, receive, send)
            return
        await send({"type": "http.response.start", "status": 404, "headers": []})
        await send({"type": "http.response.body", "body": b""})

    return served


async def _serve_if_free(numbers: Any, app: App, port: int, stop: asyncio.Event) -> None:
    try:
        await serve(numbers, app.config.console.host, port, stop)
    except Fatal:
        log.warning("the port for the numbers is taken: set metrics.port for this worker", port=port)


async def _leave_for_console(app: App, stop: asyncio.Event, leave: asyncio.Event) -> None:
    while not stop.is_set() and not await _console_wants_port(app):
        await paused(stop, YIELDS_SECONDS)
    leave.set()


async def _console_wants_port(app: App) -> bool:
    return await app.database.read(lambda tx: settings.setting(tx, _place(app))) is not None


def _place(app: App) -> str:
    """The setting by which a console says that a port of this machine is its own."""
    return f"console.at.{socket.gethostname()}:{app.config.console.port}"
