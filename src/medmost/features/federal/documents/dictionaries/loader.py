"""Import official dictionaries and cache them for document templates."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Literal

from medmost.features.federal.documents.cda.editions import Edition
from medmost.features.federal.documents.cda.render import codes_used
from medmost.features.federal.documents.dictionaries import store as dictionaries
from medmost.features.federal.documents.dictionaries.model import Dictionary, version_order
from medmost.features.federal.documents.dictionaries.names import name_of
from medmost.features.federal.documents.dictionaries.own_codes import OwnCodes
from medmost.features.federal.documents.dictionaries.store import LoadedDictionary
from medmost.mapping.restrictions import ASSIGNING_DICTIONARIES
from medmost.store.history import journal
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

ImportOutcome = Literal["loaded", "present", "older"]


def import_dictionary(
    tx: Transaction, context: Context, dictionary: Dictionary, actor: str, *, older: bool = False
) -> ImportOutcome:
    """Replace the stored version of a dictionary and return the outcome.

    An older version is skipped unless `older` is set. A real dictionary always replaces a sample, and a
    sample never replaces a real dictionary. Existing documents are not affected, because their files contain
    the codes and versions. A file without a name keeps the name of the previous version.
    """
    stored = dictionaries.loaded(tx).get(dictionary.oid)
    rows = dictionary.columns, dictionary.rows
    name = _name_for(dictionary, stored)
    if stored is not None and stored.sample == dictionary.sample:
        is_same = stored.version == dictionary.version and dictionaries.rows_of(tx, dictionary.oid) == rows
        if is_same and (stored.name == name or stored.name != stored.oid):
            return "present"
        if not older and version_order(dictionary.version) < version_order(stored.version):
            return "older"
    elif stored is not None and dictionary.sample:
        return "older"
    now = context.clock.now()
    metadata = dictionary.oid, dictionary.version, name, dictionary.sample, len(dictionary.rows)
    dictionaries.save(tx, LoadedDictionary(*metadata, now, actor), rows)
    step = f"{stored.version if stored else '–'} → {dictionary.version}"
    journal.append(
        tx,
        context.writer,
        now,
        {"act": "dictionary.load", "oid": dictionary.oid, "step": step, "actor": actor},
        [],
    )
    return "loaded"


def _name_for(dictionary: Dictionary, stored: LoadedDictionary | None) -> str:
    if dictionary.name not in ("", dictionary.oid):
        return dictionary.name
    return name_of(dictionary.oid, stored.name if stored is not None and not stored.sample else "")


class DictionaryCache:
    """An in-memory cache of dictionaries. An entry is reloaded when the stored dictionary changes."""

    def __init__(self) -> None:
        self._cache: dict[str, tuple[LoadedDictionary, Dictionary]] = {}

    def get_many(self, tx: Transaction, oids: Iterable[str]) -> dict[str, Dictionary]:
        """Return the requested dictionaries by OID, omitting those that are not loaded."""
        stored = dictionaries.loaded(tx)
        requested = set(oids)
        for oid, metadata in stored.items():
            if oid in requested and (oid not in self._cache or self._cache[oid][0] != metadata):
                columns, rows = dictionaries.rows_of(tx, oid)
                dictionary = Dictionary(oid, metadata.version, metadata.name, columns, rows, metadata.sample)
                self._cache[oid] = metadata, dictionary
        return {oid: self._cache[oid][1] for oid in requested if oid in stored}


class InPersonCodes:
    """The withheld services, and the codes that dictionaries or clinics assign to them."""

    def __init__(self, services: Sequence[str], cache: DictionaryCache, own_codes: OwnCodes) -> None:
        self._services = tuple(services)
        self._cache = cache
        self._own_codes = own_codes
        self._versions: list[LoadedDictionary] | None = None
        self._codes: tuple[str, ...] = ()

    def __call__(self, tx: Transaction) -> tuple[str, ...]:
        stored = dictionaries.loaded(tx)
        versions = [stored[oid] for oid in ASSIGNING_DICTIONARIES if oid in stored]
        if versions != self._versions:
            loaded = self._cache.get_many(tx, ASSIGNING_DICTIONARIES)
            self._codes = self._own_codes.withheld_codes(self._services, loaded)
            self._versions = versions
        return self._codes


def needed(editions: Mapping[str, Edition]) -> dict[str, dict[str, set[str]]]:
    """Return the codes that templates require, as dictionary OID -> edition -> hard-coded codes."""
    required: dict[str, dict[str, set[str]]] = {}
    for number, edition in editions.items():
        for oid, codes in codes_used(edition).items():
            required.setdefault(oid, {})[number] = codes
    return required
