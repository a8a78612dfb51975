"""`medmost worker --roles …`: one process of several over one PostgreSQL state."""

from __future__ import annotations

import asyncio
import contextlib

import structlog

from medmost.app import App
from medmost.config import Config
from medmost.console.app import make_console
from medmost.domain.errors import Fatal
from medmost.features.booking.runner import Booking
from medmost.server.control_socket import serve_control
from medmost.server.jobs import SERVES, jobs, paused
from medmost.server.run import (
    citizens_page,
    console_ports,
    open_once_key_is_there,
    operating,
    prepare_broker,
    run_until_stop,
    stop_on_signals,
)
from medmost.server.worker_metrics import serve_console, serve_metrics
from medmost.sync.engine.outages import PROBE_SECONDS

log = structlog.get_logger()
COMMANDS = frozenset({"audit", "console"})
"""Who performs what `medmost sync`, `migrate`, `audit` and the others ask a running process for."""


async def work(config: Config, roles: frozenset[str]) -> None:
    """Runs until SIGTERM or SIGINT; what is on the wire then is answered for before it returns.

    Raises:
        Fatal: the state is a file, which one process writes at a time; or it cannot work.
    """
    if config.state.url.startswith("sqlite:"):
        raise Fatal(
            "MM-STATE-SHARED",
            "Несколько процессов работают только с PostgreSQL: задайте state.url или запустите medmost run",
            "several processes need PostgreSQL: set state.url, or start `medmost run`",
        )
    async with open_once_key_is_there(config) as app:
        stop = stop_on_signals()
        await prepare_broker(app)
        await _perform(app, stop, roles)


async def ask_both(app: App, stop: asyncio.Event) -> None:
    """Pages tell how both systems fare: a process that reads nothing has to call them for that."""
    while not stop.is_set():
        for side, system in app.systems.items():
            app.engine.reachable[side] = (await system.probe()).reachable
        await paused(stop, PROBE_SECONDS)


async def _perform(app: App, stop: asyncio.Event, roles: frozenset[str]) -> None:
    control = operating(app)
    async with contextlib.AsyncExitStack() as open_things:
        if roles & COMMANDS:
            await open_things.enter_async_context(serve_control(app.config.folder, control))
        works = jobs(app, control, stop, roles)
        if roles & SERVES:
            linking = citizens_page(app)
            open_things.push_async_callback(linking.close)
            booking = Booking(app) if app.context.books else None
            if booking is not None:
                open_things.push_async_callback(booking.close)
                works.append(booking.run(stop))
            works.append(serve_console(make_console(console_ports(app, linking, booking)), app, stop))
            if "poll" not in roles:
                works.append(ask_both(app, stop))
        else:
            works.append(serve_metrics(app, stop))
        log.info("a worker runs", roles=sorted(roles))
        await run_until_stop(app, works, stop)
