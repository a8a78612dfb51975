"""Mappings that people change at the console: they hold at once, in every process, and after a restart."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec
import structlog

from medmost.domain.errors import Fatal
from medmost.mapping.amendments import Amendment, amended
from medmost.mapping.compiler import KindMapping
from medmost.store import settings
from medmost.store.database import Database
from medmost.store.transaction import Transaction
from medmost.sync.engine.remap import heed
from medmost.sync.pairs.context import Context

log = structlog.get_logger()
AMENDMENTS: Final = "mapping.amendments"


def amendments(tx: Transaction) -> list[Amendment]:
    """Returns every change, the oldest first; also those that wait for a second person."""
    kept = settings.setting(tx, AMENDMENTS)
    return msgspec.json.decode(kept, type=list[Amendment]) if kept else []


def keep(tx: Transaction, changes: list[Amendment]) -> None:
    settings.set_setting(tx, AMENDMENTS, msgspec.json.encode(changes).decode())


class AmendedMappings:
    """The mappings at work: those of the files, with the changes that lie in the state."""

    def __init__(self, context: Context, database: Database) -> None:
        self._context, self._database = context, database
        self._files: Mapping[str, KindMapping] = dict(context.mappings)
        self._heeded: list[Amendment] = []

    async def look(self) -> None:
        """Heeds what has been changed since the last look."""
        wanted = [one for one in await self._database.read(amendments) if one.holds]
        if wanted == self._heeded:
            return
        mappings = dict(self._files)
        for kind, mapping in self._files.items():
            for one in [one for one in wanted if one.kind == kind]:
                try:
                    mappings[kind] = amended(mappings[kind], [one])
                except Fatal as error:  # the files of the kind have changed since
                    log.warning("a change of a mapping is not heeded", kind=kind, code=error.code)
            if mappings[kind] is not mapping:
                log.info("a mapping has changes from the console", kind=kind)
        changed = [kind for kind in mappings if mappings[kind] is not self._context.mappings[kind]]
        self._context.mappings.update(mappings)
        for kind in changed:
            heed(self._context, kind)
        self._heeded = wanted
