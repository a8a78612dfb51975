"""A fast path for `medmost status` that queries the running service without importing other commands."""

import os
import sys
from collections.abc import Sequence
from pathlib import Path

import msgspec
import orjson

from medmost.domain.errors import MedmostError
from medmost.operations.progress import no_progress
from medmost.terminal.config import load, print_config_warnings, print_restart_warning
from medmost.terminal.control_client import send_to_server


class StatusOptions(msgspec.Struct):
    config: Path | None = None
    json: bool = False


def quick_status(args: Sequence[str]) -> int | None:
    """Run `status` and return its exit code.

    Return None without printing anything if the full CLI must handle the call. That is the case for any other
    command line, if the service is not running, and after an error.
    """
    options = _parse_options(args)
    if options is None:
        return None
    changed: list[str] = []
    try:
        config = load(options.config)
        outcome = send_to_server(config.folder, "status", {}, no_progress, on_changed_files=changed.extend)
    except MedmostError:
        return None
    if outcome is None:
        return None
    print_config_warnings(config)
    code, status = outcome
    if options.json:
        sys.stdout.write(orjson.dumps(status, option=orjson.OPT_INDENT_2).decode() + "\n")
    else:
        from medmost.config.system_files import use_configured_titles
        from medmost.features.daily_work.status.cli import print_status
        from medmost.features.daily_work.status.schemas import Status
        from medmost.terminal.responses import typed

        use_configured_titles(config)
        typed(Status, print_status)(status)
    print_restart_warning(changed)
    return code


def _parse_options(args: Sequence[str]) -> StatusOptions | None:
    """Parse the options of `status`. Return None for other commands and for arguments that need Typer."""
    if args[:1] in (["--lang=ru"], ["--lang=en"]):
        os.environ["MEDMOST_LANG"] = args[0][-2:]
        args = args[1:]
    elif args[:2] in (["--lang", "ru"], ["--lang", "en"]):
        os.environ["MEDMOST_LANG"] = args[1]
        args = args[2:]
    if args[:1] != ["status"]:
        return None
    options = StatusOptions()
    remaining = iter(args[1:])
    for arg in remaining:
        name, _, value = arg.partition("=")
        if arg == "--json":
            options.json = True
        elif name == "--config" and (value := value or next(remaining, "")) and not value.startswith("-"):
            options.config = Path(value)
        else:
            return None
    return options
