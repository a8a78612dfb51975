"""Tests for changing the Gosuslugi channel of a kind that already has records."""

from pathlib import Path

import pytest

from support.e2e.processes import command, simulator_process

pytestmark = pytest.mark.slow
NONE = {"MEDMOST_SYSTEMS__GOSUSLUGI__CHANNELS__SCHEDULE": "none"}


async def test_changed_channel_is_rejected_until_old_records_are_purged(tmp_path: Path) -> None:
    async with simulator_process(tmp_path, people=10) as systems:
        await command(systems, "sync")
        rejected = await command(systems, "sync", **NONE)
        assert (rejected.code, "MM-CHANNEL-CHANGED" in rejected.err) == (2, True), str(rejected)
        early = await command(systems, "channel", "forget", "schedule", **NONE)
        assert (early.code, "MM-CHANNEL-BUSY" in early.err) == (2, True), str(early)
        assert (await command(systems, "stage", "set", "schedule", "stopped", **NONE)).code == 0
        reset_result = (await command(systems, "channel", "forget", "schedule", "--json", **NONE)).json()
        assert reset_result["forgotten"] > 0
        last_before = await systems.last_effect("gosuslugi")
        await command(systems, "stage", "set", "schedule", "full", **NONE)
        await command(systems, "stage", "approve", "schedule", SUDO_USER="boris", **NONE)
        await command(systems, "sync", "--kind", "schedule", **NONE)
        kinds = (await command(systems, "status", "--json", **NONE)).json()["kinds"]
        assert (kinds["schedule"]["stage"], kinds["schedule"]["behind"], kinds["schedule"]["foreign"]) == (
            "full",
            0,
            0,
        ), kinds["schedule"]
        assert await systems.last_effect("gosuslugi") == last_before
        audited = (await command(systems, "audit", "--kind", "schedule", "--json", **NONE)).json()
        assert (audited["findings"], audited["foreign"]) == ([], [])
