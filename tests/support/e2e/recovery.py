"""Commands and checks for the tests of recovery."""

import asyncio
import logging
from pathlib import Path
from typing import Any

import structlog
from typer.testing import CliRunner

from medmost.cli.lazy_commands import prune_commands
from medmost.cli.main import app
from support.e2e.processes import (
    CommandResult,
    Systems,
)


async def run_command(
    target: Systems | Path, *arguments: str, code: int = 0, **environ: str
) -> CommandResult:
    """Run a command and assert that it exits with `code`.

    The command runs in this process, which is cheaper than starting a new one.
    """
    directory = target.folder if isinstance(target, Systems) else target
    handlers = logging.getLogger().handlers[:]
    result = await asyncio.to_thread(
        CliRunner().invoke,
        prune_commands(app, arguments),
        list(arguments),
        env={"MEDMOST_CONFIG": str(directory), **environ},
    )
    logging.getLogger().handlers[:] = handlers
    structlog.reset_defaults()
    outcome = CommandResult(result.exit_code, result.stdout, result.stderr)
    assert outcome.code == code, f"{outcome}\n{result.exception!r}"
    return outcome


async def synced_policy(systems: Systems, skip: int = 0) -> tuple[str, str]:
    """Return the Gosuslugi and EMIAS IDs of a policy that is in sync."""
    listed = (await get_status(systems))["kinds"]["policy"]["named"]
    waits = {ref for rows in listed.values() for row in rows for ref in row.values()}
    gosuslugi_refs = {
        row["Номер полиса"]: ref for ref, row in (await systems.export("gosuslugi", "policies")).items()
    }
    emias_refs = {
        row["policyNumber"]: ref for ref, row in (await systems.export("emias", "policies")).items()
    }
    ref_pairs = [(gosuslugi_refs[n], emias_refs[n]) for n in sorted(set(gosuslugi_refs) & set(emias_refs))]
    return [pair for pair in ref_pairs if not set(pair) & waits][skip]


async def get_status(systems: Systems, code: int = 0) -> dict[str, Any]:
    return dict((await run_command(systems, "status", "--json", code=code)).json())


async def has_phone(systems: Systems, ref: str, phone: str) -> bool:
    return (await systems.record("emias", "policies", ref) or {}).get("phone") == phone
