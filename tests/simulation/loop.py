"""A deterministic event loop with virtual time and a seeded scheduler.

Every callback has an owner: the environment (0) or a medmost process. The callbacks of a killed process never
run, and those of a suspended process are postponed. Executor jobs run inline as separate steps, so other
callbacks can run between the submission of a job and its result.
"""

import asyncio
import contextvars
import heapq
import random
import sys
from collections.abc import Callable
from concurrent.futures import Executor
from typing import Any

ENVIRONMENT = 0
OWNER: contextvars.ContextVar[int] = contextvars.ContextVar("owner", default=ENVIRONMENT)
MAX_STEPS = 20_000_000


class NoProgress(Exception):
    """The loop is deadlocked or has exceeded the maximum number of steps."""


class SimulatedThreadPool(Executor):
    """A thread pool whose jobs `SimLoop` runs itself. `writes` is True for the database's writer thread."""

    def __init__(self, *, writes: bool) -> None:
        self.writes = writes

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        return


class SimLoop(asyncio.BaseEventLoop):
    """An event loop with virtual time. It runs ready callbacks in random order if `shuffles` is set, else
    FIFO.
    """

    def __init__(self, rng: random.Random, *, shuffles: bool = True) -> None:
        super().__init__()
        self.rng = rng
        self.shuffles = shuffles
        self._ready: list[Any] = []  # type: ignore[assignment]  # a list allows random selection
        # A heap. The counter breaks ties, because handles cannot be compared.
        self._timers: list[tuple[float, int, Any]] = []
        self._count = 0
        self.now = 0.0
        self.steps = 0
        self.dead: set[int] = set()
        self.frozen: dict[int, float] = {}
        # Called before each step of a process; returns True if it killed the process.
        self.on_step: Callable[[int], bool] | None = None
        # Called with (owner, writes, before) around each executor job. Returns True if it killed the process.
        self.on_work: Callable[[int, bool, bool], bool] | None = None
        self.errors: list[str] = []
        self._steps_at_current_time = 0
        self._killed_tasks: list[asyncio.Task[Any]] = []
        self.environment = contextvars.copy_context()
        self.environment.run(OWNER.set, ENVIRONMENT)
        self.set_exception_handler(
            lambda _, error_context: self.errors.append(
                f"{error_context.get('message')}: {error_context.get('exception')!r}"
            )
        )

    # ------------------------------------------------------------ time
    def time(self) -> float:
        return self.now

    def jump(self, seconds: float) -> None:
        """Advance the clock without running callbacks, as if the loop were blocked."""
        self.now += seconds

    def schedule(self, delay: float, callback: Callable[..., Any], *args: Any) -> asyncio.TimerHandle:
        """Schedule a callback that belongs to the environment, so that it survives a crash."""
        return self.call_later(delay, callback, *args, context=self.environment)

    # ------------------------------------------------------------ steps
    def _run_once(self) -> None:
        ready = self._ready
        timers = self._timers
        while timers and timers[0][2]._cancelled:
            heapq.heappop(timers)[2]._scheduled = False
        if not ready and not self._stopping:  # type: ignore[attr-defined]  # set by stop()
            if not timers:
                raise NoProgress("deadlock: no callback is ready or scheduled")
            if timers[0][0] > self.now:
                self.now = timers[0][0]
                self._steps_at_current_time = 0
        while timers and timers[0][0] <= self.now:
            handle = heapq.heappop(timers)[2]
            handle._scheduled = False
            if not handle._cancelled:
                ready.append(handle)
        if ready:
            self._step(ready)

    def _step(self, ready: list[Any]) -> None:
        if self.shuffles and len(ready) > 1:
            index = int(self.rng.random() * len(ready))
            ready[index], ready[-1] = ready[-1], ready[index]
            handle = ready.pop()
        else:
            handle = ready.pop(0)
        if handle._cancelled:
            return
        self.steps += 1
        self._steps_at_current_time += 1
        if self._steps_at_current_time > 200_000 or self.steps > MAX_STEPS:
            raise NoProgress(
                f"{self._steps_at_current_time} steps without advancing the clock: {handle!r}"[:300]
            )
        owner = handle._context.get(OWNER, ENVIRONMENT)
        if owner:
            if owner in self.dead:
                return
            if (until := self.frozen.get(owner, 0.0)) > self.now:
                self.call_at(until, requeue, self, handle, context=self.environment)
                return
            if self.on_step is not None and self.on_step(owner):
                return
        handle._run()

    # ------------------------------------------------------------ BaseEventLoop overrides
    def call_soon(self, callback: Callable[..., Any], *args: Any, context: Any = None) -> asyncio.Handle:
        handle = asyncio.Handle(callback, args, self, context)
        self._ready.append(handle)
        return handle

    def call_at(self, when: float, callback: Callable[..., Any], *args: Any, context: Any = None) -> Any:
        handle = asyncio.TimerHandle(when, callback, args, self, context)
        self._count += 1
        heapq.heappush(self._timers, (when, self._count, handle))
        handle._scheduled = True  # type: ignore[attr-defined]  # as the base class does
        return handle

    def call_later(self, delay: float, callback: Callable[..., Any], *args: Any, context: Any = None) -> Any:
        return self.call_at(self.now + delay, callback, *args, context=context)

    def run_in_executor(self, executor: Any, func: Callable[..., Any], *args: Any) -> Any:
        future = self.create_future()
        self.call_soon(self._run_job, future, executor, func, args)
        return future

    def _run_job(
        self, future: asyncio.Future[Any], executor: Any, func: Callable[..., Any], args: tuple[Any, ...]
    ) -> None:
        owner = OWNER.get()
        writes = getattr(executor, "writes", False)
        if owner and self.on_work is not None and self.on_work(owner, writes, True):
            return
        try:
            result = func(*args)
        except BaseException as error:
            if not future.cancelled():
                future.set_exception(error)
            return
        if owner and self.on_work is not None and self.on_work(owner, writes, False):
            return
        if not future.cancelled():
            future.set_result(result)

    def call_soon_threadsafe(
        self, callback: Callable[..., Any], *args: Any, context: Any = None
    ) -> asyncio.Handle:
        return self.call_soon(callback, *args, context=context)

    def _process_events(self, event_list: Any) -> None:
        return

    def _write_to_self(self) -> None:
        return

    def _asyncgen_finalizer_hook(self, agen: Any) -> None:
        if not self.is_closed() and OWNER.get() not in self.dead:
            super()._asyncgen_finalizer_hook(agen)  # type: ignore[misc]  # private method of the base class

    def kill_owner(self, owner: int) -> None:
        """Mark a process as killed. Retain its tasks, because garbage collection would run their `finally`
        blocks.
        """
        self.dead.add(owner)
        for task in asyncio.all_tasks(self):
            task._log_destroy_pending = False  # type: ignore[attr-defined]  # suppresses a warning
            self._killed_tasks.append(task)

    def close_tasks(self) -> None:
        """Close all remaining coroutines and discard pending callbacks."""
        self.kill_owner(ENVIRONMENT)
        # Ignore errors from killed coroutines.
        previous_hook = sys.unraisablehook
        sys.unraisablehook = lambda _: None
        try:
            self._close_killed_tasks()
        finally:
            sys.unraisablehook = previous_hook
        self._ready.clear()
        self._timers.clear()

    def _close_killed_tasks(self) -> None:
        for task in self._killed_tasks:
            coroutine = task.get_coro()
            if coroutine is not None:
                try:
                    coroutine.close()  # type: ignore[union-attr]  # coroutines only
                # A `finally` block awaited or needed its original context.
                except RuntimeError, ValueError:
                    continue
        self._killed_tasks.clear()


def requeue(loop: SimLoop, handle: Any) -> None:
    loop._ready.append(handle)
