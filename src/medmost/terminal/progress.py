"""Progress of long-running commands on stderr: bars in a terminal, and periodic lines otherwise."""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

from medmost.operations.progress import Progress
from medmost.terminal.output import err, lang, localized
from medmost.translation import gettext as _

FIRST_LINE_SECONDS = 2.0
"""Work that finishes sooner prints nothing if stderr is not a terminal."""
LINE_INTERVAL_SECONDS = 5.0
STEP_TITLES: Final = {
    "accept": _("Running the acceptance tests"),
    "audit": _("Reconciling"),
    "backup": _("Backing up"),
    "backup.verify": _("Verifying the backup"),
    "bodies": _("Re-encrypting records"),
    "check": _("Checking the systems"),
    "dictionaries.load": _("Loading dictionaries"),
    "documents.check": _("Checking records"),
    "fhir": _("Starting the FHIR server"),
    "file": _("Reading the file"),
    "indexes": _("Rebuilding indexes"),
    "journal.verify": _("Verifying the audit log"),
    "journal.write": _("Exporting the audit log"),
    "migrate": _("Migrating"),
    "move": _("Moving the database"),
    "person.erase": _("Erasing data"),
    "restore": _("Restoring the database"),
    "service": _("Starting medmost"),
    "simulator": _("Generating test data"),
    "sync": _("Synchronizing"),
    "users": _("Creating users"),
}
"""The titles of steps that only commands display. An operation listed here is displayed as it starts."""


@contextmanager
def show_progress(first_step: str | None = None) -> Iterator[Progress]:
    """Yield a callback that displays the progress of each step.

    Args:
        first_step: A step of unknown length to display until the work reports its own progress.
    """
    with _bars() if err.is_terminal else _lines() as report:
        if first_step is not None:
            report(first_step, 0, None)
        yield report


def _title(step: str) -> str:
    if step in STEP_TITLES:
        return localized(STEP_TITLES[step])
    from medmost.i18n.formatting import step_name  # slow to import, because it loads the catalog

    return step_name(step, lang())


def _amount(done: int, total: int | None) -> str:
    if not total:
        return str(done) if done else ""
    return f"{done} {localized(_('of'))} {total} ({min(100, done * 100 // total)} %)"


@contextmanager
def _bars() -> Iterator[Progress]:
    from rich import progress

    columns = (
        progress.TextColumn("{task.description}", markup=False),
        progress.BarColumn(),
        progress.TextColumn("{task.fields[amount]}", markup=False),
        progress.TimeElapsedColumn(),
    )
    # Redirecting stdout would move a command's output to stderr.
    with progress.Progress(*columns, console=err, transient=True, redirect_stdout=False) as bars:
        tasks: dict[str, progress.TaskID] = {}

        def report(step: str, done: int, total: int | None) -> None:
            if step not in tasks:
                tasks[step] = bars.add_task(_title(step), total=total, amount="")
            bars.update(tasks[step], completed=done, total=total, amount=_amount(done, total))

        yield report


@contextmanager
def _lines() -> Iterator[Progress]:
    """Print the step that advanced last at regular intervals, even while the work is blocked."""
    amounts: dict[str, tuple[int, int | None]] = {}
    current: str | None = None
    started = time.monotonic()
    finished = threading.Event()

    def report(step: str, done: int, total: int | None) -> None:
        nonlocal current
        if amounts.get(step) != (done, total):
            amounts[step] = done, total
            current = step

    def print_lines() -> None:
        delay = FIRST_LINE_SECONDS
        while not finished.wait(delay):
            if (step := current) is not None:
                minutes, seconds = divmod(int(time.monotonic() - started), 60)
                amount = _amount(*amounts[step])
                with suppress(OSError):  # a closed stderr must not stop the work
                    err.print(f"[{minutes:02}:{seconds:02}] {_title(step)}{f': {amount}' if amount else '…'}")
                delay = LINE_INTERVAL_SECONDS

    printer = threading.Thread(target=print_lines, name="progress", daemon=True)
    printer.start()
    try:
        yield report
    finally:
        finished.set()
        printer.join()
