"""Mapping changes made in the console. They apply to every running process and survive a restart."""

from collections.abc import Callable, Mapping, Sequence
from typing import Final

import msgspec
import structlog

from medmost.domain.errors import Fatal
from medmost.mapping.amendments import Amendment, amended
from medmost.mapping.compiler import KindMapping
from medmost.mapping.load import with_in_person_services
from medmost.store import settings
from medmost.store.database import Database
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.remapping.remap import enable_lazy_remap

log = structlog.get_logger()
AMENDMENTS: Final = "mapping.amendments"


def amendments(tx: Transaction) -> list[Amendment]:
    """Return all amendments, oldest first, including those that await approval by a second user."""
    stored = settings.setting(tx, AMENDMENTS)
    return msgspec.json.decode(stored, type=list[Amendment]) if stored else []


def store_amendments(tx: Transaction, changes: list[Amendment]) -> None:
    """Replace the stored list of amendments."""
    settings.set_setting(tx, AMENDMENTS, msgspec.json.encode(changes).decode())


class AmendedMappings:
    """The effective mappings: the mapping files with the stored amendments applied.

    `in_person_codes` returns the codes whose results are withheld, which depend on the loaded dictionaries.
    """

    def __init__(
        self, context: Context, database: Database, in_person_codes: Callable[[Transaction], Sequence[str]]
    ) -> None:
        self._context = context
        self._database = database
        self._read_in_person_codes = in_person_codes
        self.in_person_codes: Sequence[str] = ()
        self._file_mappings: Mapping[str, KindMapping] = dict(context.mappings)
        self._applied: list[Amendment] = []

    async def check(self) -> None:
        """Rebuild the mappings if the amendments or the withheld codes have changed since the last call."""
        active = [amendment for amendment in await self._database.read(amendments) if amendment.holds]
        codes = await self._database.read(self._read_in_person_codes)
        if active == self._applied and codes == self.in_person_codes:
            return
        mappings = dict(self._file_mappings)
        for kind, mapping in self._file_mappings.items():
            for amendment in [amendment for amendment in active if amendment.kind == kind]:
                try:
                    mappings[kind] = amended(mappings[kind], [amendment])
                except Fatal as error:  # the mapping file has changed since the amendment was made
                    log.warning(
                        "ignoring a mapping amendment that is no longer valid", kind=kind, code=error.code
                    )
            if mappings[kind] is not mapping:
                log.info("applied mapping amendments from the console", kind=kind)
        mappings = with_in_person_services(mappings, codes)
        changed = [kind for kind in mappings if mappings[kind] is not self._context.mappings[kind]]
        self._context.mappings.update(mappings)
        for kind in changed:
            enable_lazy_remap(self._context, kind)
        self._applied = active
        self.in_person_codes = codes
