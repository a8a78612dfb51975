"""Run the commands that docs/en/backup.md prints for PostgreSQL."""

import os
import sys
from pathlib import Path

from support.documented_commands import shell_blocks
from support.e2e.guides import read_guide, run_shell
from support.e2e.processes import Systems
from support.e2e.production import TIMEOUT_SECONDS


def section(heading: str) -> str:
    return read_guide("backup").partition(f"\n## {heading}\n")[2].partition("\n## ")[0]


async def run_on(host: Systems, script: str, release: dict[str, str] | None = None) -> tuple[int, str]:
    """Run a script on a host. With a `released_source`, its `medmost` is that release."""
    if release:
        script = f'medmost() {{ {sys.executable} -m medmost.cli.main "$@"; }}\n{script}'
    environ = {**os.environ, "MEDMOST_CONFIG": str(host.folder), **host.environ, **(release or {})}
    environ["DATABASE_URL"] = host.environ["MEDMOST_STATE__URL"]
    return await run_shell(script, host.folder, environ, TIMEOUT_SECONDS)


async def follow(
    heading: str, containing: str, host: Systems, backups: Path, release: dict[str, str] | None = None
) -> str:
    """Run one block of a section, with `backups` in place of /srv/backup. Return its output."""
    [block] = [block for block in shell_blocks(section(heading)) if containing in block]
    code, output = await run_on(host, block.replace("/srv/backup", str(backups)), release)
    assert code == 0, output
    return output
