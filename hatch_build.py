"""Compile the translation catalogs: as a Hatch build hook, or with `python hatch_build.py`."""

import os
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

LOCALE = Path(__file__).parent / "src" / "medmost" / "locale"


def compile_catalogs(locale: Path = LOCALE, *, force: bool = False) -> None:
    """Compile each `.po` file that has changed since its `.mo` file was written."""
    for source in sorted(locale.rglob("*.po")):
        target = source.with_suffix(".mo")
        if force or not target.exists() or target.stat().st_mtime_ns <= source.stat().st_mtime_ns:
            _compile(source, target)


def _compile(source: Path, target: Path) -> None:
    from babel.messages.mofile import write_mo
    from babel.messages.pofile import read_po

    with source.open("rb") as file:
        catalog = read_po(file, abort_invalid=True)
    catalog.creation_date = datetime.fromtimestamp(0, UTC)  # the current time would make builds differ
    partial = target.with_suffix(f".{os.getpid()}.tmp")  # a running process may be reading the target
    with partial.open("wb") as file:
        write_mo(file, catalog)
    partial.replace(target)


class CompileCatalogs(BuildHookInterface):
    """Adds the compiled catalogs to wheels, source distributions and editable installations."""

    def initialize(self, _version: str, build_data: dict[str, Any]) -> None:
        compile_catalogs(force=True)
        build_data["artifacts"].append("/src/medmost/locale/**/*.mo")  # although Git ignores them


if __name__ == "__main__":
    compile_catalogs()
