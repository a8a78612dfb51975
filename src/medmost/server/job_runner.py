"""Run a background job: its interval, its lease, the system that it needs, and its errors."""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from dataclasses import KW_ONLY, dataclass
from functools import partial
from typing import Final

import structlog

from medmost import failures
from medmost.app import App
from medmost.domain.errors import MedmostError, Transient, Unusable
from medmost.domain.record import Side
from medmost.sleep import sleep_unless_stopped
from medmost.store.timeouts import TimeoutGuard

log = structlog.get_logger()
MAX_STANDBY_SECONDS: Final = 15.0
"""How often, at least, a job that could not run checks its lease and its system again."""


@dataclass(frozen=True)
class Job:
    """A step that is repeated until the process stops.

    Attributes:
        every: The usual pause after each step, in seconds.
        busy_delay: Returns the pause while the job has a backlog, and None otherwise.
        roles: The job runs in a process with any of these roles, or in every process if there are none.
        lease: The name of a lease, if only one process at a time may run the job.
        needs: The system that the step calls. The job pauses during its outages and maintenance windows.
        wakes_on: A wake-up topic that ends the pause early. A shutdown signals every topic.
        close: Releases the job's connections after the last step.
    """

    step: Callable[[], Awaitable[object]]
    _: KW_ONLY
    every: float
    busy_delay: Callable[[], float | None] | None = None
    roles: Collection[str] = ()
    lease: str = ""
    needs: Side | None = None
    wakes_on: str = ""
    close: Callable[[], Awaitable[object]] | None = None

    @property
    def name(self) -> str:
        function = self.step.func if isinstance(self.step, partial) else self.step
        return function.__qualname__

    def belongs_to(self, roles: Collection[str]) -> bool:
        return not self.roles or any(role in roles for role in self.roles)


async def run_job(app: App, job: Job, stop: asyncio.Event) -> None:
    """Repeat a job's step until `stop` is set.

    Raises:
        MedmostError: An error that no retry can fix, such as a failure of the state database.
    """
    timeouts = TimeoutGuard(app.database, app.context.clock)
    try:
        while not stop.is_set():
            seconds = await timeouts.attempt(job.name, partial(_run_step, app, job))
            if seconds is None:
                seconds = MAX_STANDBY_SECONDS
            if job.wakes_on:
                await app.wakeup.wait(job.wakes_on, seconds)
            else:
                await sleep_unless_stopped(stop, seconds)
    finally:
        if job.close is not None:
            await job.close()


async def _run_step(app: App, job: Job) -> float:
    """Run the step if this process may, and return the pause before the next attempt."""
    try:
        if not await _may_run(app, job):
            return min(_interval(job), MAX_STANDBY_SECONDS)
        await job.step()
    except Unusable:
        raise
    except MedmostError as error:
        if job.needs is None and not isinstance(error, Transient):
            raise
        log.warning("a background job failed, will retry", job=job.name, code=error.code)
    except Exception as error:
        failures.report(error, "a background job failed, restarting it", failures.INTERNAL, job=job.name)
        return failures.RESTART_SECONDS
    return _interval(job)


async def _may_run(app: App, job: Job) -> bool:
    if job.needs is not None and (
        not app.engine.reachable[job.needs] or app.context.in_maintenance(job.needs)
    ):
        return False
    return not job.lease or await app.engine.leaders.leader_for(job.lease).is_leader()


def _interval(job: Job) -> float:
    delay = job.busy_delay() if job.busy_delay else None
    return job.every if delay is None else delay
