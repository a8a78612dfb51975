"""Group commit: concurrent units of work share a transaction, but not each other's failures."""

import asyncio
from functools import partial

import pytest

from medmost.domain.errors import Unusable
from medmost.store import settings
from medmost.store.grouped_work import GroupedWork
from medmost.translation import verbatim
from support.memory.app import memory_env


def put(tx, name: str) -> str:
    settings.set_setting(tx, name, (settings.setting(tx, name) or "") + "x")
    if name == "bad":
        raise ValueError(name)
    return name


@pytest.mark.parametrize(("middle", "transactions", "stored"), [("b", 1, "x"), ("bad", 4, None)])
async def test_each_unit_is_committed_once_unless_it_fails(tmp_path, middle, transactions, stored) -> None:
    async with memory_env(tmp_path) as env:
        calls = []
        groups = GroupedWork(lambda work: calls.append(work) or env.database.write(work))
        names = ["a", middle, "c"]
        results = await asyncio.gather(
            *(groups.run(partial(put, name=name)) for name in names), return_exceptions=True
        )
        assert list(map(str, results)) == names
        assert isinstance(results[1], ValueError) == (stored is None)
        values = await env.database.read(lambda tx: [settings.setting(tx, name) for name in names])
        assert (values, len(calls)) == (["x", stored, "x"], transactions)


async def test_items_of_one_function_are_passed_together() -> None:
    async def write(work):
        return work(None)

    def numbered(_, items):
        return [(item, len(items)) for item in items]

    groups = GroupedWork(write)
    calls = groups.run_batched(numbered, "a"), groups.run(lambda _: "b"), groups.run_batched(numbered, "c")
    assert await asyncio.gather(*calls) == [("a", 2), "b", ("c", 2)]


async def test_group_with_an_unknown_outcome_is_not_repeated() -> None:
    calls = []

    async def write(work):
        calls.append(work)
        raise Unusable("MM-STATE-UNKNOWN", verbatim("no response"))

    groups = GroupedWork(write)
    results = await asyncio.gather(groups.run(print), groups.run(print), return_exceptions=True)
    assert ([type(result) for result in results], len(calls)) == ([Unusable, Unusable], 1)


async def test_canceled_caller_does_not_affect_the_others() -> None:
    started, ended = asyncio.Event(), asyncio.Event()
    done = []

    async def write(work):
        started.set()
        await ended.wait()
        return work(None)

    groups = GroupedWork(write)

    def submit(number: int) -> asyncio.Task[None]:
        return asyncio.create_task(groups.run(lambda _: done.append(number)))

    tasks = [submit(0), submit(1)]
    await started.wait()
    tasks += [submit(2), submit(3)]
    await asyncio.sleep(0)
    tasks[0].cancel()
    tasks[2].cancel()
    ended.set()
    await asyncio.gather(tasks[1], tasks[3])
    assert done == [0, 1, 3]
