"""Tests that the systems converge after each simulator fault, alone and in combination.

The faults are injected during simulated user activity. `make chaos ARGS=--faults` runs them for longer.
"""

import asyncio
import os
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from medmost_stand.faults.table import DOCUMENT_EFFECTS, EFFECTS
from support.e2e import prefork
from support.e2e.assert_in_sync import wait_until_in_sync
from support.e2e.every_fault import FAULT_PARAMETERS, SETTINGS, FaultEnv, every_fault, wait_for_recovery
from support.e2e.processes import SYSTEMS, Body, Systems, link_all_citizens, medmost, simulator_process
from support.e2e.user_actions import plain, policies_at_both

SECONDS = 3.0
MIXTURE = 20.0
BEFORE = 10
"""Number of faults injected in the first environment, before the combined run.

The rest use a second environment. Some of them return wrong data without changing the record's version, and
only an audit can repair the result.
"""
SEED = int(os.environ.get("MEDMOST_FAULTS_SEED") or 5)
SHORT_READ_BACK = prefork.setup(
    "from medmost.sync.outbound import results; results.WRONG_RECORD_RETRY_SECONDS /= 10"
)
"""Shortens the minute that a write waits for its read-back after a response for the wrong record."""


def short_overlap(mixture_seconds: float) -> dict[str, str]:
    """Return settings for a polling overlap that is shorter than the default of 60 polling cycles.

    It must outlast the longest fault. A result that arrives with an extra field is held as invalid until a
    later polling cycle lists it without that field.
    """
    seconds = max(SECONDS, mixture_seconds) + 10
    return {f"MEDMOST_SYSTEMS__{system.upper()}__OVERLAP": str(seconds) for system in SYSTEMS}


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def fault_env(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[FaultEnv]:
    """Start both systems and medmost, and wait until they are in sync."""
    async with simulator_process(tmp_path_factory.mktemp("simulator"), people=10, seed=SEED) as systems:
        linked = {str(citizen["policy_number"]) for citizen in await link_all_citizens(systems)}
        async with medmost(systems, poll=(2, 2), **SETTINGS) as service:
            await wait_until_in_sync(systems, service, linked)
            yield FaultEnv(systems, service, linked, 0)


@pytest.mark.slow
@pytest.mark.timeout(600)
async def test_systems_converge_after_each_fault(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Inject each fault for three seconds, and six faults together for twenty.

    Simulated users perform ten actions per second. Two environments run concurrently.
    """
    parts = (tuple(FAULT_PARAMETERS)[:BEFORE], MIXTURE), (tuple(FAULT_PARAMETERS)[BEFORE:], 0.0)
    for number in range(len(parts)):
        (tmp_path / str(number)).mkdir()
    with capsys.disabled():
        results = await asyncio.gather(
            *(
                every_fault(
                    tmp_path / str(number),
                    seconds=SECONDS,
                    mixture=mixture,
                    life=10,
                    people=40,
                    seed=SEED + number,
                    together=6,
                    only=effects,
                    environ=SHORT_READ_BACK | short_overlap(mixture),
                )
                for number, (effects, mixture) in enumerate(parts)
            )
        )
    fault_runs = [fault_run for fault_env in results for fault_run in fault_env]
    assert all(fault_run.fired > 0 for fault_run in fault_runs), [str(fault_run) for fault_run in fault_runs]
    assert sum(fault_run.user_actions for fault_run in fault_runs) > 500


@pytest.mark.slow
@pytest.mark.asyncio(loop_scope="module")
@pytest.mark.parametrize("system", SYSTEMS)
async def test_systems_converge_after_partial_batch(fault_env: FaultEnv, system: str) -> None:
    """Synchronize the successful part of another client's batch, and then the retried remainder."""
    changes = await changed_policies(fault_env.systems, system)
    await fault_env.systems.faults(system, {"effect": "bulk-partial"})
    statuses = await batch(fault_env.systems, system, changes)
    assert sorted(statuses) == [200, 200, 503, 503]
    await fault_env.systems.faults(system)
    await wait_for_recovery(fault_env, ["bulk-partial"])
    failed_changes = [change for change, status in zip(changes, statuses, strict=True) if status == 503]
    assert await batch(fault_env.systems, system, failed_changes) == [200, 200]
    await wait_for_recovery(fault_env, ["bulk-partial"])


async def changed_policies(systems: Systems, system: str) -> list[Body]:
    """Return four batch operations, each changing a policy field that this system owns."""
    field_names = {
        "gosuslugi": ("Электронная почта", "редакция", 1),
        "emias": ("validTo", "version", 2),
    }
    name, version, index = field_names[system]
    records = await systems.export(system, "policies")
    changed = []
    for number, policy in enumerate(sorted(await policies_at_both(systems, 4))):
        record = records[policy[index]]
        value = "2031-12-31" if system == "emias" else f"batch-{number}@post.example"
        changed.append(
            {
                "method": "PUT",
                "id": policy[index],
                version: record[version],
                "record": plain(record) | {name: value},
            }
        )
    return changed


async def batch(systems: Systems, system: str, operations: list[Body]) -> list[int]:
    """Send a batch as the registered client and return the status of each operation."""
    token = await systems.call(system, "POST", "/stand/tokens", {"kind": "valid"})
    headers = {"Authorization": f"Bearer {token['access_token']}"}
    headers["X-API-Key"] = (systems.folder / "secrets" / "emias.api-key").read_text().strip()
    sent, results_key, path = {
        "gosuslugi": ("operations", "results", "/api/exchange/v1/policies/batch"),
        "emias": ("items", "items", "/api/v1/policies:batch"),
    }[system]
    async with systems.session.post(
        systems.urls[system] + path, json={sent: operations}, headers=headers
    ) as response:
        assert response.status in (200, 207), await response.text()
        return [row["status"] for row in (await response.json())[results_key]]


def test_every_simulator_fault_is_covered() -> None:
    # The excluded faults are covered by the batch and document tests.
    assert set(FAULT_PARAMETERS) == set(EFFECTS) - {"bulk-partial"} - DOCUMENT_EFFECTS
