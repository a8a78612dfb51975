"""Tests that concurrent writes are sent in one bulk request and have independent results."""

import asyncio
import gc
import weakref
from collections.abc import AsyncIterator

import msgspec
import pytest

from contract.system_harness import SystemHarness, change, creation, running
from medmost.domain.errors import Refused, Stale, Transient
from medmost.domain.record import Side
from medmost.systems.adapter.bulk import _Batch
from medmost.systems.contract import Write
from medmost.systems.http.pacing import Caller, calling_as

BULK = {Side.GOSUSLUGI: "/api/exchange/v1/policies/batch", Side.EMIAS: "/api/v1/policies:batch"}


@pytest.fixture(params=list(Side))
async def remote(request: pytest.FixtureRequest) -> AsyncIterator[SystemHarness]:
    async with running(request.param) as harness:
        yield harness


async def together(system, *writes):
    """Send the writes concurrently and return the observation or the exception for each."""
    return await asyncio.gather(*map(system.write, writes), return_exceptions=True)


async def test_each_write_in_bulk_request_has_own_result(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    invalid, _ = remote.invalid_document(remote.copy_of(policy, 502))
    invalid_writes = [
        msgspec.structs.replace(creation(remote, policy, 502, key=key), doc=invalid) for key in ("c2", "c3")
    ]
    changed, stale, created, rejected = await together(
        system,
        change(remote, policy, 7654321),
        change(remote, policy, 1111111, key="k2"),
        creation(remote, policy, 501),
        invalid_writes[0],
    )
    assert (changed.ref, changed.version) == (policy.ref, policy.version + 1)
    assert changed.doc == remote.with_phone(changed.doc, 7654321)
    assert isinstance(stale, Stale)
    assert created.origin == "mm-501"
    assert isinstance(rejected, Refused)
    assert rejected.said == await rejection_code(remote, invalid_writes[1])
    assert await remote.calls_to(BULK[remote.side]) == 1
    assert [effect["key"] for effect in await remote.effects()] == ["k1", "c1"]


async def rejection_code(remote: SystemHarness, write: Write) -> str:
    """Return the code with which the system rejects the write if it is sent individually."""
    with pytest.raises(Refused) as caught:
        await remote.adapter().write(write)
    return caught.value.said


async def test_sent_batch_is_freed_without_garbage_collection(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    callers = []

    async def create(number: int) -> None:
        caller = Caller()
        callers.append(weakref.ref(caller))
        with calling_as(caller):
            await system.write(creation(remote, policy, number, key=f"c{number}"))

    gc.disable()
    try:
        await asyncio.gather(*map(create, (501, 502, 503)))
        # The connection retains the context of the writer that started the batch.
        assert [caller() for caller in callers[1:]] == [None, None]
        retained = [batch for batch in gc.get_objects() if type(batch) is _Batch]
        assert not any(batch.writes or hasattr(batch, "caller") for batch in retained)
    finally:
        gc.enable()
    assert await remote.calls_to(BULK[remote.side]) == 1


async def test_single_write_is_not_sent_in_bulk(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    await remote.adapter().write(change(remote, policy, 7654321))
    assert await remote.calls_to(BULK[remote.side]) == 0


async def test_creates_retried_after_lost_bulk_response_are_not_duplicated(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    writes = [creation(remote, policy, number, key=f"c{number}") for number in (501, 502, 503)]
    await remote.faults({"method": "POST", "effect": "answer-lost", "count": 1})
    lost = await together(system, *writes)
    assert all(isinstance(outcome, Transient) and outcome.arrived for outcome in lost)
    repeated = [await system.write(write) for write in writes]
    assert [observation.origin for observation in repeated] == ["mm-501", "mm-502", "mm-503"]
    assert len(await remote.effects()) == len(writes)


async def test_unfinished_bulk_writes_count_as_possibly_arrived(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    await remote.faults({"effect": "bulk-partial", "done": 0.5})
    writes = [creation(remote, policy, number, key=f"c{number}") for number in range(501, 505)]
    results = await together(system, *writes)
    undone = [outcome for outcome in results if isinstance(outcome, Transient)]
    assert len(undone) == len(await remote.effects()) == 2
    assert all(outcome.arrived for outcome in undone)


async def test_writes_are_sent_individually_if_bulk_is_unsupported(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    await remote.faults({"path": BULK[remote.side], "effect": "status", "code": 404})
    for first in (501, 601):
        writes = [creation(remote, policy, number, key=f"c{number}") for number in (first, first + 1)]
        assert [observation.origin for observation in await together(system, *writes)] == [
            sent_write.origin for sent_write in writes
        ]
    assert await remote.calls_to(BULK[remote.side]) == 1


async def test_writes_are_sent_individually_after_bulk_failure(remote: SystemHarness) -> None:
    """A single record may have caused the entire request to fail."""
    policy = await remote.some_policy()
    system = remote.adapter()
    await remote.faults({"path": BULK[remote.side], "effect": "status", "code": 500})
    lost = await together(system, creation(remote, policy, 501), creation(remote, policy, 502, key="c2"))
    assert all(isinstance(outcome, Transient) for outcome in lost)
    assert not any(outcome.explanation for outcome in lost)  # it could quote the other patient's record
    created = await together(
        system, creation(remote, policy, 503, key="c3"), creation(remote, policy, 504, key="c4")
    )
    assert [observation.origin for observation in created] == ["mm-503", "mm-504"]


async def test_bulk_failure_after_all_writers_timed_out_logs_no_traceback(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    await remote.faults({"path": BULK[remote.side], "effect": "status", "code": 500})
    unhandled: list[str] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: unhandled.append(context["message"]))
    writers = [
        asyncio.create_task(system.write(creation(remote, policy, number, key=f"c{number}")))
        for number in (501, 502)
    ]
    while not (batches := [task for task in asyncio.all_tasks() if "BulkWrites._send" in repr(task)]):
        await asyncio.sleep(0)
    for writer in writers:
        writer.cancel()
    await asyncio.wait([*writers, *batches])
    batches[0].__del__()  # logs an unretrieved error; the idle connection would postpone this call
    assert (await remote.calls_to(BULK[remote.side]), unhandled) == (1, [])


async def test_canceled_batch_logs_no_traceback_and_later_writes_succeed(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    unhandled: list[str] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: unhandled.append(context["message"]))
    writers = [
        asyncio.create_task(system.write(creation(remote, policy, number, key=f"c{number}")))
        for number in (501, 502)
    ]
    while not (batches := [task for task in asyncio.all_tasks() if "BulkWrites._send" in repr(task)]):
        await asyncio.sleep(0)
    await asyncio.sleep(0)
    batches[0].cancel()
    await asyncio.wait([*writers, *batches])
    await system.write(creation(remote, policy, 503, key="c503"))
    assert (batches[0].cancelled(), unhandled) == (True, [])
