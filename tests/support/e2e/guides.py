"""Read the manual's shell blocks and run them in Bash."""

import asyncio
import json
import os
import re
import shlex
import signal
import sys
from collections import defaultdict
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryFile

from support.documented_commands import calls, logical_lines, shell_blocks
from support.e2e import prefork
from support.paths import ROOT

NUMBERED_STEP = re.compile(r"^## \d\. .*?(?=^## )", re.MULTILINE | re.DOTALL)


def read_guide(name: str, lang: str = "en") -> str:
    return (ROOT / "docs" / lang / f"{name}.md").read_text(encoding="utf-8")


def guide_names() -> list[str]:
    return sorted(page.stem for page in (ROOT / "docs" / "en").glob("*.md"))


def walk_steps(lang: str = "en", *, rest: bool = False) -> list[str]:
    """Return the text of each step from an empty server to the first audit, without the rehearsal.

    The subsections of *Installation* are for a clinic with a REST API, and are included if `rest` is true.
    """
    installation, going_live = (
        NUMBERED_STEP.findall(read_guide(name, lang)) for name in ("installation", "going-live")
    )
    return [
        *(step if rest else step.partition("\n### ")[0] for step in installation),
        *(step.partition("\n### ")[0] for step in going_live[1:]),
    ]


def walk_commands(lang: str = "en", *, rest: bool = False) -> list[str]:
    """Return the `medmost` commands of `walk_steps`, in order."""
    blocks = shell_blocks("".join(walk_steps(lang, rest=rest)))
    lines = [line for block in blocks for line in logical_lines(block) if not line.startswith("medmost()")]
    commands = [shlex.join(call) for line in lines for call in calls(line)]
    return [command for command in commands if not (rest and command.endswith("--emias fhir-r4"))]


def record_commands(transcript: Path) -> str:
    """Return shell code that runs the later `medmost` commands in a terminal, and records their output."""
    recorder = Path(__file__).with_name("terminal_recorder.py")
    record = shlex.join([sys.executable, "-IS", str(recorder), str(transcript)])
    return f"""
    medmost() {{
      case "$*" in
        run) exec medmost run ;;  # a background job, which must receive the script's signals
        *--json*) command medmost "$@" ;;
        *) {record} medmost "$@" ;;
      esac
    }}
    """


def recorded_output(transcript: Path) -> dict[str, str]:
    """Return the output of each recorded command. The runs of a repeated command are concatenated."""
    outputs = defaultdict[str, str](str)
    for command, output in map(json.loads, transcript.read_text("utf-8").splitlines()):
        outputs[command] += output
    return outputs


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
