"""A case for every background job, and for the engine's loops in every role."""

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AsyncExitStack
from functools import partial

from benchmarks.scale.case import Case, Phase
from benchmarks.scale.installation import Installation
from benchmarks.scale.meter import Meter
from medmost.server.job_runner import Job, run_job
from medmost.server.jobs import job_table, jobs
from medmost.server.run import operation_runner
from medmost.sync.engine.roles import ROLES

STEPS = 3
"""The number of steps of each job, because its first step may only find the work."""


def _title(job: Job) -> str:
    arguments = job.step.args if isinstance(job.step, partial) else ()
    return " ".join([job.name, *(argument for argument in arguments if isinstance(argument, str))])


def cases(city: Installation, meter: Meter, resources: AsyncExitStack) -> Iterator[Case]:
    app = city.app
    operate = operation_runner(app)
    stop = asyncio.Event()

    async def until_quiet(loop: Callable[[], Awaitable[object]]) -> None:
        """Run a loop that ends only with the process, until it has nothing left to do."""
        task = asyncio.ensure_future(loop())
        try:
            await meter.wait_until_quiet()
        finally:
            stop.set()
            app.wakeup.notify("runs")
            try:
                await task
            finally:
                stop.clear()

    async def run_steps(job: Job) -> None:
        for _ in range(STEPS):
            await job.step()

    async def run_loops(role: str) -> None:
        loops = []
        for work in jobs(app, operate, stop, [role]):
            if work.__qualname__ == run_job.__qualname__:
                work.close()
            else:
                loops.append(work)
        await asyncio.gather(*loops)

    table = {
        _title(job): job for role in ROLES for job in job_table(app, operate, stop, [role], city.booking)
    }
    for title, job in table.items():
        if job.close is not None:
            resources.push_async_callback(job.close)
        run = partial(until_quiet, job.step) if job.every == 0 else partial(run_steps, job)
        yield Case(f"job {title}", Phase.FULL_READS if job.lease == "verify" else Phase.BACKGROUND, run)
    for role in ROLES:
        yield Case(f"loops {role}", Phase.BACKGROUND, partial(until_quiet, partial(run_loops, role)))
