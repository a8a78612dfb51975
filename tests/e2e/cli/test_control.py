"""Tests for the control socket and the database lock.

Commands are forwarded to the process that holds the lock. A second server refuses to start, and the first one
shuts down on request.
"""

import asyncio
import stat
import uuid
from collections.abc import AsyncIterator

import pytest
import pytest_asyncio

from support.e2e.processes import (
    SYSTEMS,
    Systems,
    command,
    link_all_citizens,
    medmost,
    run_operation,
    simulator_process,
)
from support.e2e.user_actions import find_record, ok, policies_at_both, wait_for_initial_sync

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.slow]
HOURLY_POLL = (3600, 3600)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def systems(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Systems]:
    async with simulator_process(tmp_path_factory.mktemp("control"), people=20, seed=19) as simulator:
        for system in SYSTEMS:
            await simulator.faults(system, {"effect": "webhook-lost"})
        yield simulator


async def test_commands_are_forwarded_to_running_process(systems: Systems) -> None:
    async with medmost(systems, poll=HOURLY_POLL) as service:
        await wait_for_initial_sync(service)
        socket = systems.folder / "medmost.sock"
        assert stat.S_ISSOCK(socket.stat().st_mode)
        assert stat.S_IMODE(socket.stat().st_mode) == 0o600

        linked = await link_all_citizens(systems)
        rows = await run_operation(systems, "link.list", values=True)
        assert {row["policy_number"] for row in rows} == {person["policy_number"] for person in linked}

        number, gosuslugi_ref, _ = (await policies_at_both(systems, 1))[0]
        email = f"{uuid.uuid4().hex[:10]}@post.example"
        await systems.change("gosuslugi", "policies", gosuslugi_ref, **{"Электронная почта": email})
        result = await ok(systems, "sync", "--kind", "policy", "--json")
        assert result["read"] >= 1
        assert await find_record(systems, "emias", "policies", policyNumber=number, email=email)

        status = await ok(systems, "status", "--json")
        assert status["healthy"] is True
        # Only the running process knows the time of the next poll.
        assert status["kinds"]["policy"]["next_poll_seconds"] > 1000
        assert set(status["kinds"]) == set((await service.status())["kinds"])

        second = await command(systems, "run")
        assert second.code == 2, str(second)
        assert "MM-STATE-BUSY" in second.err
        assert "уже открыта" in second.err
        assert len(second.err.strip().splitlines()) == 1
        assert (await service.status())["healthy"] is True  # the first process is unaffected
        assert (await run_operation(systems, "stage.show"))["policy"]["stage"] == "full"

        async with asyncio.timeout(10):  # sleeping background tasks must not delay the shutdown
            assert await service.process.stop() == 0
        assert not socket.exists()


async def test_commands_work_after_a_kill(systems: Systems) -> None:
    """The stale socket and the lock of a killed process do not block commands."""
    async with medmost(systems, poll=HOURLY_POLL) as service:
        await wait_for_initial_sync(service)
        await service.process.kill()
    assert (systems.folder / "medmost.sock").exists()
    status = await ok(systems, "status", "--json")
    assert status["kinds"]["policy"]["level"] > 0
    number, gosuslugi_ref, _ = (await policies_at_both(systems, 1))[0]
    email = f"{uuid.uuid4().hex[:10]}@post.example"
    await systems.change("gosuslugi", "policies", gosuslugi_ref, **{"Электронная почта": email})
    await ok(systems, "sync", "--kind", "policy")
    assert await find_record(systems, "emias", "policies", policyNumber=number, email=email)
