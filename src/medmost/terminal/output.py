"""Russian first, English on request: how commands speak. `MEDMOST_LANG=en` or `--lang en` switches."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Literal

import orjson
from rich.console import Console

from medmost.domain.errors import MedmostError
from medmost.operations.progress import Progress as Report

WIDEST = 10_000
"""Columns of what no person reads at a terminal: a pipe or a log gets whole values."""


def _console(*, stderr: bool = False) -> Console:
    """Prints every text as it is: a file's name or an address may hold what looks like markup."""
    watched = (sys.stderr if stderr else sys.stdout).isatty()
    width = None if watched else WIDEST
    return Console(stderr=stderr, markup=False, emoji=False, highlight=False, soft_wrap=True, width=width)


out = _console()
err = _console(stderr=True)


def lang() -> Literal["ru", "en"]:
    return "en" if os.environ.get("MEDMOST_LANG", "ru").lower().startswith("en") else "ru"


def say(ru: str, en: str) -> str:
    return ru if lang() == "ru" else en


def tell(ru: str, en: str, *, style: str = "") -> None:
    """Prints a sentence in the language that was asked for."""
    out.print(say(ru, en), style=style)


def complain(error: MedmostError) -> None:
    err.print(error.text(lang()), style="red")


def as_json(value: Any) -> None:
    out.print(orjson.dumps(value, option=orjson.OPT_INDENT_2).decode())


@contextmanager
def bars() -> Iterator[Report]:
    """Progress bars on stderr, one per step of long work; silent when nobody watches."""
    from rich.progress import (
        BarColumn,
        MofNCompleteColumn,
        Progress,
        TaskID,
        TextColumn,
        TimeElapsedColumn,
    )

    from medmost.i18n.formatting import step_name

    columns = (
        TextColumn("{task.description}", markup=False),
        BarColumn(),
        MofNCompleteColumn(),
        TimeElapsedColumn(),
    )
    with Progress(*columns, console=err, transient=True, disable=not err.is_terminal) as progress:
        tasks: dict[str, TaskID] = {}

        def report(what: str, done: int, total: int | None) -> None:
            if what not in tasks:
                tasks[what] = progress.add_task(step_name(what, lang()), total=total)
            progress.update(tasks[what], completed=done, total=total)

        yield report
