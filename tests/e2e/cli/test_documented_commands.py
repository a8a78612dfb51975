"""Run the inspection commands from the documentation as written, against a freshly migrated simulator.

The tutorials and the backup guide have their own tests, which follow the steps in order.
"""

from pathlib import Path

import pytest

from support.documented_commands import PAGES, calls, shell_lines
from support.e2e.processes import command, simulator_process

pytestmark = pytest.mark.slow
COMMAND_PREFIXES = (
    "migrate",
    "audit",
    "status",
    "check",
    "config show",
    "mapping check",
    "mapping diff",
    "stage show",
    "entries list",
    "entries corrections",
    "entries numbers",
    "journal export",
    "dictionaries list",
    "documents list",
    "conflicts list",
)
"""Commands that require nothing except reachable systems."""
COMMANDS = sorted(
    {
        tuple(args)
        for page in PAGES
        if page.parent.name == "en" and page.stem not in ("index", "backup")
        for line in shell_lines(page)
        for program, *args in calls(line)
        if program == "medmost" and " ".join(args).startswith(COMMAND_PREFIXES) and "kinds-new" not in args
    },
    key=lambda args: COMMAND_PREFIXES.index(
        next(prefix for prefix in COMMAND_PREFIXES if " ".join(args).startswith(prefix))
    ),
)


@pytest.mark.timeout(900)
async def test_documented_commands_run_as_written(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert len(COMMANDS) > 12
    monkeypatch.chdir(tmp_path)
    async with simulator_process(tmp_path, people=12) as systems:
        failures = {}
        for args in COMMANDS:
            if "referral" in args:
                continue  # this kind exists only after following the page that adds it
            result = await command(systems, *args)
            if result.code not in (0, 1) or "Traceback" in result.err:  # 1 means that there are findings
                failures[args] = str(result)
    assert failures == {}
    report_files = {arg for args in COMMANDS for arg in args if arg.endswith((".html", ".xlsx"))}
    assert report_files <= {path.name for path in tmp_path.iterdir()}
