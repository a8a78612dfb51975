"""The location of message templates and code tables, which an installation can override."""

from pathlib import Path
from typing import Final

BUILTIN_TEMPLATES_DIR: Final = Path(__file__).with_name("templates")


def own_file(directory: Path | None, name: str) -> Path | None:
    """Return an installation's own version of a file. Windows programs save names in any case."""
    files = sorted(directory.glob("*"), reverse=True) if directory is not None else ()
    return next((file for file in files if file.name.lower() == name.lower() and file.is_file()), None)
