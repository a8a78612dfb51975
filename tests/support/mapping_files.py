"""Load a single mapping file, without compiling the other kinds."""

from pathlib import Path

from medmost.mapping.compiler import KindMapping
from medmost.mapping.crosswalk import load_crosswalks
from medmost.mapping.load import BUILTIN_DIR, _load, kind_files


def load_mapping(path: Path, kinds: list[str] | None = None) -> KindMapping:
    """Validate and compile one file. `kinds` lists the available kinds and defaults to the built-in ones."""
    builtin = BUILTIN_DIR / f"{path.stem}.yaml"
    below = (builtin,) if builtin.is_file() and builtin != path else ()
    return _load(
        path, kinds or [file.stem for file in kind_files(BUILTIN_DIR)], load_crosswalks(path.parent), below
    )[0]
