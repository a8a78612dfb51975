"""The unconfirmed guesses that `medmost system draft` leaves in system files and mappings."""

import re
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from medmost.config.settings import Config
from medmost.domain.errors import Fatal
from medmost.files.access import read_limited_text
from medmost.mapping.load import kind_files
from medmost.translation import gettext as _

MARK: Final = "# GUESS:"
"""The start of a comment that marks a guess. Deleting the comment confirms the guess."""
_MARKED: Final = re.compile(rf"(?:^|\s){MARK}")
MAX_LISTED: Final = 5


def guesses_in(files: Iterable[Path]) -> list[str]:
    """Return the location of each mark as `FILE:LINE`."""
    return [
        f"{file}:{number}"
        for file in files
        if file.is_file()
        for number, line in enumerate(read_limited_text(file).split("\n"), 1)
        if _MARKED.search(line)
    ]


def guesses_of(file: Path, system: str) -> list[str]:
    """Return the marks in a system file and in the mappings that apply to the system with this name."""
    folders = (file.parent / system / "kinds", file.parent.parent / "kinds")
    return guesses_in([file, *(path for folder in folders for path in kind_files(folder))])


def configured_guesses(config: Config, system: str) -> tuple[str, ...]:
    """Return the marks in the files of the configured clinic system, whose `system` key is given."""
    name = config.systems.emias.system or "emias"
    return tuple(guesses_of(config.folder / "systems" / f"{name}.yaml", system))


def unconfirmed_error(guesses: Iterable[str]) -> Fatal:
    locations = list(guesses)
    message = _(
        "medmost writes nothing until the draft is confirmed. Verify each line that has a GUESS comment, "
        "and delete the comment. Remaining: {count} ({locations})"
    )
    listed = ", ".join(locations[:MAX_LISTED]) + (", …" if locations[MAX_LISTED:] else "")
    return Fatal("MM-SYSTEM-GUESS", message.format(count=len(locations), locations=listed))
