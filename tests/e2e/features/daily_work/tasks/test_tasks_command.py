"""`medmost tasks` and `medmost records show` use the console's words."""

import json
from pathlib import Path

import pytest

from support.e2e.processes import command, simulator_process

pytestmark = pytest.mark.slow


async def test_tasks_are_listed_and_a_record_has_the_patient_pages_reason(tmp_path: Path) -> None:
    async with simulator_process(tmp_path, people=10) as systems:
        await command(systems, "sync")
        listed = await command(systems, "tasks", MEDMOST_LANG="en", COLUMNS="300")
        assert (listed.code, "Conflict in “" in listed.out, "shift lead" in listed.out) == (1, True, True)
        task = json.loads((await command(systems, "tasks", "--json")).out)[0]
        shown = await command(systems, "tasks", task["id"], MEDMOST_LANG="en", COLUMNS="300")
        assert (shown.code, shown.out.splitlines()[0]) == (0, task["title"]["en"])
        number = next(iter((await systems.export("emias", "results")).values()))["policyNumber"]
        cards = json.loads((await command(systems, "records", "show", number, "--json")).out)
        reasons = {card["explanation"].get("en") for card in cards if card["kind"] == "result"}
        assert reasons == {"the policy has never been linked"}
        usage = (await command(systems, "--help", MEDMOST_LANG="en")).out
        assert ("safety-stops" in usage, "brakes" in usage) == (True, False)
