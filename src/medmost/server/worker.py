"""The `medmost worker` command, which runs one of several processes that share a PostgreSQL database."""

import asyncio
import contextlib
from functools import partial

import structlog

from medmost.app import App
from medmost.config import Config
from medmost.config.file_changes import changed_files
from medmost.console.app import make_console
from medmost.domain.errors import Fatal
from medmost.features.federal.booking.runner import BookingRunner
from medmost.server import supervisor
from medmost.server.control_socket import serve_control
from medmost.server.jobs import SERVES, jobs
from medmost.server.recovering import serve_through_outages
from medmost.server.run import (
    citizens_page,
    console_ports,
    open_when_key_is_available,
    operation_runner,
    prepare_broker,
    run_until_stop,
    stop_on_signals,
)
from medmost.server.worker_metrics import serve_console, serve_metrics
from medmost.translation import gettext as _

log = structlog.get_logger()
COMMANDS = frozenset({"audit", "console"})
"""The roles that serve the control socket for commands such as `medmost sync`, `migrate` and `audit`."""


async def work(config: Config, roles: frozenset[str]) -> None:
    """Run until SIGTERM or SIGINT, and complete in-flight requests before returning.

    Raises:
        Fatal: The state database is an SQLite file, which allows only one writing process, or is unusable.
    """
    if config.state.url.startswith("sqlite:"):
        raise Fatal(
            "MM-STATE-SHARED",
            _("running several processes requires PostgreSQL: set state.url, or use `medmost run`"),
        )

    async def perform(app: App, stop: asyncio.Event) -> None:
        await prepare_broker(app)
        await _perform(app, stop, roles)

    await serve_through_outages(
        config,
        open_when_key_is_available,
        perform,
        stop_on_signals,
        has_console=bool(roles & SERVES),
        notifies="notify" in roles,
    )


async def _perform(app: App, stop: asyncio.Event, roles: frozenset[str]) -> None:
    control = operation_runner(app)
    async with contextlib.AsyncExitStack() as stack:
        if roles & COMMANDS:
            await stack.enter_async_context(
                serve_control(app.config.folder, control, partial(changed_files, app.config))
            )
        booking = BookingRunner(app) if roles & SERVES and app.context.booking_enabled else None
        works = jobs(app, control, stop, roles, booking)
        if roles & SERVES:
            linking = citizens_page(app)
            stack.push_async_callback(linking.close)
            if booking is not None:
                stack.push_async_callback(booking.close)
            works.append(serve_console(make_console(console_ports(app, linking, booking)), app, stop))
        else:
            works.append(serve_metrics(app, stop))
            supervisor.report_ready()
        log.info("a worker runs", roles=sorted(roles))
        await run_until_stop(app, works, stop)
