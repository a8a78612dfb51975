"""Give the FHIR connector, which has no database access, the loaded dictionaries and the known records."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from medmost.domain.record import Side
from medmost.features.documents.dictionaries.loader import DictionaryCache
from medmost.features.documents.dictionaries.model import Dictionary
from medmost.store.database import Database
from medmost.store.records import refs as record_refs


class FhirState:
    """A `systems.fhir.reader.LocalState`. `samples` allows the simulator's sample dictionaries."""

    def __init__(self, database: Database, cache: DictionaryCache, *, samples: bool) -> None:
        self._database, self._cache, self._samples = database, cache, samples

    async def dictionaries(self, oids: Collection[str]) -> dict[str, Dictionary]:
        loaded = await self._database.read(lambda tx: self._cache.get_many(tx, oids))
        return {
            oid: dictionary for oid, dictionary in loaded.items() if self._samples or not dictionary.sample
        }

    async def paired_refs(self, kind: str, refs: Sequence[str]) -> Collection[str]:
        return await self._database.read(lambda tx: record_refs.pair_ids(tx, kind, Side.EMIAS.value, refs))
