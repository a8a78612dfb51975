"""Keep a server process alive through failures of its database.

The backend retries a lock timeout or a short outage by itself. After a longer outage or a failover, the
process's memory may no longer match the database. The application is then closed and opened again, which runs
the same checks and recovery as a new process would.
"""

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from typing import Any, Final

import orjson
import structlog

from medmost.app import App
from medmost.config import Config, load_config
from medmost.config.errors import SecretUnavailable
from medmost.config.file_changes import load_with_digests
from medmost.domain.errors import Fatal, MedmostError, Unusable
from medmost.features.daily_work.notifications.write_alert import WriteAlert
from medmost.server import supervisor
from medmost.server.http import serve
from medmost.sleep import sleep_unless_stopped

log = structlog.get_logger()
RETRY_SECONDS: Final = 2.0
SECRET_SECONDS: Final = 5.0
STABLE_SECONDS: Final = 60.0
ALERT_SECONDS: Final = 10.0
_ALWAYS_RETRIED: Final = (
    "MM-STATE-CONTENDED",
    "MM-STATE-NAME",
    "MM-STATE-COMMIT",
    "MM-STATE-ROLLBACK",
    "MM-STATE-STANDBY",
)
_RETRIED_ONCE_STARTED: Final = ("MM-STATE-SERVER", "MM-STATE-WRITE", "MM-STATE-TIMEOUT")
"""At the first start, these usually mean a wrong address, password or privilege, so the process exits.

A timeout arrives here only from work without which the process must not write, such as renewing its leases.
"""
Open = Callable[[Config], contextlib.AbstractAsyncContextManager[App]]
Serve = Callable[[App, asyncio.Event], Awaitable[None]]


class _Incident:
    """The current database failure. Its start and its end are logged once each."""

    def __init__(self) -> None:
        self.code = ""
        self.app: App | None = None  # the latest one, which still knows the contacts after it is closed
        self._ending: asyncio.TimerHandle | None = None

    def failed(self, error: Unusable) -> None:
        if self._ending is not None:
            self._ending.cancel()
        if error.code != self.code:
            log.error("the state database is unavailable, waiting", code=error.code, reason=error.en)
        self.code = error.code
        supervisor.report_waiting(error.code)

    def reopened(self) -> None:
        if self.code == "MM-STATE-WRITE":  # a database on a full disk opens, and fails at a later write
            self._ending = asyncio.get_running_loop().call_later(STABLE_SECONDS, self._end)
        elif self.code:
            self._end()

    def _end(self) -> None:
        log.info("the state database is available again, work resumed", after=self.code)
        self.code = ""

    async def alert_contacts(self) -> None:
        """Report this failure, or commits that have stopped, until canceled."""
        alert = WriteAlert()
        while True:
            await asyncio.sleep(ALERT_SECONDS)
            if (app := self.app) is not None:
                with contextlib.suppress(MedmostError):  # the database has failed again
                    await alert.update(
                        app.notifier, self.code or app.database.stalled, app.config.notices.lang
                    )


async def run_supervised(load: Callable[[], Config], main: Callable[[Config], Awaitable[None]]) -> None:
    """Load the configuration and run `main` with it, reporting to the supervisor from the start."""
    async with supervisor.supervised():
        await main(await load_when_secrets_are_available(load))


async def load_when_secrets_are_available(load: Callable[[], Config]) -> Config:
    """Load the configuration, retrying while a secret's command fails, because its store may start later."""
    while True:
        try:
            return await asyncio.to_thread(load)
        except SecretUnavailable as error:
            log.warning("waiting for a secret", code=error.code, reason=error.en, again_in=SECRET_SECONDS)
            supervisor.report_waiting(error.code)
            await asyncio.sleep(SECRET_SECONDS)


