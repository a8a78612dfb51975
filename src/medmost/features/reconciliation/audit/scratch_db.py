"""The audit's scratch database: DuckDB with a memory limit, in files that only their owner can read.

Digests of records that need no consent are cached between audits, so unchanged records are not mapped again.
Digests of personal records are deleted when the audit ends.
"""

import asyncio
import os
from collections.abc import Callable, Sequence
from pathlib import Path
from types import TracebackType
from typing import Any

import structlog

from medmost.files.access import inherit_owner
from medmost.files.tempdir import PrivateDirectory

log = structlog.get_logger()
TEMPORARY_DB = "scratch"
CACHE_DB = "cache"
DIGEST_CACHE_FILE = "audit-notes.db"
ROW_BYTES = 250
"""The maximum memory that a row needs during the comparison."""

THREAD_MEMORY_MB = 125
"""The megabytes that DuckDB needs for each thread. With less, it spills to disk unnecessarily."""


async def in_thread[T](function: Callable[..., T], *arguments: Any, **keywords: Any) -> T:
    """Like `asyncio.to_thread`, but a cancellation waits for the call, so the database can then be closed."""
    call = asyncio.ensure_future(asyncio.to_thread(function, *arguments, **keywords))
    try:
        await asyncio.wait([call])
    except asyncio.CancelledError:
        await asyncio.gather(call, return_exceptions=True)
        raise
    return call.result()


class ScratchDb:
    """A DuckDB database for record digests.

    `memory` is the memory limit in megabytes, regardless of the amount of data. `path` locates the
    cache file that persists between audits.
    """

    def __init__(self, memory: int = 512, path: Path | None = None) -> None:
        import duckdb  # takes a sixth of a second to import, and only audits need it

        self._spill = PrivateDirectory()
        self.folder = Path(self._spill.name)
        self.max_rows_per_batch = memory * 1_000_000 // ROW_BYTES
        config: dict[str, str | bool | int | float | list[str]] = {
            "memory_limit": f"{memory}MB",
            "threads": str(max(1, min(os.cpu_count() or 1, memory // THREAD_MEMORY_MB))),
            "temp_directory": str(self.folder / "spill"),
            "preserve_insertion_order": "false",
            "autoinstall_known_extensions": "false",
            "autoload_known_extensions": "false",
        }
        self.connection = duckdb.connect(str(self.folder / f"{TEMPORARY_DB}.db"), config=config)
        self.has_cache = path is not None and self._attach(path)

    def _attach(self, path: Path) -> bool:
        """Attach the cache file. Return False if another audit has locked it.

        An unreadable file is deleted and created again, because it is only a cache.
        """
        import duckdb

        for can_retry in (True, False):
            try:
                self.connection.execute(f"ATTACH '{str(path).replace(chr(39), 2 * chr(39))}' AS {CACHE_DB}")
                path.chmod(0o600)
                inherit_owner(path)
            except duckdb.IOException as error:
                if "lock" in str(error):
                    log.info("audit cache is locked by another audit, mapping all records again")
                    return False
                if not can_retry:
                    raise
            except duckdb.Error:
                if not can_retry:
                    raise
            else:
                return True
            log.warning("audit cache is unreadable, creating a new one")
            path.unlink(missing_ok=True)
        return False

    def database_name(self, *, temporary: bool) -> str:
        """Return the name of the database for a kind's digests, which is the cache unless `temporary`."""
        return TEMPORARY_DB if temporary or not self.has_cache else CACHE_DB

    def run(self, query: str, values: Sequence[Any] = ()) -> Any:
        return self.connection.execute(query, list(values))

    def __enter__(self) -> ScratchDb:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.connection.close()
        self._spill.cleanup()
