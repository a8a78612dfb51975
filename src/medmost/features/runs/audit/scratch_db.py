"""Where an audit keeps its notes: DuckDB in files that only we can open, within a set memory.

Notes of records that need no consent stay from one audit to the next: what reads as it did then is not mapped
again. Notes of personal records go with the audit.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from types import TracebackType
from typing import Any

import structlog

from medmost.files.access import hand_over
from medmost.files.tempdir import PrivateFolder

log = structlog.get_logger()
PASSING, KEPT = "passing", "kept"
ROW_BYTES = 250
"""What a row costs at most while rows are put side by side."""

THREAD_MEMORY = 125
"""Megabytes that DuckDB wants for each thread; with less it writes to the disk what it could have kept."""


class NotesDb:
    """`memory`: megabytes for the database, whatever it holds. `kept`: the file that outlives the audit."""

    def __init__(self, memory: int = 512, kept: Path | None = None) -> None:
        import duckdb  # a sixth of a second, which only an audit needs

        self._spill = PrivateFolder()
        self.folder = Path(self._spill.name)
        self.rows_at_once = memory * 1_000_000 // ROW_BYTES
        config: dict[str, str | bool | int | float | list[str]] = {
            "memory_limit": f"{memory}MB",
            "threads": str(max(1, min(os.cpu_count() or 1, memory // THREAD_MEMORY))),
            "temp_directory": str(self.folder / "spill"),
            "preserve_insertion_order": "false",
            "autoinstall_known_extensions": "false",
            "autoload_known_extensions": "false",
        }
        self.base = duckdb.connect(str(self.folder / f"{PASSING}.db"), config=config)
        self.keeps = kept is not None and self._attach(kept)

    def _attach(self, path: Path) -> bool:
        """False where another audit has the file.

        One that cannot be read is begun anew: it only saves time.
        """
        import duckdb

        for left in (True, False):
            try:
                self.base.execute(f"ATTACH '{str(path).replace(chr(39), 2 * chr(39))}' AS {KEPT}")
                path.chmod(0o600)
                hand_over(path)
            except duckdb.IOException as error:
                if "lock" in str(error):
                    log.info("another audit has the notes of the last one: everything is read anew")
                    return False
                if not left:
                    raise
            except duckdb.Error:
                if not left:
                    raise
            else:
                return True
            log.warning("the notes of the last audit cannot be read and are begun anew")
            path.unlink(missing_ok=True)
        return False

    def home(self, *, passing: bool) -> str:
        """The database for a kind's notes."""
        return PASSING if passing or not self.keeps else KEPT

    def run(self, query: str, values: Sequence[Any] = ()) -> Any:
        return self.base.execute(query, list(values))

    def __enter__(self) -> NotesDb:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None
    ) -> None:
        self.base.close()
        self._spill.cleanup()
