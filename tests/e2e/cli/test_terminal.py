"""People at a terminal of 80 columns read tables and sentences in their language, and find what they name."""

from __future__ import annotations

import fcntl
import os
import pty
import re
import struct
import sys
import termios
from asyncio import create_subprocess_exec, to_thread
from collections.abc import AsyncIterator

import pytest
import pytest_asyncio

from support.e2e.acting import policies_at_both, settled
from support.e2e.processes import Systems, ask, command, link_everyone, medmost, stand

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.slow]
WIDTH = 80
SIGNS = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]|\r")
LISTS = (
    "status", "conflicts list", "pairs list", "dead list", "brakes list", "stage show", "gate show",
    "entries list", "entries numbers", "link list", "user list", "runs list", "notify list", "shift",
    "mapping drift", "dictionaries list", "documents list", "journal verify", "audit --kind policy",
    "audit --period 7", "pause policy", "resume policy", "sync",
)  # fmt: skip
NAMES_OF_THE_CODE = re.compile(
    r"\b(gosuslugi|emias|organization|schedule|slot|visit|result|vaccination|in_flight|last_name|None)\b"
)
IN_BRACKETS = re.compile(r"\((?:[a-z-]+|\d+ %)\)|medmost [a-z-]+.*")
"""Words that commands take stand in brackets beside their meaning, or in a command to type."""


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def systems(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Systems]:
    folder = tmp_path_factory.mktemp("terminal")
    async with stand(folder, people=40, seed=5) as systems, medmost(systems, poll=(3600, 3600)) as running:
        await link_everyone(systems)
        await settled(running)
        yield systems


async def at_terminal(systems: Systems, lang: str, words: str) -> str:
    """What a terminal shows of a command, progress and errors aside."""
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("HHHH", 40, WIDTH, 0, 0))
    environ = {**os.environ, **systems.environ, "MEDMOST_CONFIG": str(systems.folder), "TERM": "xterm"}
    environ.pop("COLUMNS", None)
    process = await create_subprocess_exec(
        sys.executable, "-m", "medmost.cli.main", "--lang", lang, *words.split(" "),
        stdin=theirs, stdout=theirs, stderr=-3, env=environ,
    )  # fmt: skip
    os.close(theirs)
    shown = await to_thread(_read, ours)
    assert await process.wait() in (0, 1), f"{words}: {shown}"
    return SIGNS.sub("", shown)


def _read(end: int) -> str:
    parts = []
    while True:
        try:
            part = os.read(end, 65536)
        except OSError:  # the other end is closed
            part = b""
        if not part:
            os.close(end)
            return b"".join(parts).decode()
        parts.append(part)


@pytest.mark.timeout(600)
async def test_lists_speak_the_language_that_was_asked_for(systems: Systems) -> None:
    wrong = {}
    for words in LISTS:
        for lang in ("ru", "en"):
            shown = await at_terminal(systems, lang, words)
            plain = IN_BRACKETS.sub("", shown)
            found = [line for line in shown.splitlines() if "…" in line or line.startswith(("{", "["))]
            if lang == "ru":
                found += NAMES_OF_THE_CODE.findall(plain)
            elif words not in ("dictionaries list", "mapping drift"):  # with names that others gave
                found += re.findall("[А-Яа-яё]+", plain)
            if found or not shown.strip():
                wrong[words, lang] = found
    assert wrong == {}


async def test_a_record_is_found_by_what_people_have_at_hand(systems: Systems) -> None:
    number, gosuslugi, emias = (await policies_at_both(systems, 1))[0]
    shown = await at_terminal(systems, "ru", f"pairs show {emias}")
    assert f"Госуслуги: {gosuslugi}" in shown
    ours = re.search("№ (\\d+)", shown)
    assert ours is not None
    for name in (gosuslugi, ours[1], f"Полис {number}"):
        assert await at_terminal(systems, "ru", f"pairs show {name}") == shown, name
    assert ours[1] in await at_terminal(systems, "ru", f"pairs show {number}")
    listed = await ask(systems, "conflicts.list")
    masked = await at_terminal(systems, "ru", f"pairs show {listed[0]['key']}")
    assert str(listed[0]["pair"]) in masked
    done = await command(systems, "pairs", "show", "nothing")
    assert (done.code, "MM-CLI-SEARCH" in done.err) == (2, True)
