"""Commands that the pages give for looking at things are run as they stand there,
on a stand that was just read.

The first hour and the way to live operation have tests of their own,
which do what their pages tell in its order.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from support.e2e.processes import command, stand
from unit.project.test_documented_commands import PAGES, calls, typed

pytestmark = pytest.mark.slow
PLAIN = (
    "migrate", "audit", "status", "check", "config show", "mapping check", "mapping diff", "stage show",
    "entries list",
    "entries corrections", "entries numbers", "journal export", "dictionaries list", "documents list",
    "conflicts list",
)  # fmt: skip
"""What needs nothing but systems that answer."""
COMMANDS = sorted(
    {
        tuple(words)
        for page in PAGES
        if page.parent.name == "en" and page.name != "first-hour.md"
        for line in typed(page)
        for program, *words in calls(line)
        if program == "medmost" and " ".join(words).startswith(PLAIN) and "kinds-new" not in words
    },
    key=lambda words: PLAIN.index(next(one for one in PLAIN if " ".join(words).startswith(one))),
)


@pytest.mark.timeout(900)
async def test_commands_that_look_do_so_as_written(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert len(COMMANDS) > 12
    monkeypatch.chdir(tmp_path)
    async with stand(tmp_path, people=12) as systems:
        wrong = {}
        for words in COMMANDS:
            if "referral" in words:
                continue  # the kind that the page has just added
            done = await command(systems, *words)
            if done.code not in (0, 1) or "Traceback" in done.err:  # 1: something was found
                wrong[words] = str(done)
    assert wrong == {}
    written = {word for words in COMMANDS for word in words if word.endswith((".html", ".xlsx"))}
    assert written <= {one.name for one in tmp_path.iterdir()}
