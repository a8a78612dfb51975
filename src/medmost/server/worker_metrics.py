"""Metrics endpoints for workers, so that every process can be scraped.

A worker without a console serves `/metrics` on `metrics.port`. If that is not set, it uses the console's port
unless a console on the same host has reserved it.
"""

import asyncio
import socket
from typing import Any

import structlog
from prometheus_client import make_asgi_app

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.server import supervisor
from medmost.server.http import serve
from medmost.sleep import sleep_unless_stopped
from medmost.store import settings

log = structlog.get_logger()
BIND_RETRY_SECONDS = 60.0
"""The interval between attempts to bind the metrics port."""
RESERVATION_CHECK_SECONDS = 1.0
"""The interval at which a worker checks whether a console has reserved its port."""
RELEASE_TIMEOUT_SECONDS = 10.0
"""The number of seconds that a console waits for a worker to release its port."""


async def serve_metrics(app: App, stop: asyncio.Event) -> None:
    """Serve the metrics of a worker that has no console until shutdown. A port conflict is not fatal."""
    metrics_app = _only_metrics(make_asgi_app(app.metrics.registry))
    metrics_port = app.config.metrics.port
    while not stop.is_set():
        if metrics_port is not None:
            await _serve_if_free(metrics_app, app, metrics_port, stop)
        elif not await _console_wants_port(app):
            leave = asyncio.Event()
            watch = asyncio.create_task(_leave_for_console(app, stop, leave))
            try:
                await _serve_if_free(metrics_app, app, app.config.console.port, leave)
            finally:
                watch.cancel()
        await sleep_unless_stopped(stop, BIND_RETRY_SECONDS)


async def serve_console(console: Any, app: App, stop: asyncio.Event) -> None:
    """Reserve the console's port and serve the console. The process is ready once it listens.

    Raises:
        Fatal: MM-WEB-PORT if the port remains in use.
    """
    host = app.config.console.host
    port = app.config.console.port
    deadline = asyncio.get_running_loop().time()
    if app.database.shared:  # otherwise, there are no workers
        await app.database.write(lambda tx: settings.set_setting(tx, _port_setting(app), app.context.writer))
        deadline = asyncio.get_running_loop().time() + RELEASE_TIMEOUT_SECONDS
    while not stop.is_set():
        try:
            await serve(console, host, port, stop, bound=lambda _: supervisor.report_ready())
        except Fatal:
            if asyncio.get_running_loop().time() >= deadline:
                raise
            await sleep_unless_stopped(stop, RESERVATION_CHECK_SECONDS / 2)


def _only_metrics(numbers: Any) -> Any:
    """Return 404 for all paths except `/metrics`, so that clients do not mistake this for the console."""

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
        log.warning("metrics port is already in use; set metrics.port for this worker", port=port)


async def _leave_for_console(app: App, stop: asyncio.Event, leave: asyncio.Event) -> None:
    while not stop.is_set() and not await _console_wants_port(app):
        await sleep_unless_stopped(stop, RESERVATION_CHECK_SECONDS)
    leave.set()


async def _console_wants_port(app: App) -> bool:
    return await app.database.read(lambda tx: settings.setting(tx, _port_setting(app))) is not None


def _port_setting(app: App) -> str:
    """Return the name of the setting with which a console reserves its port on this host."""
    return f"console.at.{socket.gethostname()}:{app.config.console.port}"
