"""`medmost status` without the rest of the command line."""

from __future__ import annotations

import os
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import msgspec
import orjson

from medmost.domain.errors import MedmostError
from medmost.features.status.schemas import ShowStatus
from medmost.operations.progress import no_progress
from medmost.terminal.config import load, warn_about
from medmost.terminal.control_client import ask

if TYPE_CHECKING:
    from medmost.config import Config


class StatusOptions(msgspec.Struct):
    config: Path | None = None
    json: bool = False


def quick_status(words: Sequence[str]) -> int | None:
    """Answers `status` and returns its exit code.

    Returns None, with nothing said yet, where the whole program has to do it: for any other command line,
    and where something is wrong.
    """
    options = _options(words)
    if options is None:
        return None
    try:
        config = load(options.config)
        answer = ask(config.folder, "status", {}, no_progress) or _at_rest(config)
    except MedmostError:
        return None
    if answer is None:
        return None
    warn_about(config)
    code, status = answer
    if options.json:
        sys.stdout.write(orjson.dumps(status, option=orjson.OPT_INDENT_2).decode() + "\n")
    else:
        from medmost.config.system_files import use_own_titles
        from medmost.features.status import cli as show
        from medmost.features.status import cli as show_state

        use_own_titles(config)
        (show_state if sys.stdout.isatty() else show).status(status)
    return code


def _at_rest(config: Config) -> tuple[int, Any] | None:
    """Answers where nobody is at work."""
    import asyncio

    from medmost.features.status.offline import status_at_rest

    status = asyncio.run(status_at_rest(config))
    return None if status is None else (ShowStatus().exit_code(status), msgspec.to_builtins(status))


def _options(words: Sequence[str]) -> StatusOptions | None:
    """Returns the options of `status`; None for another command, or for words that typer has to judge."""
    if words[:1] in (["--lang=ru"], ["--lang=en"]):
        os.environ["MEDMOST_LANG"], words = words[0][-2:], words[1:]
    elif words[:2] in (["--lang", "ru"], ["--lang", "en"]):
        os.environ["MEDMOST_LANG"], words = words[1], words[2:]
    if words[:1] != ["status"]:
        return None
    options, rest = StatusOptions(), iter(words[1:])
    for word in rest:
        name, _, value = word.partition("=")
        if word == "--json":
            options.json = True
        elif name == "--config" and (value := value or next(rest, "")) and not value.startswith("-"):
            options.config = Path(value)
        else:
            return None
    return options
