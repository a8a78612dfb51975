"""Group commit for small units of work that many tasks submit at the same time."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextvars import copy_context
from typing import Any, Final, NamedTuple

from medmost.domain.errors import Unusable
from medmost.store.transaction import Transaction

type BatchWork[Item, T] = Callable[[Transaction, list[Item]], Sequence[T]]
"""A unit of work that returns one result for each item."""
MAX_GROUP_SIZE: Final = 16
"""Limits how long other writers wait for a group."""


class _Job(NamedTuple):
    work: BatchWork[Any, Any]
    item: Any
    result: asyncio.Future[Any]


def _run_jobs(tx: Transaction, jobs: Sequence[_Job]) -> list[Any]:
    results = {
        work: iter(work(tx, [job.item for job in jobs if job.work == work]))
        for work in dict.fromkeys(job.work for job in jobs)
    }
    return [next(results[job.work]) for job in jobs]


class GroupedWork:
    """Runs the units of work that arrive during one transaction in the next one.

    A unit that raises an exception rolls back its group, whose units then get a transaction each.
    """

    def __init__(self, write: Callable[[Callable[[Transaction], list[Any]]], Awaitable[list[Any]]]) -> None:
        self._write = write
        self._waiting: list[_Job] = []
        self._runner: asyncio.Task[None] | None = None

    async def run[T](self, work: Callable[[Transaction], T]) -> T:
        """Return the result of `work` once it is committed."""
        context = copy_context()
        return await self.run_batched(lambda tx, _: [context.run(work, tx)], None)

    async def run_batched[Item, T](self, work: BatchWork[Item, T], item: Item) -> T:
        """Return the result for `item`. A group calls `work` once, with the items of all its callers."""
        result: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self._waiting.append(_Job(work, item, result))
        if self._runner is None or self._runner.done():
            self._runner = asyncio.create_task(self._run_waiting())
        return await result

    async def _run_waiting(self) -> None:
        group: list[_Job] = []
        try:
            while group := self._waiting[:MAX_GROUP_SIZE]:
                del self._waiting[:MAX_GROUP_SIZE]
                await self._commit(group)
        finally:
            for job in (*group, *self._waiting):
                job.result.cancel()

    async def _commit(self, group: Sequence[_Job]) -> None:
        if not (jobs := [job for job in group if not job.result.done()]):
            return
        try:
            values = await self._write(lambda tx: _run_jobs(tx, jobs))
        except asyncio.CancelledError:
            raise
        except BaseException as error:
            # After a failure of the database, the group may have been committed.
            is_from_work = isinstance(error, Exception) and not isinstance(error, Unusable)
            for job in jobs:
                if is_from_work and len(jobs) > 1:
                    await self._commit([job])
                elif not job.result.done():
                    job.result.set_exception(error)
            return
        for job, value in zip(jobs, values, strict=True):
            if not job.result.done():
                job.result.set_result(value)
