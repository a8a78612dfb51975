"""The steps of the background jobs that measure the service and report its health."""

import asyncio
import shutil
from datetime import UTC, datetime
from functools import partial
from typing import Final

import structlog

from medmost.app import App
from medmost.config import Config
from medmost.domain.record import Side
from medmost.features.daily_work.notifications.self_checks import (
    certificate_events,
    disk_event,
    send_heartbeat_request,
)
from medmost.features.daily_work.patients.coverage import measure_coverage
from medmost.features.daily_work.status.collect import status
from medmost.features.daily_work.status.conditions import save_activity
from medmost.store import settings
from medmost.store.controls import stages
from medmost.store.database import Reader, reading_on
from medmost.store.history import activity, counters, throughput
from medmost.store.records.outbox import overdue
from medmost.store.sizes import size_metrics
from medmost.store.transaction import Transaction
from medmost.systems.http.client_certificates import days_left

log = structlog.get_logger()
SIZES_SECONDS: Final = 60.0
DOWNSAMPLE_SECONDS: Final = 3600.0
RATE_LIMIT_REPORT_SECONDS: Final = 10.0


class MetricsRefresher:
    """Updates the metrics from the status and the stored counters, so that scrapes need no query."""

    def __init__(self, app: App) -> None:
        self._app = app
        self._previous: dict[tuple[str, str, str], int] | None = None
        self._sized_at = 0.0

    async def refresh(self) -> None:
        with reading_on(Reader.OPERATIONS):
            await self._refresh()

    async def _refresh(self) -> None:
        app = self._app
        current = await app.database.read(counters.totals)
        previous = current if self._previous is None else self._previous
        for (system, kind, account), number in current.items():
            if account not in ("delivered", "refusals"):
                increase = number - previous.get((system, kind, account), 0)
                app.metrics.observed(system, kind, account, max(0, increase))  # a rollback lowers counters
        self._previous = current
        app.metrics.set_status(await status(app.engine))
        for age in await app.verification.ages():
            app.metrics.set_unverified(age.kind, age.group, age.seconds, age.limit_seconds)
        app.metrics.set_oldest_due(await app.database.read(partial(_oldest_due, app=app)))
        if app.context.clock.now() - self._sized_at >= SIZES_SECONDS:
            self._sized_at = app.context.clock.now()
            coverage = await measure_coverage(app)
            app.metrics.set_coverage(coverage.visible, coverage.total)
            app.metrics.set_sizes(await app.database.read(size_metrics))


def _oldest_due(tx: Transaction, app: App) -> dict[str, float]:
    context = app.context
    in_maintenance = [side.value for side in Side if context.in_maintenance(side)]
    return overdue.oldest_due_seconds(tx, context.mappings, context.clock.now(), in_maintenance)


class ThroughputRecorder:
    """Saves the data for the console's charts, and downsamples old data.

    Only a process that `schedules` samples the backlog, which is the same for all processes.
    """

    def __init__(self, app: App, *, schedules: bool) -> None:
        self._app = app
        self._schedules = schedules
        self._downsampled_at = 0.0
        self._has_started = False

    async def save(self) -> None:
        app = self._app
        if not self._has_started:  # nothing has been measured yet
            self._has_started = True
            return
        if counts := app.throughput.drain():
            await app.database.write(partial(throughput.add, counts=counts))
        await save_activity(app, samples_backlog=self._schedules)
        now = app.context.clock.now()
        if now - self._downsampled_at > DOWNSAMPLE_SECONDS:
            self._downsampled_at = now
            await app.database.write(partial(throughput.downsample, now=now))
            await app.database.write(partial(activity.purge, now=now))


async def probe_systems(app: App) -> None:
    """Probe both systems, so that a process without the `poll` role can report their health."""
    for side in app.systems:
        await app.engine.outage_monitor.check_silently(side)


async def report_rate_limits(app: App) -> None:
    """Store this process's recent status 429, so that the status of the other processes shows it too."""
    until = app.context.clock.now() + 3 * RATE_LIMIT_REPORT_SECONDS
    for side, system in app.systems.items():
        if system.health().rate_limited:
            await app.database.write(partial(settings.set_rate_limited, system=side.value, until=until))


async def check_certificate_and_disk(app: App) -> None:
    """Check certificate expiry and free disk space, because no request reveals them."""
    now = datetime.fromtimestamp(app.context.clock.now(), UTC)
    expiries = {side.value: system.health().days_to_first_expiry for side, system in app.systems.items()}
    expiries["ferzl"] = days_left(app.config.systems.ferzl.client_certificate)
    free = await asyncio.to_thread(free_disk_bytes, app.config)
    for event in (
        *(event for system, days in expiries.items() for event in certificate_events(days, system, now)),
        disk_event(free, app.config.notices.disk_free, now),
    ):
        await app.notifier.event(event)


def free_disk_bytes(config: Config) -> int:
    """Return the free space on the fullest disk that medmost depends on, or 0 if one is inaccessible."""
    paths = [config.folder, *(config.folder / path for path in config.notices.disk_paths)]
    if not config.state.on_server:
        paths.append(config.state.path)
    try:
        return min(shutil.disk_usage(path).free for path in paths)
    except OSError as error:
        log.warning("cannot measure free disk space", path=str(error.filename), reason=error.strerror)
        return 0


async def send_heartbeat(app: App, url: str) -> None:
    """Ping the `notices.heartbeat` URL if commits complete."""
    await app.database.read(stages.stages)
    if not app.database.stalled:
        await send_heartbeat_request(url)
