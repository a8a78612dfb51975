"""Detect the configuration files that have changed since a service loaded them.

Secrets and the text of the consent are not compared, because a running service reads them again.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from medmost.config.defaults import CONSENT_TEMPLATE
from medmost.config.settings import Config
from medmost.domain.record import BOTH

_DIRECTORIES: Final = ("kinds", "systems", "templates", "documents")
_SUFFIXES: Final = (".yaml", ".yml", ".xml", ".xsd", ".sch", ".csv", ".xlsx")
"""Other files, such as an editor's backups, are never loaded."""
_HIDDEN_PREFIXES: Final = (".", "~$")
"""Excel creates a `~$` file while a crosswalk is open."""


def load_with_digests(folder: Path, load: Callable[[], Config]) -> Config:
    """Load a service's configuration. The files are hashed first, so that no later edit is missed."""
    digests = _digests(folder)
    return replace(load(), file_digests=digests)


def changed_files(config: Config) -> list[str]:
    """Return the relative paths of the files that were edited, added or removed since `load_with_digests`."""
    if config.file_digests is None:
        return []
    names = {name for name, __ in config.file_digests.items() ^ _digests(config.folder).items()}
    return sorted(name for name in names if _is_loaded_at_start(config, Path(name)))


def _is_loaded_at_start(config: Config, path: Path) -> bool:
    if path.parts[0] == "systems":  # a draft is not loaded until systems.toml names it
        used = {getattr(config.systems, side.value).system or side.value for side in BOTH}
        return path.parts[1].removesuffix(".yaml") in used
    return path.as_posix().lower() != f"templates/{CONSENT_TEMPLATE.name}"


def _digests(folder: Path) -> dict[str, str]:
    digests = {}
    for path in _files(folder):
        with suppress(OSError):  # an unreadable file counts as removed
            digests[str(path.relative_to(folder))] = sha256(path.read_bytes()).hexdigest()
    return digests


def _files(folder: Path) -> Iterator[Path]:
    yield folder / "medmost.toml"
    yield folder / "systems.toml"
    for directory in _DIRECTORIES:
        with suppress(OSError):
            for path in (folder / directory).rglob("*"):
                is_hidden = any(part.startswith(_HIDDEN_PREFIXES) for part in path.relative_to(folder).parts)
                if path.suffix.lower() in _SUFFIXES and not is_hidden:
                    yield path
