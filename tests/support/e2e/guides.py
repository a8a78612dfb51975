"""Read the manual's shell blocks and run them in Bash."""

from __future__ import annotations

import asyncio
import os
import re
import signal
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryFile

from support.e2e import prefork
from support.paths import ROOT


def read_guide(name: str, lang: str = "en") -> str:
    return (ROOT / "docs" / lang / f"{name}.md").read_text(encoding="utf-8")


def shell_blocks(text: str) -> list[str]:
    return re.findall(r"```sh\n(.*?)```", text, re.DOTALL)


async def run_shell(
    script: str, folder: Path, environ: dict[str, str], timeout_seconds: float = 120.0
) -> tuple[int, str]:
    """Run a script until its first failure, and end its background jobs. Return its code and output."""
    with TemporaryFile() as output:
        process = await asyncio.create_subprocess_exec(
            *("bash", "-euc", script),
            cwd=folder,
            env=environ | {"PATH": f"{prefork.launchers()}:{environ['PATH']}"},
            pass_fds=[prefork.server().fileno()],
            stdin=asyncio.subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
        try:
            with suppress(TimeoutError):  # the script is killed below, and its output shows where it waited
                await asyncio.wait_for(process.wait(), timeout_seconds)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
        code = await process.wait()
        output.seek(0)
        return code, output.read().decode()
