"""Test with five-second tokens: renewals never overlap, and no write is rejected.

tests/stand/test_entry_points.py checks that every simulator route rejects invalid credentials.
"""

import asyncio
import os
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest

from support.e2e.assert_in_sync import duplicate_writes, wait_until_in_sync
from support.e2e.processes import SYSTEMS, link_all_citizens, medmost, simulator_process

pytestmark = pytest.mark.slow
DURATION_SECONDS = 60 if os.environ.get("MEDMOST_FULL") else 20
TOKEN_LIFETIME_SECONDS = 5
RENEWAL_SECONDS = 0.5 * TOKEN_LIFETIME_SECONDS
"""A token is renewed one minute before it expires, but not before half of its lifetime has passed."""


async def test_short_lived_tokens_cause_no_failed_writes(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    arguments = ("--token-life", str(TOKEN_LIFETIME_SECONDS))
    async with simulator_process(tmp_path, people=10, seed=29, arguments=arguments) as systems:
        linked = {str(person["policy_number"]) for person in await link_all_citizens(systems)}
        before = {system: len(await token_issue_times(systems, system)) for system in SYSTEMS}
        async with medmost(systems, poll=(4, 4)) as service:
            for system in SYSTEMS:
                await systems.life(system, 3)
            await asyncio.sleep(DURATION_SECONDS)  # run under load while the tokens expire
            for system in SYSTEMS:
                await systems.life(system, 0)
            await wait_until_in_sync(systems, service, linked)
            metrics = await service.metrics()
            assert await service.process.stop() == 0
        summary = []
        for system in SYSTEMS:
            renewals = (await token_issue_times(systems, system))[before[system] :]
            gaps = [late - early for early, late in pairwise(renewals)]
            # The token was renewed at least once per lifetime.
            assert len(renewals) >= DURATION_SECONDS / TOKEN_LIFETIME_SECONDS
            assert min(gaps) > 0.8 * RENEWAL_SECONDS  # renewals do not overlap
            calls = (await systems.call(system, "GET", "/stand/calls"))["calls"]
            writes = [
                call
                for call in calls
                if call["method"] in ("PUT", "POST", "DELETE") and "/stand/" not in call["path"]
            ]
            assert sum(call["count"] for call in writes if call["status"] in (200, 201)) > DURATION_SECONDS
            assert [call for call in calls if call["status"] in (401, 403) or call["status"] >= 500] == []
            summary.append(f"{system}: {len(renewals)} tokens, never two within {min(gaps):.1f} s")
        failed = {
            name: value
            for name, value in metrics.items()
            if "medmost_writes_total" in name and 'outcome="wait"' in name
        }
        assert not any(failed.values()), failed
        assert await duplicate_writes(systems) == []
    with capsys.disabled():
        print("", *summary, sep="\n")  # noqa: T201  # report the measurements


async def token_issue_times(systems: Any, system: str) -> list[float]:
    """Return the times at which `system` issued tokens to medmost, in seconds."""
    tokens = await systems.call(system, "GET", "/stand/tokens")
    return [float(token["at"]) for token in tokens["issued"]]
