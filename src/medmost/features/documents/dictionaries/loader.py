"""Takes official dictionaries in, and gives them to the templates of documents."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Literal

import structlog

from medmost.features.documents.cda.editions import Edition
from medmost.features.documents.cda.render import codes_used
from medmost.features.documents.dictionaries import store as dictionaries
from medmost.features.documents.dictionaries.model import Dictionary, version_order
from medmost.features.documents.dictionaries.readers import read_dictionaries
from medmost.features.documents.dictionaries.store import LoadedDictionary
from medmost.store.history import journal
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

Taken = Literal["loaded", "present", "older"]
FOLDER = "dictionaries"
"""Files of this folder of the configuration are taken in at start, where the state lacks them."""
log = structlog.get_logger()


def take_in(
    tx: Transaction, context: Context, dictionary: Dictionary, actor: str, *, older: bool = False
) -> Taken:
    """Puts a dictionary in place of the version that is there, and says what became of it.

    An older version is left aside unless `older` is set. Samples give way to anything, and replace nothing.
    Documents that were made before stay as they are: codes and versions stand in their files.
    """
    known = dictionaries.loaded(tx).get(dictionary.oid)
    rows = dictionary.columns, dictionary.rows
    if known is not None and known.sample == dictionary.sample:
        if known.version == dictionary.version and dictionaries.rows_of(tx, dictionary.oid) == rows:
            return "present"
        if not older and version_order(dictionary.version) < version_order(known.version):
            return "older"
    elif known is not None and dictionary.sample:
        return "older"
    now = context.clock.now()
    about = dictionary.oid, dictionary.version, dictionary.name, dictionary.sample, len(dictionary.rows)
    dictionaries.save(tx, LoadedDictionary(*about, now, actor), rows)
    step = f"{known.version if known else '–'} → {dictionary.version}"
    journal.append(tx, context.writer, now, {"act": "dictionary.load", "oid": dictionary.oid, "step": step,
                                             "actor": actor}, [])  # fmt: skip
    return "loaded"


def take_in_own(tx: Transaction, context: Context, folder: Path) -> None:
    """Takes in what lies in the configuration, unless the state has it already.

    Raises:
        Fatal MM-DICT-FILE: one of the files is no dictionary.
    """
    if not (own := folder / FOLDER).is_dir():
        return
    known = dictionaries.loaded(tx)
    new = [file for file in own.iterdir() if file.is_file() and not any(oid in file.name for oid in known)]
    new = [file for file in new if file.suffix in (".json", ".csv") and file.name != "index.json"]
    for dictionary in read_dictionaries(sorted(new)) if new else ():
        take_in(tx, context, dictionary, "medmost")


class DictionaryShelf:
    """Keeps the dictionaries that templates use in memory, as long as the state has the same."""

    def __init__(self) -> None:
        self._kept: dict[str, tuple[LoadedDictionary, Dictionary]] = {}

    def take(self, tx: Transaction, oids: Iterable[str]) -> dict[str, Dictionary]:
        """Returns those of the named dictionaries that are loaded."""
        known, wanted = dictionaries.loaded(tx), set(oids)
        for oid, about in known.items():
            if oid in wanted and (oid not in self._kept or self._kept[oid][0] != about):
                columns, rows = dictionaries.rows_of(tx, oid)
                made = Dictionary(oid, about.version, about.name, columns, rows, about.sample)
                self._kept[oid] = about, made
        return {oid: self._kept[oid][1] for oid in wanted if oid in known}


def needed(editions: Mapping[str, Edition]) -> dict[str, dict[str, set[str]]]:
    """Returns each dictionary that templates name: edition -> codes that stand in its template."""
    found: dict[str, dict[str, set[str]]] = {}
    for number, edition in editions.items():
        for oid, codes in codes_used(edition).items():
            found.setdefault(oid, {})[number] = codes
    return found