async def serve_through_outages(
    config: Config,
    open_app: Open,
    serve_app: Serve,
    on_signals: Callable[[], asyncio.Event],
    *,
    has_console: bool,
    notifies: bool = False,
) -> None:
    """Open and serve the application until a signal arrives, and reopen it after a database outage.

    Args:
        on_signals: Installs the signal handlers and returns the event that they set. It is called after the
            first start, so that a signal can still interrupt a long migration.
        has_console: Whether this process owns the console's port, and must respond on it during an outage.
        notifies: Whether this process sends the notifications.

    Raises:
        Fatal: The first start failed, or the failure is not one that waiting can fix.
    """
    terminated = asyncio.Event()
    incident = _Incident()
    started = waiting = False
    async with contextlib.AsyncExitStack() as background, contextlib.AsyncExitStack() as outage:
        if notifies:
            background.callback(asyncio.create_task(incident.alert_contacts()).cancel)
        while not terminated.is_set():
            try:
                async with contextlib.AsyncExitStack() as opened:
                    app = await _unless(terminated, opened.enter_async_context(open_app(config)))
                    if app is None:
                        return
                    if not started:
                        terminated = on_signals()
                        started = True
                    await outage.aclose()
                    waiting = False
                    incident.app = app
                    incident.reopened()
                    try:
                        await _serve_until(terminated, app, serve_app)
                    finally:
                        config = app.config
                return
            except Unusable as error:
                if not _is_retried(error, on_server=config.state.on_server, started=started):
                    raise
                if has_console and not waiting:
                    await outage.enter_async_context(_unavailable_console(config, incident))
                waiting = True
                incident.failed(error)
            await sleep_unless_stopped(terminated, RETRY_SECONDS)
            with contextlib.suppress(MedmostError):  # the password or the key may have been rotated
                load = partial(load_config, config.folder, os.environ)
                config = await asyncio.to_thread(load_with_digests, config.folder, load)


async def _unless(terminated: asyncio.Event, opening: Awaitable[App]) -> App | None:
    """Return the opened application, or cancel opening it and return None if a signal arrives first."""
    deadline = asyncio.timeout(None)

    async def expire_on_signal() -> None:
        await terminated.wait()
        deadline.reschedule(0)

    watching = asyncio.create_task(expire_on_signal())
    try:
        async with deadline:
            return await opening
    except TimeoutError:
        if not deadline.expired():
            raise
        return None
    finally:
        watching.cancel()


def _is_retried(error: Unusable, *, on_server: bool, started: bool) -> bool:
    return error.code in _ALWAYS_RETRIED or (on_server and started and error.code in _RETRIED_ONCE_STARTED)


async def _serve_until(terminated: asyncio.Event, app: App, serve_app: Serve) -> None:
    """Serve `app` with its own stop event, because a failed job sets that event too."""
    stop = asyncio.Event()

    async def forward_signal() -> None:
        await terminated.wait()
        app.database.stop_waiting()
        stop.set()

    forwarding = asyncio.create_task(forward_signal())
    try:
        await serve_app(app, stop)
    finally:
        forwarding.cancel()


@contextlib.asynccontextmanager
async def _unavailable_console(config: Config, incident: _Incident) -> AsyncIterator[None]:
    """Serve the console's port without a database, so that a liveness probe does not restart the process."""
    stop = asyncio.Event()
    serving = asyncio.create_task(
        serve(partial(_unavailable, incident), config.console.host, config.console.port, stop)
    )
    try:
        yield
    finally:
        stop.set()
        with contextlib.suppress(Fatal):  # the console itself reports a port that is in use
            await serving


_LIVE: Final = (200, b"application/json", b'{"live":true}')


def _not_ready(cause: str) -> tuple[int, bytes, bytes]:
    problem = {
        "title": "База данных недоступна, повторите позже. The database is unavailable, try again later.",
        "status": 503,
        "code": "MM-STATE-SERVER",
        "reasons": list(dict.fromkeys(("MM-STATE-SERVER", cause))),
    }
    return 503, b"application/problem+json", orjson.dumps(problem)


async def _unavailable(incident: _Incident, scope: Any, _receive: Any, send: Any) -> None:
    if scope["type"] == "http":
        status, media_type, body = _LIVE if scope["path"] == "/health/live" else _not_ready(incident.code)
        headers = [(b"content-type", media_type), (b"cache-control", b"no-store"), (b"retry-after", b"5")]
        await send({"type": "http.response.start", "status": status, "headers": headers})
        await send({"type": "http.response.body", "body": body})
