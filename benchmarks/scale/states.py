"""Build the states, and measure the cases on one of them."""

import asyncio
import math
import shutil
import time
from collections.abc import Sequence
from contextlib import AsyncExitStack
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Final
from unittest.mock import patch

import psycopg
import structlog

from benchmarks.scale import background, bodies, hub, limits, operations, pages, procedures, queries, town
from benchmarks.scale.case import Case, Phase
from benchmarks.scale.installation import create_files, opened
from benchmarks.scale.meter import Meter
from benchmarks.scale.multiply import multiply
from benchmarks.scale.server import Databases
from benchmarks.scale.verdict import Measurement, Results, most_buffers
from medmost import failures
from medmost.features.administration.keys import rotation
from medmost.features.daily_work.tasks import snapshot
from medmost.store import rollback
from medmost.store.backends.postgresql_replication import identity

log = structlog.get_logger("medmost.scale")
TOWN: Final = "town"
WORK: Final = "work"
"""The database and the directory that are in use. A state gets its own name when it is complete."""


class States:
    """The states in a directory. If it `is_kept`, the cases run on copies, because they change the data."""

    def __init__(self, folder: Path, databases: Databases, *, is_kept: bool) -> None:
        self._town = folder / TOWN
        self._work = folder / WORK
        self._plaintexts = folder / "plaintexts"
        self._databases = databases
        self._url = databases.url(WORK)
        self._is_kept = is_kept

    def measure(self, pairs: int, patterns: Sequence[str]) -> Results:
        """Run the cases whose names match any of the patterns on a state, which is built if necessary."""
        databases = self._databases
        name = f"city_{pairs}"
        if not databases.exists(TOWN):
            print("Synchronizing the town", flush=True)
            asyncio.run(self._build_town())
        if not databases.exists(name):
            print(f"Building {pairs:,} pairs", flush=True)
            databases.copy(TOWN, WORK)
            multiply(self._url, pairs)
            databases.rename(WORK, name)
        (databases.copy if self._is_kept else databases.rename)(name, WORK)
        with psycopg.connect(self._url) as connection:  # otherwise, medmost takes the copy for a restore
            values = (identity(connection), rollback.SERVER)
            connection.execute("UPDATE setting SET value = %s WHERE name = %s", values)
        shutil.rmtree(self._work, ignore_errors=True)
        shutil.copytree(self._town, self._work)
        print(f"Measuring {pairs:,} pairs", flush=True)
        results = asyncio.run(self._run_cases(patterns))
        databases.drop(WORK)
        return results

    async def _build_town(self) -> None:
        for folder in (self._work, self._town):
            shutil.rmtree(folder, ignore_errors=True)
        create_files(self._work)
        self._databases.create(WORK)
        with bodies.recording(self._plaintexts):
            async with opened(self._work, self._url) as installation:
                await town.populate(installation)
        self._work.rename(self._town)
        self._databases.rename(WORK, TOWN)

    async def _run_cases(self, patterns: Sequence[str]) -> Results:
        async with AsyncExitStack() as stack:
            connection = psycopg.connect(self._databases.maintenance_url, autocommit=True)
            meter = Meter(stack.enter_context(connection))
            stack.enter_context(meter.attached())
            stack.enter_context(bodies.replaying(self._plaintexts, lambda: meter.count("bodies")))
            stack.enter_context(patch.object(rotation, "PAUSE_FACTOR", 0.0))
            # The same cases must group the tasks in both states, however slow the machine is.
            stack.enter_context(patch.multiple(snapshot, ITEMS_PER_SECOND=0.001, MAX_AGE_SECONDS=math.inf))
            city = await stack.enter_async_context(opened(self._work, self._url))
            browsers = await stack.enter_async_context(pages.signed_in(city))
            cases = [
                *queries.cases(city),
                *hub.cases(city),
                *procedures.cases(city),
                *operations.cases(city),
                *pages.cases(city, browsers),
                *background.cases(city, meter, stack),
            ]
            for pattern in (*patterns, *limits.NOT_RUN, *(target.cases for target in limits.TARGETS)):
                if not any(fnmatchcase(case.name, pattern) for case in cases):
                    raise SystemExit(f"no case matches {pattern!r}")
            return {
                case.name: await _run(case, meter)
                for case in sorted(cases, key=lambda case: case.phase)
                if case.name not in limits.NOT_RUN and any(fnmatchcase(case.name, each) for each in patterns)
            }


async def _run(case: Case, meter: Meter) -> Measurement:
    """Measure a case. An exception fails it, even if medmost contains that exception."""
    started_at = time.monotonic()
    try:
        with patch.object(failures, "report", wraps=failures.report) as report:
            work = case.run(**await case.prepare())
            result = await meter.measure(work, may_cancel=case.phase is not Phase.RESTORE)
        if report.called:
            raise report.call_args.args[0]
    except Exception as error:
        log.exception("a case failed to run", case=case.name)
        result = Measurement(error=f"{type(error).__name__}: {error}")
    outcome = "failed" if result.error else "some batches" if result.is_partial else ""
    seconds = time.monotonic() - started_at
    print(
        f"  {case.name:<64}{most_buffers(result):>10,} buffers{seconds:>7.1f} s  {outcome}".rstrip(),
        flush=True,
    )
    return result
